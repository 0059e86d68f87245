// Whose jobs, keys and errors a caller reaches at a JavaScript app (specification, section 20).

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { connect } from "../client.js";
import { NApp } from "../nacp.js";
import { Wire, WireApp, made, native } from "./apps.js";
import { member } from "./network.js";
import { ofType, request, responseTo, scenario, settled, tagOf, watch } from "./scenario.js";

const byPrincipal = (_, auth) => ({ principal: auth });
const registered = (wire) => ofType(wire, "response")[0].payload;
const outcome = (promise) => promise.then((value) => value, ({ kind, reason }) => kind ?? reason);

/** Starts a server. `as(name, auth)` resolves with a new app's link to it. */
async function bank(t, options) {
  let runs = 0;
  const jobs = {
    statement: (_, { user }) => `${++runs} for ${user}`,
    hold: (_, { signal }) => sleep(60_000, undefined, { signal, ref: false }),
  };
  const app = await member(t, undefined, "bank", { jobs, abilities: { whoami: (_, { user }) => user ?? "nobody" }, ...options });
  const warnings = [];
  app.onwarning = (warning) => warnings.push(warning);
  const target = `bank@${await app.listen("ws://127.0.0.1:0")}`;
  const as = async (name, auth, more) => (await member(t, undefined, name, { auth, ...more })).connect(target);
  return { app, warnings, target, as };
}

const statement = (link, key = "may") => outcome(link.run("statement", {}, { key }).response());
const listed = async (link) => (await link.jobs()).map(({ key }) => key);

/** Starts a job that runs until it is aborted. */
async function hold(link, key) {
  const job = link.run("hold", {}, { key });
  await job.accepted();
  return job;
}

test("15.6.7: users take turns at a job's slots, and each one's jobs keep their order", async (t) => {
  const { app, as } = await bank(t, { admit: byPrincipal });
  const [started, gate] = [[], Promise.withResolvers()];
  app.job("work", (name) => (started.push(name), gate.promise), { atMost: 1 });
  const [links, jobs] = [{ ann: await as("phone", "ann"), bob: await as("laptop", "bob") }, {}];
  for (const name of ["ann1", "ann2", "ann3", "ann4", "ann5", "bob1", "bob2"]) {
    jobs[name] = links[name.slice(0, 3)].run("work", name, { key: name });
    await jobs[name].accepted();
  }
  assert.deepEqual((await links.bob.jobs()).map(({ place }) => place), [2, 4]);
  await jobs.ann4.abort();
  gate.resolve();
  await Promise.all(Object.values(jobs).map((job) => outcome(job.response())));
  assert.deepEqual(started, ["ann1", "ann2", "bob1", "ann3", "bob2", "ann5"]);
});

test("20.1.1: a handler sees the principal, the admitted app id, or no user", async (t) => {
  const policies = [[byPrincipal, "user:ann"], [() => true, "phone"], [() => ({ isStranger: true })], ["everybody"], [undefined]];
  for (const [admit, user = "nobody"] of policies) {
    assert.equal(await (await (await bank(t, { admit })).as("phone", "ann")).request("whoami"), user);
  }
});

test("20.1.3: an admission without a valid name is a refusal, and a probable mistake is logged", async (t) => {
  const logged = t.mock.method(console, "error", () => {});
  const verdicts = [{ principal: undefined }, { principal: "" }, {}, "ann", { principle: "ann" }, { principal: 7 }, { principal: "a".repeat(251) }];
  const refusals = await Promise.all(verdicts.map((verdict) => scenario(t, { admit: () => verdict }).connect()));
  assert.deepEqual(refusals.map(({ refusal }) => refusal), verdicts.map(() => "unauthorized"));
  assert.deepEqual(logged.mock.calls.map(({ arguments: [error] }) => error.name), Array(4).fill("TypeError"));
  assert.equal((await scenario(t, { admit: () => ({ principal: "a".repeat(250) }) }).connect()).refusal, undefined);
  assert.equal((await scenario(t, { admit: () => true }).connect(native("1"), "user:ann")).refusal, "unauthorized");
  assert.throws(() => new NApp("app", { admit: true }), { message: '`admit` must be a function or "everybody"' });
});

