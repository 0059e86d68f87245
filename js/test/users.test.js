// User tags and `reauthenticate` (specification, section 20.3), with the test playing the server and its gateway.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Logins } from "../src/link/logins.js";
import { NApp } from "../nacp.js";
import { Wire, native } from "./apps.js";
import { crash } from "./network.js";
import { introductions, nameSender } from "./relayed.js";
import { ack, ofType, range, request, requestsTo, settled, virtualTime, watch } from "./scenario.js";

const GRACE = 1000;
const UNAUTHORIZED = { isOk: false, whyNotOk: "unauthorized" };
const BUSY = [{ error: "busy", isUnavailable: true }, { isOk: false, whyNotOk: "processor-rejected" }];
const KINDS = ["NApp.join", "NApp.stream", "NApp.stream", "call", "job", "keyed", "subscribe"];

const session = (user, link = user) => native(link, { user });
const states = (watched) => watched.map(({ state }) => state);
const all = (state) => KINDS.map(() => state);
const isWork = ({ type, meta }) => ["request", "subscribe", "signal"].includes(type) && !["NApp.heartbeat", "NApp.introduce"].includes(meta.target);
const work = (...wires) => wires.flatMap(({ heard }) => heard.filter(isWork)).map(({ type, meta }) => meta.target ?? type).sort();
const announced = (wire) => ofType(wire, "register")[0].payload;

/** Makes one request of each of `KINDS`. */
function makeAll(link) {
  const jobs = [link.run("job"), link.run("keyed", 0, { key: "k" }), link.join("keyed", "j"), link.stream("pipe")];
  const others = [link.request("call"), link.watch("value", 0, { keepTrying: true }).recv(), link.subscribe("news")];
  return [...others, ...jobs.map((job) => job.response())].map(watch);
}

/** Returns a client whose dials succeed and wait for the test. It is online as `ann`, unless `first` is another session, or `null`. */
async function client(t, { forever = false, route = "named", first = session("ann"), addresses = "localhost", ...options } = {}) {
  const advance = virtualTime(t);
  t.mock.method(Math, "random", () => 1);
  const app = new NApp("app", { grace: GRACE, ...options });
  t.after(() => crash(app));
  app.onwarning = () => {};
  const [wires, name] = [[], route === "gateway" ? "gateway" : "server"];
  app.open = async (address) => wires[wires.push(Object.assign(new Wire(name, "app"), { address })) - 1];
  const register = async (payload, meta) => {
    await settled();
    wires.at(-1).answer(ofType(wires.at(-1), "register")[0], payload, meta);
    await settled();
  };
  const openGateway = async () => {
    await register(native("1", { isGateway: true }));
    wires.at(-1).name = "server";
  };
  /** Answers one handshake, and returns the latest connection. */
  const greet = async (payload) => {
    await settled();
    if (wires.at(-1).name === "gateway") await openGateway();
    if (route === "gateway") wires.at(-1).answer(introductions(wires.at(-1)).at(-1), payload);
    else await register(payload);
    await settled();
    return wires.at(-1);
  };
  let connecting = app.connect(route === "unnamed" ? addresses : `${name}@${addresses}`, { forever });
  if (route === "unnamed") await register({}, { isOk: false, whyNotOk: "expect-mismatch" });
  if (route === "gateway") {
    await openGateway();
    connecting = app.reach("server");
  }
  const wire = first && (await greet(first));
  const link = await connecting;
  /** Answers the handshake, and its repeat if there is one. */
  const admit = async (user) => {
    await greet(session(user));
    if (link.state !== "online") await greet(session(user));
    assert.equal(link.state, "online");
    return wires.at(-1);
  };
  const outlastGrace = async () => {
    await advance(GRACE);
    await advance(400);
    assert.equal(link.state, "dropped");
  };
  return { app, link, wire, wires, advance, register, greet, admit, outlastGrace };
}

