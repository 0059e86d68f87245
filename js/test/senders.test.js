// The users of apps behind a gateway (specification, sections 20.1 and 20.4). The test plays the gateway, unless it starts a real one.

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { native } from "./apps.js";
import { gateway, member, server, tempFolder } from "./network.js";
import { introductions, nameSender, setUp } from "./relayed.js";
import { ofType, range, request, requestsTo, responseTo, settled, tagOf, watch } from "./scenario.js";

const principal = (name, isAddressable = true) => ({ role: "verified", name: `user:${name}`, isAddressable });

/** Starts an app behind a gateway that is not on its machine. */
async function behind(t, options) {
  const calls = [];
  const abilities = { whoami: (_, { user = "nobody" }) => calls.push(user) && user };
  const { wire, ...rest } = await setUp(t, { abilities, jobs: { count: () => calls.push("count") }, ...options });
  const name = (user, app) => nameSender(wire, user, app);
  /** Answers the app's introductions until it sends no more. */
  const answer = async (info = native("1")) => {
    for (let answered; answered !== introductions(wire).at(-1); await settled()) wire.answer((answered = introductions(wire).at(-1)), info);
  };
  /** Introduces the peer, and resolves with the response. */
  const introduce = async (info = native("1")) => {
    const response = await responseTo(wire, request(wire, "NApp.introduce", info));
    if (response.meta.isOk) await answer(info);
    return response;
  };
  const ask = async (...args) => {
    const { meta, payload } = await responseTo(wire, request(wire, ...args));
    return meta.whyNotOk ?? payload;
  };
  return { ...rest, wire, calls, name, answer, introduce, ask };
}

test("20.4.1: an app asks for notices, and takes the named user and its tag", async (t) => {
  const { wire, name, introduce, ask } = await behind(t);
  assert.equal(ofType(wire, "register")[0].payload.senders, true);
  name(principal("ann"));
  assert.equal((await introduce()).payload.user, tagOf("user:ann"));
  assert.equal(introductions(wire).at(-1).payload.user, tagOf("user:ann"));
  assert.equal(await ask("whoami"), "user:ann");
});

for (const [what, notice] of [["no notice", []], ["one about another app", [principal("ann"), "other"]], ["an unreadable one", [{ role: "root", name: "ann" }]]]) {
  test(`20.4.3: after ${what}, an app is a stranger, and no hub`, async (t) => {
    const { name, introduce, ask } = await behind(t);
    t.mock.method(console, "warn", () => {});
    if (notice.length > 0) name(...notice);
    assert.equal((await introduce()).payload.user, tagOf("peer"));
    assert.deepEqual([await ask("whoami"), await ask("NApp.lease", { leaseMs: 1000 })], ["nobody", "forbidden"]);
  });
}

for (const [others, user] of [[7, "user:ann"], [8, "nobody"]]) {
  test(`20.4.3: after ${others} notices about other apps, a sender is ${user}`, async (t) => {
    const { name, introduce, ask } = await behind(t);
    name(principal("bob"));
    name(principal("ann"));
    for (const n of range(others)) name(principal("cy"), `other-${n}`);
    await introduce();
    assert.equal(await ask("whoami"), user);
  });
}

test("20.4.3: only the gateway itself can send a notice", async (t) => {
  const { wire, introduce, ask } = await behind(t);
  wire.say("notify", { meta: { parentId: "1", targetSubName: "NApp.sender" }, payload: { app: "peer", user: principal("ann") } });
  await introduce();
  assert.equal(await ask("whoami"), "nobody");
});

test("20.1.4: the local apps of a distant gateway are verified, and share their keys", async (t) => {
  const { wire, name, introduce, ask } = await behind(t);
  const results = [];
  for (const app of ["peer", "other"]) {
    wire.name = app;
    name({ role: "local", name: app, owner: "gateway", isAddressable: true });
    await introduce();
    results.push(await ask("count", {}, { kind: "event", key: "k" }), await ask("whoami"));
  }
  assert.deepEqual(results, [1, "peer", 1, "other"]);
});

test("20.1.5: `admit` may name a principal; otherwise a verified sender counts, and a foreign app is a stranger", async (t) => {
  const { app, wire, name, answer, introduce, ask } = await behind(t, { admit: (id) => id !== "named" || { principal: "bob" } });
  const users = [];
  for (const [id, sender] of [["named", principal("ann")], ["plain", principal("ann")], ["guest", { role: "stranger", name: "guest", isAddressable: true }]]) {
    wire.name = id;
    name(sender);
    await introduce();
    users.push(await ask("whoami"));
  }
  wire.name = "foreign";
  name(principal("ann"));
  await Promise.all([app.reach("foreign"), answer({})]);
  assert.deepEqual([...users, await ask("whoami")], ["user:bob", "user:ann", "guest", "nobody"]);
});