test("20.1.3: the id of a dialled app is refused to a principal and a stranger, and taken from them", async (t) => {
  for (const [admit, refusal] of [[() => ({ principal: "eve" }), "unauthorized"], ["everybody", "appId-in-use"]]) {
    const app = made(WireApp, "worker", { admit });
    t.after(() => app.links.forEach((link) => link.drop("terminated")));
    const squatter = new Wire("hub", "worker");
    assert.equal(await squatter.register(app, native("1")), undefined);
    const connecting = app.connect("hub@hub");
    const hub = await app.dials();
    assert.equal(squatter.closed, "peer-gone");
    assert.equal(await new Wire("hub", "worker").register(app, native("2")), refusal);
    await hub.admit(native("3"));
    assert.equal((await connecting).channel, hub);
  }
});

test("20.1.3: a stranger has a dialled id only from a refusal as in use until a round of the addresses ends without one", async (t) => {
  const both = ["appId-in-use", "limit-reached"];
  for (const [target, refusals, verdict] of [["hub@hub", ["appId-in-use"]], ["hub@hub", both, "appId-in-use"], ["hub@hub:1,hub:2", both]]) {
    const app = made(WireApp, "worker", { admit: "everybody" });
    t.after(() => app.links.forEach((link) => link.drop("terminated")));
    const connecting = app.connect(target);
    for (const whyNotOk of refusals) {
      const wire = Object.assign(await app.dials(), { name: "hub" });
      wire.answer(await wire.hearsType("register"), {}, { isOk: false, whyNotOk });
    }
    // Two apps that dial each other retry in step, so each register arrives during the other's attempt.
    const retry = await app.dials();
    await retry.hearsType("register");
    const crossing = new Wire("hub", "worker");
    assert.equal(await crossing.register(app, native("1")), verdict);
    if (verdict) await retry.admit(native("2"));
    assert.equal((await connecting).channel, verdict ? retry : crossing);
  }
});

test("20.1.2: another user of an app id gets a new link, and nothing that was meant for the previous one", async (t) => {
  const { app, connect } = scenario(t, { admit: (_, principal) => ({ principal, isIdVerified: true }) });
  const ann = await connect(native("1", { auth: "ann" }));
  const link = app.links.get("peer");
  ann.cut();
  const waiting = [link.request("secret"), link.run("secret", {}, { key: "k" }).response()].map(watch);
  const again = await connect(native("1", { auth: "ann" }));
  assert.deepEqual([registered(again).link, again.heard.filter(({ meta }) => meta.target === "secret").length], [registered(ann).link, 2]);
  again.cut();
  const bob = await connect(native("1", { auth: "bob" }));
  await settled();
  assert.notEqual(registered(bob).link, registered(ann).link);
  assert.deepEqual(waiting.map(({ state }) => state), ["peer-gone", "user-changed"]);
  assert.deepEqual(bob.heard.filter(({ meta }) => meta.target === "secret"), []);
});

test("20.1.7: a principal's app is sent requests only under an id that no other user can take", async (t) => {
  const { app, as } = await bank(t, { admit: (id) => ({ principal: "ann", isIdVerified: id === "checked" }) });
  const ids = { "anns-phone": false, checked: true, ann: true, "ann/phone": true, "anna/phone": false, "ann/bob/phone": false,
    "tab-0123456789ab": true, "tab-0123456789a": false };
  for (const [id, isAddressable] of [...Object.entries(ids), [undefined, true]]) {
    const { caller } = await as(id, "", { abilities: { ping: () => "pong" }, jobs: { work: () => "done" } });
    const link = app.links.get(caller);
    const sent = [link.request("ping"), link.run("work", {}, { key: "k" }).response(), link.subscribe("news").then(() => "heard")];
    assert.deepEqual(await Promise.all(sent.map(outcome)), isAddressable ? ["pong", "done", "heard"] : Array(3).fill("unverified-id"), id);
    assert.equal((await link.introduce()).abilities[0].name, "ping");
  }
  await assert.rejects(app.links.get("anns-phone").request("ping"), { message: /`isIdVerified: true`/, mayHaveRun: false });
});