for (const route of ["named", "unnamed", "gateway"]) {
  for (const forever of [false, true]) {
    const each = (name, body) => test(`${name} (${route}${forever ? ", forever" : ""})`, async (t) => body(await client(t, { route, forever })));

    each("20.3.3: an unannounced tag fails what was sent or queued, and the handshake is repeated", async ({ link, wire, wires, advance, greet }) => {
      const [sent, { id }, dials] = [makeAll(link), link, wires.length];
      wire.cut();
      const queued = makeAll(link);
      await advance(200);
      await greet(session("bob"));
      assert.deepEqual([link.state, link.id === id, states(sent), states(queued)], ["dropped", false, all("user-changed"), all("user-changed")]);
      watch(link.request("bob's"));
      await greet(session("bob"));
      assert.deepEqual(work(...wires.slice(dials)), ["bob's"]);
    });

    each("20.3.5: everything resumes for the same user", async ({ app, link, greet }) => {
      const before = makeAll(link);
      assert.deepEqual([app.reauthenticate(), link.state], [undefined, "offline"]);
      watch(link.request("then"));
      assert.deepEqual([work(await greet(session("ann"))), link.resumed, states(before)], [[...KINDS, "then"], true, all("pending")]);
    });

    for (const isDropped of [false, true]) {
      each(`20.3.6: later requests run as the new user${isDropped ? ", after the grace period" : ""}`, async ({ app, link, wire, admit, outlastGrace }) => {
        const subscribing = link.subscribe("old");
        wire.answer(ofType(wire, "subscribe")[0]);
        const old = [(await subscribing).next(), link.run("old", 0, { key: "k" }).response(), link.watch("old").recv()].map(watch);
        if (isDropped) {
          wire.cut();
          await outlastGrace();
        }
        app.reauthenticate();
        const after = makeAll(link);
        const next = await admit("bob");
        assert.deepEqual([work(next), states(after), states(old)], [KINDS, all("pending"), Array(3).fill("user-changed")]);
        assert.equal(requestsTo(next, "keyed")[0].meta.key, "k");
        next.answer(requestsTo(next, "call")[0]);
        await settled();
        assert.deepEqual([after[0].state, app.links.get("server") === link], ["resolved", true]);
      });
    }

    each("20.3.6: a second reauthentication fails only the requests since the first", async ({ app, link, admit }) => {
      watch(link.request("first"));
      app.reauthenticate();
      const between = makeAll(link);
      await settled();
      app.reauthenticate();
      watch(link.request("last"));
      await settled();
      assert.deepEqual([states(between), work(await admit("ann"))], [all("user-changed"), ["first", "last"]]);
    });

    each("20.3.3: a new tag at each handshake repeats it only once", async ({ app, link, greet }) => {
      app.reauthenticate();
      watch(link.request("call"));
      await greet(session("guest 1"));
      assert.deepEqual([work(await greet(session("guest 2"))), link.state], [["call"], "online"]);
    });

    each("20.3.6: a request from a callback does not use the previous user's connection", async ({ app, link, wire, admit }) => {
      app.links.values().next().value.onstate = (state) => state === "offline" && makeAll(link);
      app.reauthenticate();
      assert.deepEqual([work(wire), requestsTo(await admit("bob"), "call").length], [[], 1]);
    });
  }
}

for (const [what, user, state] of [
  ["a missing tag is ignored", undefined, "online"],
  ["a number is ignored", 7, "online"],
  ["a tag of 65 bytes is ignored", `${"ä".repeat(32)}a`, "online"],
  ["a tag of 64 bytes counts", "ä".repeat(32), "dropped"],
]) {
  test(`20.3.2: ${what}`, async (t) => {
    const { app, link, greet } = await client(t);
    app.reauthenticate();
    watch(link.request("call"));
    assert.deepEqual([work(await greet(session(user, "ann"))), link.state], [state === "online" ? ["call"] : [], state]);
  });
}

test("20.3.2: the tag of an introduction counts only if that would bring the link online", async (t) => {
  const { link, wire, greet } = await client(t, { route: "gateway" });
  const call = watch(link.request("call"));
  request(wire, "NApp.introduce", session("bob", "stale"));
  await greet(session("ann"));
  assert.deepEqual([call.state, work(wire)], ["pending", ["call", "call"]]);
  request(wire, "NApp.introduce", session("bob", "ann"));
  await settled();
  assert.deepEqual([call.state, work(wire), introductions(wire).at(-1).payload.link], ["user-changed", ["call", "call"], link.id]);
});

test("20.3.4: what is held after the grace period fails under another tag", async (t) => {
  const { link, wire, greet, outlastGrace } = await client(t, { forever: true });
  wire.cut();
  await outlastGrace();
  const held = makeAll(link);
  assert.deepEqual([work(await greet(session("bob"))), states(held), link.state], [[], all("user-changed"), "online"]);
});

test("20.3.4: refused requests are not retried, and a watch is not reopened", async (t) => {
  const { app, link, wire, admit, advance } = await client(t, { forever: true });
  const refused = makeAll(link);
  for (const message of ofType(wire, "request")) wire.answer(message, ...BUSY);
  await settled();
  assert.deepEqual(states(refused), all("pending"));
  app.reauthenticate();
  const next = await admit("bob");
  await advance(2000);
  assert.deepEqual([work(next), states(refused)], [[], all("user-changed")]);
});