test("20.4.4: a notice with another user takes the link offline, and the next user gets a new one", async (t) => {
  const { app, wire, calls, name, answer, introduce, ask } = await behind(t);
  name(principal("ann"));
  await introduce();
  const link = app.links.get("peer");
  name(principal("ann"));
  assert.equal(link.state, "online");
  name(principal("bob"));
  request(wire, "whoami");
  const waiting = watch(link.request("secret"));
  assert.equal(link.state, "offline");
  await answer();
  assert.deepEqual([link.state, waiting.state, calls, requestsTo(wire, "secret")], ["dropped", "peer-gone", [], []]);
  assert.equal(await ask("whoami"), "user:bob");
});

test("20.4.4: a foreign app's message is handled as the user that was named for it", async (t) => {
  const { wire, calls, name, answer } = await behind(t);
  for (const user of ["ann", "bob"]) {
    name(principal(user));
    request(wire, "whoami");
    await answer({});
  }
  assert.deepEqual(calls, ["user:ann", "user:bob"]);
});

test("20.3.10: the requests of a session that began for another user are ignored, and the app is sent its tag", async (t) => {
  const { app, wire, calls, name, answer, introduce, ask } = await behind(t);
  name(principal("bob"));
  await Promise.all([app.reach("peer"), answer(native("1", { knownAs: tagOf("user:ann") }))]);
  request(wire, "whoami");
  await settled();
  assert.deepEqual([calls, introductions(wire).at(-1).payload.user], [[], tagOf("user:bob")]);
  await introduce(native("2", { knownAs: tagOf("user:bob") }));
  assert.equal(await ask("whoami"), "user:bob");
});

test("20.1.7: a request that has waited for an app fails if a principal has merely chosen its id", async (t) => {
  const { app, wire, name, answer } = await behind(t);
  await app.connect("gateway@gateway", { forever: true });
  const waiting = watch((await app.reach("peer")).request("secret"));
  await settled();
  name(principal("eve", false));
  await answer();
  assert.deepEqual([waiting.state, requestsTo(wire, "secret")], ["unverified-id", []]);
});

test("20.1.3: a principal behind a gateway has the id of a dialled app only if that is verified", async (t) => {
  const { app, name, introduce } = await behind(t);
  await app.connect("peer@peer", { forever: true });
  name(principal("peer"));
  assert.equal((await introduce()).meta.whyNotOk, "unauthorized");
  name({ ...principal("peer"), isIdVerified: true });
  assert.equal((await introduce()).meta.isOk, true);
});

test("20.1.6: an addressed app that `admit` refuses can only respond, and recovers on the same link", async (t) => {
  let isAdmitted = false;
  const { app, wire, advance, answer, ask } = await behind(t, { admit: () => isAdmitted });
  const reaching = app.reach("peer");
  await answer();
  await advance(100);
  await answer();
  const link = await reaching;
  const [{ id }, call] = [link, link.request("ping")];
  wire.answer(requestsTo(wire, "ping")[0], "pong");
  assert.deepEqual([await call, await ask("whoami"), await ask("NApp.jobs")], ["pong", "forbidden", "forbidden"]);
  assert.equal((await responseTo(wire, wire.say("subscribe", { payload: { targetSubName: "news" } }))).meta.whyNotOk, "forbidden");

  isAdmitted = true;
  await advance(1000);
  const dropped = request(wire, "whoami");
  assert.equal(link.state, "offline");
  await answer();
  assert.deepEqual([await ask("whoami", {}, { id: dropped }), link.id], ["peer", id]);
});

test("behind a local Rust gateway, callers are the local user", async (t) => {
  const { target } = await gateway(t);
  await member(t, target, "worker", { jobs: { hold: () => new Promise(() => {}) } });
  const [ann, bob] = await Promise.all(["ann", "bob"].map(async (name) => (await member(t, target, name)).reach("worker")));
  await ann.run("hold", {}, { key: "k" }).accepted();
  assert.deepEqual((await bob.jobs()).map(({ from, user }) => [from, user]), [["ann", undefined]]);
});

test("behind a Rust gateway with secrets, each app has its own keys", async (t) => {
  const folder = await tempFolder(t);
  const names = ["worker", "ann", "bob"];
  for (const name of names) await writeFile(join(folder, name), `the long secret of ${name}`);
  const tables = names.map((name) => `[apps.${name}]\nsecret-file = "${name}"\n`).join("");
  const { target } = await server(t, async (address) => {
    await writeFile(join(folder, "gateway.toml"), `name = "gateway"\nlisten = ["${address}"]\n${tables}`);
    return ["gateway", join(folder, "gateway.toml")];
  });
  const [, ...callers] = await Promise.all(names.map((name) => {
    return member(t, target, name, { auth: `the long secret of ${name}`, jobs: { whoami: (_, { user }) => user } });
  }));
  const results = [];
  for (const caller of callers) results.push(await (await caller.reach("worker")).run("whoami", {}, { key: "k" }).response());
  assert.deepEqual(results, ["ann", "bob"]);
});