test("20.2.4: each owner has its own keys, and so have the local user and all strangers together", async (t) => {
  const expected = [
    [byPrincipal, ["1 for user:ann", "1 for user:ann", "2 for user:bob"]],
    [() => true, ["1 for phone", "2 for laptop", "3 for kiosk"]],
    ["everybody", Array(3).fill("1 for undefined")],
    [(id) => id !== "kiosk" ? { isStranger: true } : true, ["1 for undefined", "1 for undefined", "2 for kiosk"]],
    [undefined, Array(3).fill("1 for undefined")],
  ];
  for (const [admit, results] of expected) {
    const { as } = await bank(t, { admit });
    const got = [];
    for (const [id, auth] of [["phone", "ann"], ["laptop", "ann"], ["kiosk", "bob"]]) got.push(await statement(await as(id, auth)));
    assert.deepEqual(got, results);
  }
});

test("20.2.3: a user lists, joins and controls its jobs from any link, and for others they do not exist", async (t) => {
  const { as } = await bank(t, { admit: byPrincipal, operators: ["user:root"] });
  const [phone, laptop, bob, root] = await Promise.all([as("phone", "ann"), as("laptop", "ann"), as("user:root", "bob"), as("desk", "root")]);
  const job = await hold(phone, "k");
  assert.deepEqual([await listed(laptop), await listed(bob)], [["k"], []]);
  assert.deepEqual((await root.jobs()).map(({ user, isOfAnotherUser }) => [user, isOfAnotherUser]), [["user:ann", true]]);
  assert.deepEqual((await laptop.jobs()).map(({ user, isOfAnotherUser }) => [user, isOfAnotherUser]), [["user:ann", undefined]]);

  assert.equal(await outcome(bob.join("hold", "k").response()), "not-found");
  assert.equal(await outcome(bob.request("NApp.steer", { job: job.id, kind: "abort" })), "not-found");
  assert.deepEqual((await bob.request("NApp.locate", { name: "hold", keys: ["k"] })).jobs, ["unknown"]);
  job.detach();
  await bob.request("NApp.supersede", { name: "hold", key: "k" });
  assert.deepEqual((await laptop.request("NApp.locate", { name: "hold", keys: ["k"] })).jobs, ["active"]);

  const abort = (link) => outcome(link.request("NApp.steer", { job: job.id, kind: "abort", reportsEnd: true }));
  assert.deepEqual([await abort(laptop), await abort(bob), await abort(phone)], [{ stage: "aborted" }, "not-found", { stage: "aborted" }]);
});

test("20.2.3: a stranger lists only what it waits for, whatever its id, and the local user everything", async (t) => {
  for (const [options, seen] of [[{ admit: "everybody" }, [[], []]], [{}, [["k"], ["k"]]], [{ operators: [] }, [[], ["k"]]]]) {
    const { as } = await bank(t, options);
    const first = await as("first");
    await hold(first, "k");
    assert.deepEqual(await listed(first), ["k"]);
    await first.disconnect();
    assert.deepEqual([await listed(await as("second")), await listed(await as("first"))], seen);
  }
});

test("20.2.1: a stranger gets no grant of a principal by taking its name", async (t) => {
  const { as } = await bank(t, { admit: "everybody", operators: ["user:root", "ops"] });
  await hold(await as("ann"), "k");
  assert.deepEqual([await listed(await as("user:root")), await listed(await as("ops"))], [[], ["k"]]);
});