test("20.3.4: a watch whose header function returns late is not opened", async (t) => {
  const { app, link, admit } = await client(t);
  let supply;
  const value = watch(link.watch("value", 0, { headers: () => new Promise((resolve) => (supply = resolve)) }).recv());
  app.reauthenticate();
  const next = await admit("bob");
  supply({});
  await settled();
  assert.deepEqual([work(next), value.state], [[], "user-changed"]);
});

test("20.3.4: neither a waiting abort nor a late one reaches another user's job with that key", async (t) => {
  const { app, link, wire, admit, outlastGrace } = await client(t);
  const [finished, lost] = ["a", "b"].map((key) => link.run("keyed", 0, { key }));
  const detached = link.join("keyed", "c");
  detached.detach();
  wire.answer(finished);
  ack(wire, lost.id);
  wire.cut();
  await outlastGrace();
  const waiting = watch(lost.abort());
  app.reauthenticate();
  const aborts = [waiting, watch(detached.abort())];
  const next = await admit("bob");
  aborts.push(...[finished, lost, detached].map((job) => watch(job.abort())));
  await settled();
  assert.deepEqual([work(next), states(aborts)], [[], Array(5).fill("user-changed")]);
});

test("20.3.4: all steps of `controlJob` belong to one user", async (t) => {
  const { app, link, wire, admit } = await client(t);
  const control = watch(link.controlJob({ key: "k" }, "abort"));
  wire.answer(requestsTo(wire, "NApp.history")[0], { jobs: [{ id: "1" }] });
  app.reauthenticate();
  assert.deepEqual([work(await admit("bob")), control.state], [[], "user-changed"]);
});

test("20.3.5: the close follows the pending ACKs and its notice, and each dial has the same address and a fresh credential", async (t) => {
  let ticket = 0;
  const { app, wire, wires, admit } = await client(t, { auth: () => ticket++, addresses: "localhost:1,localhost:2" });
  const id = wire.say("response", { meta: { parentId: "unknown", isOk: true } });
  app.reauthenticate();
  assert.deepEqual([wire.heard.slice(-2).map(({ meta }) => meta.parentId), wire.closed], [[id, "ffffffff-ffff-8ffc-8000-000000000002"], "reauthenticating"]);
  await admit("bob");
  assert.deepEqual(wires.map((each) => [each.address, announced(each).auth]), range(3).map((n) => ["localhost:1", n]));
});

test("20.3.5: an attempt with an earlier credential is not used, even if it has been answered", async (t) => {
  const suppliers = [];
  const { app, link, wires, advance } = await client(t, { forever: true, first: null, auth: () => new Promise((resolve) => suppliers.push(resolve)) });
  await advance(0);
  app.reauthenticate();
  await settled();
  suppliers.forEach((supply, n) => supply(n));
  await settled();
  wires[0].answer(wires[0].heard[0], session("ann"));
  app.reauthenticate();
  await settled();
  assert.deepEqual([wires.map((wire) => [announced(wire).auth, wire.closed]), link.state, suppliers.length], [[[1, "closed"]], "dropped", 3]);
});

test("20.3.5: a callback may reauthenticate as the link comes online", async (t) => {
  const { app, link, wires, greet, admit } = await client(t);
  watch(link.request("ann's"));
  app.reauthenticate();
  link.onstate = (state) => state === "online" && app.reauthenticate();
  await greet(session("ann"));
  link.onstate = undefined;
  await admit("bob");
  assert.deepEqual(work(...wires.slice(1)), []);
});

test("20.3.5: a connection that the peer has dialled stays", async (t) => {
  const { app } = await client(t);
  const wire = new Wire("other", "app");
  await wire.register(app, native("1"));
  app.reauthenticate();
  watch(app.links.get("other").request("call"));
  assert.deepEqual([wire.closed, work(wire)], [undefined, ["call"]]);
});

for (const forever of [false, true]) {
  test(`20.3.5: a login after a refusal dials at once${forever ? " (forever)" : ""}`, async (t) => {
    const { app, link, register, admit, outlastGrace } = await client(t, { forever });
    app.reauthenticate();
    const anonymous = watch(link.request("anonymous", 0, { timeout: 10 * GRACE }));
    await register({}, UNAUTHORIZED);
    await outlastGrace();
    app.reauthenticate();
    makeAll(link);
    assert.deepEqual([work(await admit("bob")), anonymous.state], [KINDS, forever ? "user-changed" : "unauthorized"]);
  });
}

test("20.3.5: a refused app is not dialled after `disconnect`", async (t) => {
  const { app, link, wires, register } = await client(t);
  app.reauthenticate();
  await register({}, UNAUTHORIZED);
  await link.disconnect();
  app.reauthenticate();
  await settled();
  assert.equal(wires.length, 2);
});

test("20.3.6: an introduction with the previous tag does not end the wait", async (t) => {
  const { app, link, wires, register, greet, admit } = await client(t, { route: "gateway" });
  app.reauthenticate();
  const call = watch(link.request("call"));
  await register(native("1", { isGateway: true }));
  const wire = Object.assign(wires[1], { name: "server" });
  request(wire, "NApp.introduce", session("ann"));
  await greet(session("bob"));
  assert.deepEqual([work(wire), link.state], [[], "offline"]);
  assert.deepEqual([work(await admit("bob")), call.state], [["call"], "pending"]);
});

test("20.3.6: the first tag binds only the requests since the last reauthentication", async (t) => {
  const { app, link, greet } = await client(t, { forever: true, first: null });
  const before = makeAll(link);
  app.reauthenticate();
  watch(link.request("last"));
  assert.deepEqual([work(await greet(session("ann"))), states(before)], [["last"], all("user-changed")]);
});

test("20.3.6: a server that begins to isolate gets no replay from before a reauthentication", async (t) => {
  const { app, link, greet } = await client(t, { first: session(undefined, "1") });
  const before = makeAll(link);
  app.reauthenticate();
  assert.deepEqual([work(await greet({ ...session("bob"), instance: "2" })), states(before)], [[], all("user-changed")]);
});

test("20.3.6: without `forever`, the wait has the same limits, and ends with the tag", async (t) => {
  const { app, link, admit, advance } = await client(t, { limits: { queueMaxCount: 2 } });
  app.reauthenticate();
  const calls = [10, undefined, undefined].map((timeout) => watch(link.request("call", 0, { timeout })));
  await advance(10);
  const next = await admit("bob");
  next.answer(requestsTo(next, "call")[0], ...BUSY);
  await settled();
  assert.deepEqual(states(calls), ["unreachable", "processor-rejected", "limit-reached"]);
});

function logIn(logins, app, tag) {
  logins.handleTag(app, tag);
  logins.confirm(app);
}

test("20.3.7: a first tag that another app has sent allows the same requests", () => {
  const logins = new Logins(8, () => true);
  logIn(logins, "one", "ann");
  range(2).forEach(() => logins.reauthenticate(() => false));
  logIn(logins, "same", "ann");
  logIn(logins, "other", "bob");
  assert.deepEqual(["same", "other"].map((app) => range(3).filter((login) => logins.allows(login, app))), [[0, 2], [2]]);
});

test("the 65th gap merges the two oldest", () => {
  const logins = new Logins(8, () => true);
  range(66).forEach(() => {
    logIn(logins, "server", "ann");
    range(2).forEach(() => logins.reauthenticate(() => false));
  });
  assert.deepEqual(range(7).filter((login) => logins.allows(login, "server")), [0, 4, 6]);
});

test("at the capacity, only the tags of unused apps are forgotten", () => {
  const logins = new Logins(2, (app) => app === "used");
  for (const app of ["used", "unused", "new"]) logIn(logins, app, "ann");
  assert.deepEqual(["used", "unused"].map((app) => logins.handleTag(app, "bob")), [true, false]);
});

test("20.3.8: at a dialled app, a gateway neither changes nor confirms the user", async (t) => {
  for (const [user, reauthenticates, state] of [["ann", false, "online"], ["bob", false, "offline"], ["ann", true, "offline"]]) {
    await t.test(`${user}, ${reauthenticates}`, async (t) => {
      const { app, link, wire } = await client(t);
      if (reauthenticates) app.reauthenticate();
      else wire.close();
      const call = watch(link.request("call"));
      const gateway = await addGateway(app);
      await answerIntroduction(gateway, session(user));
      assert.deepEqual([link.state, call.state, work(gateway)], [state, "pending", state === "online" ? ["call"] : []]);
    });
  }
});

/** Connects a gateway, and returns its connection, which then speaks as the server. Dials of the server get no answer. */
async function addGateway(app) {
  let gateway;
  app.open = async (address) => (address.includes("gateway") ? (gateway = new Wire("gateway", "app")) : new Promise(() => {}));
  watch(app.connect("gateway@ws://localhost/gateway"));
  await settled();
  gateway.answer(ofType(gateway, "register")[0], native("1", { isGateway: true }));
  await settled();
  Object.assign(gateway, { name: "server", ownName: "gateway" });
  nameSender(gateway, { role: "local", name: "server", isAddressable: true });
  return gateway;
}