test("20.2.2: under a policy, subscribing needs a grant", async (t) => {
  const expected = [
    [{}, true],
    [{ admit: "everybody" }, true],
    [{ admit: byPrincipal }, false],
    [{ admit: () => ({ isStranger: true }) }, false],
    [{ admit: byPrincipal, subscribers: ["*"] }, true],
    [{ admit: byPrincipal, subscribers: ["user:ann"] }, true],
    [{ admit: byPrincipal, subscribers: ["phone", "user:bob"] }, false],
    [{ subscribers: [] }, false],
  ];
  for (const [options, isAllowed] of expected) {
    const subscribing = (await (await bank(t, options)).as("phone", "ann")).subscribe("news");
    await (isAllowed ? subscribing : assert.rejects(subscribing, { reason: "forbidden", message: /`subscribers: \["\*"\]`/ }));
  }
});

test("20.2.2: a worker that refuses a hub names the line that allows it, and logs that once", async (t) => {
  const logged = t.mock.method(console, "warn", () => {});
  const lease = async (options) => {
    const hub = await scenario(t, options).connect(native("1"), "hub");
    await responseTo(hub, request(hub, "NApp.lease", { leaseMs: 1000 }));
    const { meta, payload } = await responseTo(hub, request(hub, "NApp.lease", { leaseMs: 1000 }));
    return [meta.whyNotOk, payload.error];
  };
  const text = 'refusing "hub" as a hub: if it is one, give the worker the option `hubs: ["hub"]`';
  assert.deepEqual(await lease({ admit: () => true }), ["forbidden", text]);
  assert.deepEqual(await lease({ admit: () => true, hubs: ["hub"] }), [undefined, undefined]);
  assert.deepEqual(await lease({}), [undefined, undefined]);
  assert.deepEqual(logged.mock.calls.map(({ arguments: [line] }) => line), [`nacp: ${text}`]);
});

test("20.2.5: a generated id that is its own owner starts no keyed job", async (t) => {
  for (const [admit, result] of [[() => true, "forbidden"], [byPrincipal, "1 for user:ann"], ["everybody", "1 for undefined"], [undefined, "1 for undefined"]]) {
    const { as, target } = await bank(t, { admit });
    const [link, page] = [await as(undefined, "ann"), connect(target, { auth: "ann" })];
    t.after(() => page.close());
    assert.match(link.caller, /^js-[\da-f]{24}$/);
    assert.deepEqual([await statement(link), await statement(page)], [result, result]);
    assert.match(await link.run("statement").response(), /^\d for /);
    if (result === "forbidden") await assert.rejects(link.run("statement", {}, { key: "k" }).response(), /a fixed name.*`principal`/);
  }
});

test("20.2.7: the links of a principal share its limit of jobs, and give way together", async (t) => {
  const { app, as } = await bank(t, { admit: byPrincipal, limits: { maxJobsPerCaller: 1, maxLinks: 3 } });
  const [bob, phone, laptop] = [await as("desk", "bob"), await as("phone", "ann"), await as("laptop", "ann")];
  await hold(phone, "k");
  assert.deepEqual([await statement(laptop), await statement(bob)], ["limit-reached", "1 for user:bob"]);
  const dropped = [];
  app.onlink = (link) => link.state === "dropped" && dropped.push(link.app);
  await as("kiosk", "cy");
  assert.equal(dropped[0], "phone");
});

test("20.2.7: the ids of a prefix have one share of the retained outcomes", async (t) => {
  const { as } = await bank(t, { admit: () => true, limits: { maxResults: 4 } });
  const ann = await as("ann");
  const both = async () => [await statement(ann, "may"), await statement(ann, "june")];
  await both();
  for (const n of [1, 2, 3, 4]) await statement(await as(`bob/${n}`));
  assert.deepEqual(await both(), ["1 for ann", "2 for ann"]);
});

test("20.3.1: a native app is sent the hash of its user's name, and a foreign one no tag", async (t) => {
  const tag = async (admit, info) => registered(await scenario(t, { admit }).connect(info)).user;
  assert.equal(await tag(() => ({ principal: "änn" }), native("1")), tagOf("user:änn"));
  assert.equal(await tag(undefined, native("1")), tagOf("peer"));
  assert.equal(await tag(undefined, {}), undefined);
});

test("20.3.4: a call that waits for a JavaScript server does not run as the next user", async (t) => {
  const paid = [];
  const { app, target } = await bank(t, { admit: byPrincipal, abilities: { pay: (_, { user }) => paid.push(user) } });
  let token = "ann";
  const kiosk = await member(t, undefined, "kiosk", { auth: () => token });
  const link = await kiosk.connect(target, { forever: true });
  await link.request("pay");
  link.lose("disconnected");
  const waiting = outcome(link.request("pay"));
  token = "bob";
  kiosk.reauthenticate();
  assert.equal(await waiting, "user-changed");
  await link.request("pay");
  assert.deepEqual([paid, app.links.size], [["user:ann", "user:bob"], 1]);
});

const SECRET = "cannot reach postgres://hub:hunter2@db";
const leak = () => Promise.reject(Object.assign(new Error(SECRET), { kind: "permanent" }));

test("20.5: an outsider gets only the id under which an internal error is logged", async (t) => {
  const expected = [
    [{ admit: byPrincipal }, false],
    [{ admit: "everybody" }, false],
    [{ admit: byPrincipal, operators: ["user:ann"] }, true],
    [{ admit: () => true }, true],
    [{}, true],
  ];
  for (const [options, isShown] of expected) {
    const { as, warnings } = await bank(t, { ...options, abilities: { leak }, jobs: { leak } });
    const link = await as("phone", "ann");
    const errors = [];
    for (const send of [() => link.request("leak"), () => link.run("leak", {}, { key: "k" }).response(), () => link.join("leak", "k").response()]) {
      errors.push(await send().catch((error) => error));
    }
    const ids = [0, 1, 1].map((n) => warnings[n].errorId);
    assert.deepEqual(warnings.map(({ reason, error, errorId }) => [reason, error.message, errorId.length]), Array(2).fill(["failed", SECRET, 16]));
    assert.deepEqual(errors.map(({ errorId }) => errorId), ids);
    assert.deepEqual(errors.map(({ payload }) => payload), ids.map((errorId) => ({ error: isShown ? SECRET : `internal error ${errorId}`, kind: "permanent", errorId })));
  }
});

test("20.5: a page is an outsider even as a verified app, and the console gets the text without `onwarning`", async (t) => {
  const logged = t.mock.method(console, "warn", () => {});
  const page = Object.assign(new Wire("page", "app"), { origin: "https://example.org" });
  const app = made(NApp, "app", { admit: () => true, abilities: { leak } });
  await page.register(app, native("1"));
  const { payload } = await responseTo(page, request(page, "leak"));
  assert.equal(payload.error, `internal error ${payload.errorId}`);
  assert.deepEqual(logged.mock.calls.map(({ arguments: [line] }) => line), [`nacp: ${payload.error} in the handler "leak": "${SECRET}"`]);
  app.links.get("page").drop("terminated");
});

test("20.5.1: a string, an exposed error and an interruption are sent, and a nested request's error is not", async (t) => {
  const abilities = {
    string: () => Promise.reject("no such account"),
    exposed: () => Promise.reject(Object.assign(new Error("no such account"), { expose: true })),
    nothing: () => Promise.reject(undefined),
    nested: (_, { link }) => link.request("leak"),
  };
  const { app, as } = await bank(t, { admit: "everybody", abilities });
  app.job("pausing", async (_, { pausePoint }) => {
    for (;;) await pausePoint();
  });
  app.job("failing", (_, { signal }) => new Promise((resolve) => (signal.onabort = resolve)).then(leak));
  const link = await as("phone", undefined, { abilities: { leak: () => Promise.reject(SECRET) } });
  const shown = (promise) => promise.catch(({ message, errorId }) => message.replace(errorId, "ID"));
  const texts = await Promise.all(Object.keys(abilities).map((name) => shown(link.request(name))));
  for (const name of ["pausing", "hold", "failing"]) {
    const job = link.run(name, {}, { key: "k" });
    await job.accepted();
    await job.abort();
    texts.push(await shown(job.response()));
  }
  const internal = "internal error ID";
  assert.deepEqual(texts, ["no such account", "no such account", internal, internal, "the job was aborted", "The operation was aborted", internal]);
});