async function answerIntroduction(gateway, ...response) {
  await settled();
  gateway.answer(introductions(gateway).at(-1), ...response);
  await settled();
}

test("20.3.8: after a refused login, a gateway leads to the server only once the application has disconnected", async (t) => {
  const { app, link, register } = await client(t);
  app.reauthenticate();
  await register({}, UNAUTHORIZED);
  const gateway = await addGateway(app);
  watch(app.reach("server"));
  await answerIntroduction(gateway, session("ann"));
  assert.equal(link.state, "offline");
  await link.disconnect();
  const reaching = app.reach("server");
  await answerIntroduction(gateway, session("ann"));
  assert.equal((await reaching).state, "online");
});

test("20.3.8: a gateway confirms the user at an app that no register has reached", async (t) => {
  const { app, link, wires, greet } = await client(t, { route: "gateway" });
  const { open } = app;
  app.open = (address) => (address.includes("blocked") ? new Promise(() => {}) : open(address));
  watch(app.connect("server@blocked.test", { forever: true }));
  app.reauthenticate();
  watch(link.request("call"));
  await greet(session("ann"));
  assert.deepEqual([link.state, work(wires.at(-1))], ["online", ["call"]]);
});

test("20.3.5: after a reauthentication, an introduction without a tag does not resume the link", async (t) => {
  const { app, link, wires, register } = await client(t, { route: "gateway" });
  app.reauthenticate();
  watch(link.request("call"));
  await register(native("1", { isGateway: true }));
  request(Object.assign(wires.at(-1), { name: "server" }), "NApp.introduce", session(undefined, "ann"));
  await settled();
  assert.deepEqual([link.state, work(wires.at(-1))], ["offline", []]);
});

test("20.3.10: an introduction and the response to one name the user of a link that has been online", async (t) => {
  const { app, wires, register } = await client(t, { route: "gateway" });
  app.reauthenticate();
  await register(native("1", { isGateway: true }));
  const wire = Object.assign(wires.at(-1), { name: "server" });
  request(wire, "NApp.introduce", session(undefined, "bob"));
  await settled();
  assert.deepEqual([introductions(wire)[0].payload.knownAs, ofType(wire, "response").at(-1).payload.knownAs], ["ann", "ann"]);
});

test("a login revives a link that its app has refused behind a gateway", async (t) => {
  const { app, link, wires, register, admit, outlastGrace } = await client(t, { route: "gateway" });
  app.reauthenticate();
  await register(native("1", { isGateway: true }));
  const gateway = Object.assign(wires.at(-1), { name: "server" });
  await outlastGrace();
  await answerIntroduction(gateway, {}, UNAUTHORIZED);
  assert.equal(link.finalReason, "unauthorized");
  app.reauthenticate();
  watch(link.request("call"));
  assert.deepEqual(work(await admit("bob")), ["call"]);
});

test("no request waits for a gateway that has refused the logout for good", async (t) => {
  const { app, link, register } = await client(t, { route: "gateway" });
  app.reauthenticate();
  const early = watch(link.request("call"));
  await register({}, UNAUTHORIZED);
  const late = watch(link.request("call"));
  await settled();
  assert.deepEqual(states([early, late]), ["no-route", "no-route"]);
});

test("an application can keep its own `login` on a link", async (t) => {
  const { link, wire } = await client(t);
  link.login = "ann";
  watch(link.request("call"));
  await settled();
  assert.deepEqual([link.login, work(wire)], ["ann", ["call"]]);
});

test("20.2.3: for an operator, `status` and a handle mean its own job of that key", async (t) => {
  const { link, wire } = await client(t);
  const respond = async (target, ...response) => {
    await settled();
    wire.answer(requestsTo(wire, target).at(-1), ...response);
    await settled();
  };
  const listAnns = async () => {
    await respond("NApp.history", { error: "this app is not a hub", kind: "not-found" }, { isOk: false, whyNotOk: "processor-failed" });
    await respond("NApp.jobs", [{ id: "1", name: "export", key: "may", state: "runs", user: "user:ann", isOfAnotherUser: true }]);
  };
  const status = link.status("export", "may");
  await listAnns();
  await respond("NApp.locate", { jobs: ["succeeded"] });
  assert.deepEqual(await status, { name: "export", key: "may", stage: "succeeded" });

  const job = link.run("export", 0, { key: "may" });
  watch(job.response());
  watch(link.controlJob(job, "abort"));
  await listAnns();
  assert.equal(requestsTo(wire, "NApp.steer")[0].payload.job, job.id);
});
