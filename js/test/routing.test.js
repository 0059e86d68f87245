// The routing rules, with the test playing the gateways and the apps behind them.

import assert from "node:assert/strict";
import { test } from "node:test";

import { frames } from "../src/wire/frames.js";
import { unqueuedId } from "../src/wire/ids.js";
import { SEGMENT, parseSegment } from "../src/wire/segment.js";
import { Wire, native } from "./apps.js";
import { introductions, nameSender, setUp } from "./relayed.js";
import { RECEIPT, ack, ofType, range, request, requestsTo, responseTo, scenario, settled, watch } from "./scenario.js";

const NO_ROUTE = { isOk: false, whyNotOk: "no-route" };

test("an app that only claims to be a gateway speaks for no other", async (t) => {
  const { app, connect } = scenario(t);
  const wire = Object.assign(await connect(native("1", { isGateway: true })), { name: "other" });
  request(wire, "NApp.introduce", native("1"));
  assert.deepEqual([...app.links.keys()], ["peer"]);
  await assert.rejects(app.reach("other"), /connect to a gateway first/);
});

test("a gateway cannot stand in for an app that authenticated directly", async (t) => {
  const { app, wire, handled } = await setUp(t, { admit: (_, auth) => auth === "secret" });
  const direct = new Wire("peer", "app");
  await direct.register(app, native("1", { auth: "secret" }));
  request(wire, "note", 1);
  direct.cut();
  request(wire, "note", 2);
  request(wire, "NApp.introduce", native("2"));
  await settled();
  assert.deepEqual([handled, introductions(wire), app.links.get("peer").state], [[], [], "offline"]);
});

/** Returns an app with two gateways, at which `peer` has introduced itself through the first. `admit` accepts those in `trusted`. */
async function withGuest(t) {
  const trusted = new Set(["one"]);
  const context = await setUp(t, { admit: (_, __, { gateway }) => trusted.has(gateway), ackTimeout: Infinity }, ["one", "two"]);
  const { app, wire, advance } = context;
  const answer = async (info, by = wire) => {
    by.answer(introductions(by).at(-1), info);
    await advance(0);
  };
  request(wire, "NApp.introduce", native("1"));
  await advance(0);
  await answer(native("1"));
  assert.equal(app.links.get("peer").state, "online");
  return { ...context, trusted, answer, link: app.links.get("peer") };
}

// A foreign namesake is a stranger, and so another user.
for (const [who, info, sent] of [["a revoked app", native("1"), 1], ["its namesake", native("2"), 1], ["a foreign namesake", {}, 0]]) {
  test(`10.2: ${who} gets the backlog ${sent ? "only through a gateway for which it is admitted" : "through no gateway"}`, async (t) => {
    const { app, wires: [one, two], link, answer, advance, handled } = await withGuest(t);
    await app.reach("peer");
    link.lose("disconnected");
    watch(link.request("private"));
    if (info.link) request(two, "NApp.introduce", info);
    await answer(info, two);
    request(two, "note", 1);
    await advance(1000);
    assert.deepEqual([link.state, requestsTo(two, "private")], ["offline", []]);
    await answer(info);
    await answer(info);
    request(two, "note", 2);
    await advance(0);
    assert.deepEqual([requestsTo(one, "private").length, handled], [sent, []]);
  });
}

test("10.2: a refused introduction on the route takes the link offline, and the earlier admission is spent", async (t) => {
  const { wire, link, trusted, answer, advance } = await withGuest(t);
  trusted.clear();
  request(wire, "NApp.introduce", native("2"));
  await advance(1100);
  await answer(native("2"));
  assert.equal(link.state, "offline");
});

test("10.2: a verdict about one gateway does not apply to another", async (t) => {
  const { wires, advance } = await setUp(t, { admit: (_, __, { gateway }) => gateway === "one" }, ["one", "two"]);
  for (const wire of wires) request(wire, "NApp.introduce", native("1"));
  await advance(0);
  assert.deepEqual(wires.map((wire) => introductions(wire).length), [1, 0]);
});

/** Answers the introductions before and after a refusal, which is delayed. */
async function answerTwice(wire, advance) {
  for (const delay of [500, 0]) {
    wire.answer(introductions(wire).at(-1), native("1"));
    await advance(0);
    await advance(delay);
  }
}

test("10.2: an app that this one addressed first comes online although it is refused", async (t) => {
  const { app, wire, advance } = await setUp(t, { admit: () => false });
  const [link] = await Promise.all([app.reach("peer"), answerTwice(wire, advance)]);
  link.lose("disconnected");
  await answerTwice(wire, advance);
  assert.equal(link.state, "online");
});

for (const [role, state] of [["verified", "online"], ["local", "online"], ["stranger", "offline"]]) {
  test(`20.1.5: a dialled app that is refused is ${state} through a gateway that knows it as ${role}`, async (t) => {
    const { app, wire, advance } = await setUp(t, { admit: () => false });
    const connecting = app.connect("peer@peer");
    const direct = await app.dials();
    await direct.admit(native("1"));
    const link = await connecting;
    const { id } = link;
    direct.cut();
    nameSender(wire, { role, name: "peer", isAddressable: true });
    await answerTwice(wire, advance);
    assert.deepEqual([link.state, link.id], [state, id]);
  });
}

test("reach tries each gateway, fails with no-route, and leaves no link", async (t) => {
  const { app, wires, advance } = await setUp(t, {}, ["one", "two"]);
  const reaching = watch(app.reach("peer", { timeout: 500 }));
  for (const wire of wires) wire.answer(introductions(wire)[0], {}, NO_ROUTE);
  await advance(500);
  assert.deepEqual([reaching.state, app.links.has("peer")], ["no-route", false]);
});

test("introductions are retried after 1, 2, 4 and then every 10 seconds", async (t) => {
  const { app, wire, advance } = await setUp(t, { ackTimeout: Infinity });
  watch(app.reach("peer", { timeout: Infinity }));
  for (const [index, delay] of [1000, 2000, 4000, 10_000, 10_000].entries()) {
    await advance(delay - 1);
    assert.equal(introductions(wire).length, index + 1);
    await advance(1);
    assert.equal(introductions(wire).length, index + 2);
  }
});

test("an app that never completes its introduction is forgotten after the grace period", async (t) => {
  const { app, wire, advance } = await setUp(t, { grace: 1000 });
  request(wire, "NApp.introduce", native("1"));
  assert.equal(app.links.has("peer"), true);
  await advance(1000);
  assert.equal(app.links.has("peer"), false);
});

test("neither a stale introduction nor the gateway's no-route fails a call", async (t) => {
  const { wire, reach } = await setUp(t);
  const link = await reach();
  const call = link.request("work");
  wire.answer(requestsTo(wire, "work")[0], {}, NO_ROUTE);
  request(wire, "NApp.introduce", native("stale"));
  assert.equal(link.state, "offline");
  wire.answer(introductions(wire).at(-1), native("1"));
  wire.answer(requestsTo(wire, "work")[1], "done");
  assert.deepEqual([await call, link.resumed], ["done", true]);
});

test("9.2.12: a gateway's late no-route does not fail an acknowledged call, but the app's own does", async (t) => {
  const { app, wires: [one, two], reach } = await setUp(t, {}, ["one", "two"]);
  const call = watch((await reach()).request("work"));
  const [{ id: parentId }] = requestsTo(one, "work");
  ack(one, parentId);
  const states = [];
  for (const [wire, id] of [[two, unqueuedId(app.message().id)], [one, unqueuedId(app.message().id)], [one, app.message().id]]) {
    wire.say("response", { id, meta: { parentId, ...NO_ROUTE } });
    await settled();
    states.push(call.state);
  }
  assert.deepEqual(states, ["pending", "pending", "no-route"]);
});

test("a native message off the route is dropped without an ACK", async (t) => {
  const { app, wires, handled, reach } = await setUp(t, {}, ["one", "two"]);
  await reach();
  const id = request(wires[1], "note", 1, { id: app.message().id });
  await settled();
  assert.deepEqual([handled, wires.flatMap(({ heard }) => heard).filter(({ meta }) => meta.parentId === id)], [[], []]);
});

test("when introductions cross on two gateways, the smaller id follows the other", async (t) => {
  const { app, wires: [, two] } = await setUp(t, {}, ["one", "two"]);
  const reaching = app.reach("peer");
  request(two, "NApp.introduce", native("1"));
  // A peer that does not know this link can bind only on a response.
  assert.deepEqual(two.heard.slice(-2).map(({ type }) => type), ["request", "response"]);
  two.answer(introductions(two)[0], native("1"));
  assert.equal((await reaching).via, "two");
});

test("a timeout or an undecodable message leaves the shared connection open", async (t) => {
  const { wire, reach, advance } = await setUp(t);
  const link = await reach();
  watch(link.request("work"));
  for (const frame of frames(Uint8Array.of(0xff), 100)) wire.onframe(frame);
  await advance(10_000);
  assert.deepEqual([link.state, wire.closed, requestsTo(wire, "NApp.heartbeat").length], ["offline", undefined, 2]);
});

for (const [limit, count, size] of [["4 MiB", 4, 1_000_000], ["1024 messages", 1024, 1]]) {
  test(`at most ${limit} are unacknowledged through a gateway`, async (t) => {
    const { wire, reach } = await setUp(t, { limits: { queueMaxCount: 2000 } });
    const link = await reach();
    range(count + 2).forEach(() => watch(link.request("work", new Uint8Array(size))));
    assert.equal(requestsTo(wire, "work").length, count);
    ack(wire, requestsTo(wire, "work")[0].id);
    assert.equal(requestsTo(wire, "work").length, count + 1);
  });
}

for (const [relayWindow, count] of [[2_500_000, 2], [0, 1], [2n ** 64n - 1n, 4], [-1, 4], [1.5, 4], ["1", 4]]) {
  test(`9.2.10: ${count} MB are unacknowledged behind a gateway that announces the ${typeof relayWindow} ${relayWindow}`, async (t) => {
    const { wire, reach } = await setUp(t, {}, ["gateway"], { relayWindow });
    const link = await reach(native("1", { relayWindow: 1 }));
    range(5).forEach(() => watch(link.request("work", new Uint8Array(1_000_000))));
    assert.equal(requestsTo(wire, "work").length, count);
  });
}

test("9.2.10: a relay window below 1 KiB counts as that", async (t) => {
  const counts = [];
  for (const relayWindow of [0, 1023, 1024, 2048]) {
    const { wire, reach } = await setUp(t, {}, ["gateway"], { relayWindow });
    const link = await reach();
    range(8).forEach(() => watch(link.request("work", new Uint8Array(300))));
    counts.push(requestsTo(wire, "work").length);
  }
  assert.deepEqual(counts, [2, 2, 2, 4]);
});

test("9.2.10: segments stay within the relay window, and do not pile up behind it", async (t) => {
  const { app, wire, reach } = await setUp(t, {}, ["gateway"], { relayWindow: 16_384 });
  app.stream("bulk", () => [new Uint8Array(60_000)].values());
  const link = await reach();
  request(wire, "NApp.stream", [{ name: "bulk", id: 1, credit: 65_536 }, {}], { kind: "event" });
  for (let turn = 0; turn < 2; turn++) await settled();
  const sizes = wire.heard.filter(({ meta }) => meta.parentId === SEGMENT).map(({ payload }) => payload.length - 25);
  assert.deepEqual([sizes, link.waiting], [Array(7).fill(2048), 7]);
});

for (const [maxMessageBytes, kib] of [[128 << 10, 128], [16 << 20, 1024]]) {
  test(`17.4.3: a stream's second flight has ${kib} KiB behind a gateway that accepts ${maxMessageBytes} bytes`, async (t) => {
    const { app, wire, reach, advance } = await setUp(t, {}, ["gateway"], { maxMessageBytes });
    app.stream("bulk", () => [new Uint8Array(2 << 20)].values());
    await reach();
    request(wire, "NApp.stream", [{ name: "bulk", id: 1, credit: 4 << 20 }, {}], { kind: "event" });
    await advance(1);
    const sent = () => wire.heard.filter(({ meta }) => meta.parentId === SEGMENT);
    for (const { id } of sent()) ack(wire, id);
    await advance(1);
    assert.equal(sent().slice(8).reduce((sum, { payload }) => sum + parseSegment(payload).data.length, 0), kib << 10);
  });
}

/** Starts a download of 8 segments through a gateway. `later` returns those sent since, each as its offset in KiB or as a marker. */
async function download(t, roundTrip = 0) {
  const { app, wire, advance } = await setUp(t);
  app.stream("bulk", () => [new Uint8Array(70_000)].values());
  const reaching = app.reach("peer");
  await advance(roundTrip);
  wire.answer(introductions(wire)[0], native("1"));
  const link = await reaching;
  ack(Object.assign(wire, { name: "gateway" }), requestsTo(wire, "NApp.declare")[0].id);
  wire.name = "peer";
  request(wire, "NApp.stream", [{ name: "bulk", id: 1, credit: 65_536 }, {}], { kind: "event" });
  await advance(1);
  const sent = () => wire.heard.filter(({ meta }) => meta.parentId === SEGMENT);
  const acknowledge = async (...indexes) => {
    for (const index of indexes) ack(wire, sent()[index].id);
    await advance(1);
  };
  const later = () => sent().slice(8).map(({ payload }) => (payload.length === 0 ? "marker" : parseSegment(payload).offset / 1024));
  assert.equal(sent().length, 8);
  return { link, advance, acknowledge, later };
}

test("17.4.7: a segment that a later one overtakes is sent again at once, and the link stays online", async (t) => {
  const { link, advance, acknowledge, later } = await download(t);
  await acknowledge(0, 1, 4, 5, 6, 7);
  assert.deepEqual(later(), [16, 24]);
  await acknowledge(8, 9);
  const states = [];
  link.onstate = () => states.push(link.state);
  await advance(11_000);
  assert.deepEqual([later(), states], [[16, 24], []]);
});

test("17.4.7: markers reveal the loss of the last segments, and of what is sent again", async (t) => {
  const { advance, acknowledge, later } = await download(t);
  await acknowledge(0, 1, 2, 3, 4, 5);
  const counts = [];
  for (const time of [240, 20, 480, 20]) counts.push((await advance(time), later().length));
  assert.deepEqual(counts, [0, 1, 1, 2]);
  await acknowledge(9);
  await advance(990);
  assert.deepEqual(later().slice(2), [48, 56]);
  await advance(20);
  await acknowledge(12);
  assert.deepEqual(later().slice(2), [48, 56, "marker", 48, 56]);
});

test("17.4.7: the first marker waits for three round trips", async (t) => {
  const { advance, later } = await download(t, 900);
  const counts = [];
  for (const time of [2690, 20]) counts.push((await advance(time), later().length));
  assert.deepEqual(counts, [0, 1]);
});

test("17.4.7: ACKs that keep their round trip cause no marker", async (t) => {
  const { advance, acknowledge, later } = await download(t);
  for (const index of range(8)) {
    await advance(index === 0 ? 900 : 1000);
    await acknowledge(index);
  }
  await advance(5000);
  assert.deepEqual(later(), []);
});

test("a foreign app is served without introducing itself", async (t) => {
  const { wire, handled } = await setUp(t);
  const id = request(wire, "note", 7);
  wire.answer(introductions(wire)[0], { abilities: [], events: [] });
  assert.deepEqual([(await responseTo(wire, id)).meta.isOk, handled], [true, [7]]);
});

test("the restart of a foreign app is detected at the next heartbeat", async (t) => {
  const { wire, reach, advance } = await setUp(t, { ackTimeout: Infinity });
  const call = watch((await reach({})).request("work"));
  wire.answer(ofType(wire, "subscribe")[0]);
  ack(wire, requestsTo(wire, "work")[0].id);
  await advance(60_000);
  wire.answer(ofType(wire, "subscribe")[1]);
  wire.answer(await wire.hearsType("unsubscribe"), {}, { isOk: false, whyNotOk: "unknown-subscription" });
  await settled();
  assert.equal(call.state, "session-lost");
});

test("a dropped call is named through a gateway, and one that waits for a route is withdrawn", async (t) => {
  const { wire, reach, advance } = await setUp(t);
  const info = native("1");
  const link = await reach(info);
  const controller = new AbortController();
  watch(link.request("poll", {}, { signal: controller.signal }));
  link.lose("disconnected");
  watch(link.request("poll", {}, { signal: controller.signal }));
  controller.abort();
  await advance(1);
  wire.answer(introductions(wire).at(-1), info);
  const [polls, notices] = ["poll", "NApp.abandon"].map((target) => requestsTo(wire, target));
  assert.deepEqual([polls.length, notices.map(({ to, payload }) => [to, payload])], [1, [["peer", [polls[0].id]]]]);
});

/** Makes `peer` a hub that has given the app a lease and an attempt. */
async function working(t, names, limits) {
  const handler = {};
  const train = (_, context) => new Promise((resolve) => Object.assign(handler, { context, resolve }));
  const session = await setUp(t, { jobs: { train }, hubs: ["peer"], limits }, names);
  await session.reach();
  request(session.wire, "NApp.lease", { leaseMs: 8000 });
  request(session.wire, "NApp.attempt", [{ name: "train", number: 1 }, {}], { kind: "event", key: "a" });
  return { ...session, ...handler };
}

test("attempts stop when the last gateway refuses the worker for good", async (t) => {
  const { app, wires, context, advance } = await working(t, ["one", "two"]);
  for (const [wire, kind] of [[wires[0], undefined], [wires[1], "cancelled"]]) {
    wire.cut();
    await advance(200);
    const next = await app.dials();
    next.answer(await next.hearsType("register"), {}, { isOk: false, whyNotOk: "unauthorized" });
    await settled();
    assert.equal(context.signal.reason?.kind, kind);
  }
});

test("attempts stop when a hub behind a gateway refuses the worker", async (t) => {
  const { app, wire, context } = await working(t);
  app.links.get("peer").lose("disconnected");
  wire.answer(introductions(wire).at(-1), {}, { isOk: false, whyNotOk: "unauthorized" });
  assert.equal(context.signal.reason?.kind, "cancelled");
});

test("a hub receives a heartbeat for each 256 KiB of an upload to the gateway, however small its frames are", async (t) => {
  for (const chunkSize of [1 << 10, 1 << 20]) {
    await t.test(`frames of ${chunkSize} bytes`, async (t) => {
      const { wire, resolve } = await working(t, undefined, { chunkSize });
      const before = wire.heard.length;
      resolve(new Uint8Array(1_000_000));
      await settled();
      const heard = wire.heard.slice(before).filter(({ type }) => type !== "ack").map(({ type, meta }) => meta.target ?? type);
      assert.deepEqual(heard, [...Array(3).fill("NApp.heartbeat"), "response"]);
    });
  }
});

/** Sends `peer` a request that it does not acknowledge. `survives` acts once a second, and returns for how many the link stayed online. */
async function unacknowledged(t, argument = {}, unsent = 0) {
  const { wire, advance, reach } = await setUp(t, { heartbeatInterval: Infinity });
  const link = await reach();
  wire.unsent = unsent;
  wire.drained = () => {};
  link.request("store", argument).catch(() => {});
  const survives = async (limit, act) => {
    let seconds = 0;
    for (; seconds < limit && link.state === "online"; seconds++) {
      act();
      await advance(1000);
    }
    return seconds;
  };
  return { wire, survives };
}

test("receipts in an app's name defer its ACK timeout for as long as they arrive", async (t) => {
  const { wire, survives } = await unacknowledged(t);
  assert.equal(await survives(300, () => ack(wire, RECEIPT)), 300);
  assert.equal(await survives(300, () => {}), 9);
});

test("a message that a gateway has dropped times out at the ACK of its marker, despite receipts", async (t) => {
  const { wire, survives } = await unacknowledged(t);
  const markers = () => requestsTo(wire, "NApp.heartbeat").filter(({ to }) => to === "peer");
  assert.equal(await survives(10, () => ack(wire, RECEIPT)), 10);
  // A gateway would let a heartbeat with an unqueued id overtake the message.
  assert.deepEqual(markers().map(({ id }) => id.startsWith("ffffffff-ffff")), [false]);
  ack(wire, markers()[0].id);
  assert.equal(await survives(300, () => ack(wire, RECEIPT)), 1);
});

test("a transfer from the gateway excuses a silent app for one grace period at most", async (t) => {
  const { wire, survives } = await unacknowledged(t);
  const large = frames(new Uint8Array(1 << 20), 1 << 10);
  assert.equal(await survives(300, () => wire.onframe(large.next().value)), 130);
});

test("an upload to the gateway may take longer than the grace period", async (t) => {
  const { wire, survives } = await unacknowledged(t, new Uint8Array(500_000), 5_000_000);
  assert.equal(await survives(300, () => (wire.unsent -= 10_000)), 300);
});

test("a gateway's receipt for an app that has connected directly is no source mismatch", async (t) => {
  const { app, wire } = await setUp(t);
  const warnings = [];
  app.onwarning = ({ reason }) => warnings.push(reason);
  await new Wire("peer", "app").register(app, native("1"));
  ack(wire, RECEIPT);
  ack(wire, "other");
  await settled();
  assert.deepEqual(warnings, ["source-mismatch"]);
});

for (const isWanted of [true, false]) {
  test(`a replaced instance that returns behind a gateway is shown a new link id, if it was ${isWanted ? "reached" : "accepted"}`, async (t) => {
    const { app, wire, reach } = await setUp(t);
    const shown = () => introductions(wire).at(-1).payload.link;
    const come = (instance) => {
      request(wire, "NApp.introduce", native("1", { instance }));
      wire.answer(introductions(wire).at(-1), native("1", { instance }));
    };
    if (isWanted) await reach();
    else come("1");
    const first = shown();
    come("2");
    assert.deepEqual([shown(), app.links.get("peer").state], [first, "online"]);
    come("1");
    assert.notEqual(shown(), first);
    assert.equal(app.links.get("peer").state, "dropped");
    wire.answer(introductions(wire).at(-1), native("1"));
    assert.deepEqual([app.links.get("peer").state, app.links.get("peer").id], ["online", shown()]);
  });
}

test("an introduction is dated after the last one when the clock is set back", async (t) => {
  const { app, wire, advance } = await setUp(t);
  const now = t.mock.method(Date, "now", () => 5000);
  watch(app.reach("peer"));
  now.mock.mockImplementation(() => 1000);
  await advance(1000);
  assert.deepEqual(introductions(wire).map((message) => message.t), [5000, 5001]);
});

for (const [until, end] of [["it is acknowledged", ack], ["the link is dropped", (wire) => wire.cut()]]) {
  test(`4.9.6: a relayed unregister is repeated every second until ${until}`, async (t) => {
    const { wire, reach, advance } = await setUp(t);
    const link = await reach();
    wire.answer = () => {};
    link.disconnect();
    const [first] = ofType(wire, "unregister");
    for (const [time, count] of [[999, 1], [1, 2], [1000, 3]]) {
      await advance(time);
      assert.deepEqual(ofType(wire, "unregister"), Array(count).fill(first));
    }
    end(wire, first.id);
    await advance(1000);
    assert.equal(ofType(wire, "unregister").length, 3);
  });
}

for (const [how, leave, recipients] of [
  ["close", (app) => app.close(), ["peer", "gateway"]],
  ["disconnect", (app) => app.links.get("peer").disconnect(), ["peer"]],
]) {
  test(`4.9.5: a ${how} gives back the requests of an app that is online before this one`, async (t) => {
    const { app, wire, handled, advance } = await setUp(t);
    const { payload: { link } } = await responseTo(wire, request(wire, "NApp.introduce", native("1")));
    request(wire, "note", 1);
    wire.answer = () => {};
    leave(app);
    await advance(1000);
    const unregisters = ofType(wire, "unregister");
    assert.deepEqual([unregisters.map(({ to }) => to), unregisters[0].payload, handled], [recipients, { link, started: [] }, []]);
  });
}

test("4.9.5: an app whose introduction was not answered is sent no unregister", async (t) => {
  const { app, wire } = await setUp(t);
  watch(app.reach("peer"));
  await app.links.get("peer").disconnect();
  assert.deepEqual(ofType(wire, "unregister"), []);
});

test("4.9.6: an unregister is not repeated to a foreign app, or on a direct link", async (t) => {
  const { app, wire, reach, advance } = await setUp(t);
  const link = await reach({});
  wire.answer = () => {};
  for (const leaving of [link, app.links.get("gateway")]) leaving.disconnect();
  await advance(1000);
  assert.deepEqual(ofType(wire, "unregister").map(({ to }) => to), ["peer", "gateway"]);
});

test("9.2.3: a predecessor's response to an earlier introduction is ignored", async (t) => {
  const { app, wire, advance } = await setUp(t);
  const reaching = app.reach("peer");
  await advance(1000);
  const [earlier, later] = introductions(wire);
  wire.answer(later, native("2", { instance: "2" }));
  wire.answer(earlier, native("1"));
  assert.equal((await reaching).peer.instance, "2");
});

const [PREDECESSOR, SUCCESSOR] = [native("1"), native("2", { instance: "2" })];

for (const [order, peers] of Object.entries({ lost: [SUCCESSOR], early: [PREDECESSOR, SUCCESSOR], late: [SUCCESSOR, PREDECESSOR] })) {
  test(`9.2.4: a late response does not bind once a successor has introduced itself, if the predecessor's introduction is ${order}`, async (t) => {
    const { app, wire } = await setUp(t);
    const reaching = app.reach("peer");
    for (const peer of peers) request(wire, "NApp.introduce", peer);
    wire.answer(introductions(wire)[0], PREDECESSOR);
    assert.deepEqual([app.links.get("peer").state, introductions(wire).length], ["dropped", 2]);
    wire.answer(introductions(wire)[1], SUCCESSOR);
    assert.equal((await reaching).peer.instance, "2");
  });
}

test("9.2.4: a late introduction does not resume once a successor has introduced itself", async (t) => {
  const { wire, reach } = await setUp(t);
  const link = await reach(PREDECESSOR);
  const stateAfter = (peer) => (request(wire, "NApp.introduce", peer), link.state);
  assert.deepEqual([SUCCESSOR, PREDECESSOR, PREDECESSOR].map(stateAfter), ["offline", "offline", "offline"]);
  // The late copies contradict the first response.
  for (const state of ["offline", "online"]) {
    wire.answer(introductions(wire).at(-1), SUCCESSOR);
    assert.equal(link.state, state);
  }
  const sent = introductions(wire).length;
  assert.deepEqual([stateAfter(SUCCESSOR), link.peer.instance, introductions(wire).length], ["online", "2", sent]);
});

test("9.2.4: a successor's introduction that crosses this app's puts the known link in doubt too", async (t) => {
  const { wires, reach } = await setUp(t, {}, ["one", "two"]);
  const link = await reach(PREDECESSOR);
  link.lose("disconnected");
  assert.deepEqual(wires.map((wire) => introductions(wire).length), [1, 1]);
  const stateAfter = (peer) => (request(wires[0], "NApp.introduce", peer), link.state);
  assert.deepEqual([SUCCESSOR, PREDECESSOR].map(stateAfter), ["offline", "offline"]);
});

test("9.2.2: a retry takes the gateway through which the app has introduced itself", async (t) => {
  const { app, wires, advance } = await setUp(t, {}, ["one", "two"]);
  const counts = () => wires.map((wire) => introductions(wire).length);
  // The second introduction arrives while this app's is unanswered.
  for (const wire of [wires[0], wires[0]]) request(wire, "NApp.introduce", native("1"));
  await advance(1000);
  assert.deepEqual(counts(), [2, 0]);
  // So the slow response to the first one still counts.
  wires[0].answer(introductions(wires[0])[0], native("1"));
  assert.equal(app.links.get("peer").state, "online");
});

test("9.2.2: other messages do not keep the retries on a gateway that may carry only one direction", async (t) => {
  const { wires, advance } = await setUp(t, {}, ["one", "two"]);
  request(wires[0], "NApp.introduce", native("1"));
  request(wires[0], "note", 1);
  await advance(1000);
  assert.deepEqual(wires.map((wire) => introductions(wire).length), [1, 1]);
});

test("9.2.6: an introduction crosses this app's latest, although an earlier one is answered", async (t) => {
  const { app, wires: [one, two], advance } = await setUp(t, {}, ["one", "two"]);
  for (const wire of [one, one]) request(wire, "NApp.introduce", native("1"));
  await advance(1000);
  one.answer(introductions(one)[0], native("1"));
  request(two, "NApp.introduce", native("1"));
  assert.deepEqual([ofType(two, "response").length, introductions(two).length], [1, 1]);
  two.answer(introductions(two)[0], native("1"));
  // This would take the link back to a gateway that the app has left.
  one.answer(introductions(one)[1], native("1"));
  assert.equal(app.links.get("peer").via, "two");
});

// The replay behind each retry would restart the ACK timeout.
test("9.2.6: an online link does not retry the introduction that confirms its route", async (t) => {
  const { app, wires: [one, two], advance } = await setUp(t, {}, ["one", "two"]);
  one.name = two.name = "ann";
  const reaching = app.reach("ann");
  request(two, "NApp.introduce", native("1"));
  one.answer(introductions(one)[0], native("1"));
  const link = await reaching;
  watch(link.request("work"));
  await advance(9999);
  assert.deepEqual([link.state, introductions(one).length, introductions(two).length], ["online", 2, 0]);
  await advance(1);
  assert.equal(link.state, "offline");
});

async function currentRequests(wire, info = native("1")) {
  const { since, open, until } = (await responseTo(wire, request(wire, "NApp.introduce", info))).payload;
  return { since, open, until };
}

test("9.2.13: only the requests that may be sent again are described", async (t) => {
  let now = 1000;
  t.mock.method(Date, "now", () => now);
  const { wire, reach } = await setUp(t);
  const [link, controller] = [await reach(), new AbortController()];
  await responseTo(wire, request(wire, "note"));
  now = 2000;
  assert.deepEqual(await currentRequests(wire), { since: 2000, open: undefined, until: undefined });
  for (const signal of [controller.signal, undefined, undefined, undefined]) {
    watch(link.request("work", 0, { signal }));
    now += 1;
  }
  const ids = requestsTo(wire, "work").map(({ id }) => id);
  wire.answer({ id: ids[2] });
  await currentRequests(wire, native("2"));
  controller.abort();
  const described = await currentRequests(wire);
  // The notice of the dropped call is transmitted once the link is online again.
  wire.answer(introductions(wire).at(-1), native("1"));
  const [notice] = requestsTo(wire, "NApp.abandon");
  assert.deepEqual(described, { since: 2001, open: [ids[1], ids[3], notice.id], until: 2004 });
});

test("9.2.13: the list for a successor omits a request that will fail with the session", async (t) => {
  const { wire, reach } = await setUp(t);
  const link = await reach();
  watch(link.stream("rows")[Symbol.asyncIterator]().next());
  watch(link.request("work", {}, { idempotent: true }));
  await settled();
  const [once, repeatable] = ["NApp.stream", "work"].map((name) => requestsTo(wire, name)[0].id);
  assert.deepEqual((await currentRequests(wire)).open, [once, repeatable]);
  assert.deepEqual((await currentRequests(wire, native("2"))).open, [repeatable]);
});

for (const [maxMessageBytes, count] of [[1 << 20, 256], [2000, 25], [800, 0]]) {
  test(`9.2.13: a response of up to ${maxMessageBytes} bytes lists ${count} requests`, async (t) => {
    let now = 0;
    t.mock.method(Date, "now", () => now);
    const { wire, reach } = await setUp(t);
    const link = await reach();
    for (now of range(300)) watch(link.request("work", {}, { idempotent: true }));
    const ids = requestsTo(wire, "work").slice(0, count).map(({ id }) => id);
    const { open, until } = await currentRequests(wire, native("2", { maxMessageBytes }));
    assert.deepEqual([open, until], count > 0 ? [ids, count] : [undefined, undefined]);
  });
}

const tagged = (tag) => `00000000-0000-8000-8000-0000${tag}`;

for (const [responder, sender, counts] of [["12345678", "12345678", true], ["12345678", "87654321", false], ["00000000", "87654321", true]]) {
  const title = `tagged ${sender} ${counts ? "counts" : "is ignored"} if instance 12345678 has answered with the tag ${responder}`;
  const sendWork = async (t) => {
    const { app, wire, advance } = await setUp(t);
    const reaching = app.reach("peer");
    const payload = native("1", { instance: "12345678".repeat(4) });
    wire.say("response", { id: tagged(responder).replace("0", "1"), meta: { parentId: introductions(wire)[0].id, isOk: true }, payload });
    const link = await reaching;
    await advance(1);
    for (const heartbeat of requestsTo(wire, "NApp.heartbeat")) wire.answer(heartbeat);
    const call = watch(link.request("work"));
    await settled();
    return { wire, link, call, advance, parentId: requestsTo(wire, "work")[0].id };
  };

  test(`9.2.14: an ACK ${title}`, async (t) => {
    const { wire, link, advance, parentId } = await sendWork(t);
    wire.say("ack", { id: tagged(sender), meta: { parentId } });
    await advance(10_001);
    assert.equal(link.state, counts ? "online" : "offline");
  });

  test(`9.2.14: a refusal ${title}`, async (t) => {
    const { wire, call, parentId } = await sendWork(t);
    wire.say("response", { id: tagged(sender), meta: { parentId, isOk: false, whyNotOk: "processor-rejected" } });
    await settled();
    assert.equal(call.state, counts ? "processor-rejected" : "pending");
  });
}

test("9.2.14: ACKs and responses end with the start of the instance", async (t) => {
  const { wire, reach } = await setUp(t);
  await reach();
  const { id, payload } = await responseTo(wire, request(wire, "NApp.introduce", native("1")));
  const ends = [id, ofType(wire, "ack").at(-1).id].map((it) => it.slice(-8));
  assert.deepEqual(ends, Array(2).fill(payload.instance.slice(0, 8)));
});

const LISTED = native("1", { since: 1, open: ["1"], until: 3 });
for (const [rule, responses, expected] of [
  ["an unlisted request before `until` is ignored", [LISTED], [1, 3]],
  ["a list that is too long is disregarded", [{ ...LISTED, open: Array(257).fill("1") }], [1, 2, 3]],
  ["an unreadable list is disregarded", [{ ...LISTED, open: [1] }], [1, 2, 3]],
  ["an older list is disregarded", [LISTED, native("1", { since: 0, open: ["0"], until: 2 })], [1, 3]],
  ["a newer list counts", [LISTED, { ...LISTED, until: 4 }], [1]],
  ["a list ends with its session", [LISTED, native("2")], [0, 1, 2, 3]],
]) {
  test(`9.2.13: ${rule}`, async (t) => {
    const { app, wire, reach, handled } = await setUp(t);
    for (const response of responses) {
      app.links.get("peer")?.lose("disconnected");
      await reach(response);
    }
    for (const n of range(4)) wire.say("request", { id: `${n}`, t: n, meta: { kind: "ability", target: "note" }, payload: n });
    await settled();
    assert.deepEqual(handled, expected);
  });
}

test("9.2.13: the introduction after a timeout omits cancelled requests, and stays small", async (t) => {
  let now = 0;
  t.mock.method(Date, "now", () => now);
  const { wire, reach, advance } = await setUp(t);
  const [link, controller] = [await reach(), new AbortController()];
  assert.equal(introductions(wire)[0].payload.since, undefined);
  for (now of range(40)) watch(link.request("work", 0, { signal: [0, 2].includes(now) ? controller.signal : undefined }));
  const ids = requestsTo(wire, "work").map(({ id }) => id);
  controller.abort();
  await advance(10_001);
  const { since, open, until } = introductions(wire).at(-1).payload;
  assert.deepEqual({ since, open, until }, { since: 1, open: [ids[1], ...ids.slice(3, 30)], until: 30 });
});

for (const [session, expected] of [["1", [1, 3]], ["2", [0, 1, 2, 3]]]) {
  test(`9.2.13: after an introduction of session ${session}, session 1 starts the requests ${expected}`, async (t) => {
    const { wire, reach, handled } = await setUp(t);
    await reach();
    await currentRequests(wire, { ...LISTED, ...native(session) });
    if (session === "2") await reach();
    for (const n of range(4)) wire.say("request", { id: `${n}`, t: n, meta: { kind: "ability", target: "note" }, payload: n });
    await settled();
    assert.deepEqual(handled, expected);
  });
}

for (const [what, end] of [
  ["link", (link) => link.drop("peer-gone")],
  ["session", (link, reach) => (link.lose("disconnected"), reach(native("2")))],
]) {
  test(`9.2.13: a list is charged to its peer until the ${what} ends`, async (t) => {
    const { reach } = await setUp(t);
    const link = await reach({ ...LISTED, open: range(256).map(String) });
    const { account } = link;
    const charged = () => {
      account.set("declaration", 0);
      return account.bytes;
    };
    assert.equal(charged(), 256 * 510);
    await end(link, reach);
    assert.equal(charged(), 0);
  });
}

test("an admit that throws logs four lines a minute for all apps behind gateways", async (t) => {
  const { wire, advance } = await setUp(t, { admit: (_, auth) => auth.token });
  const log = t.mock.method(console, "error", () => {});
  for (const n of range(20)) request(Object.assign(wire, { name: `page/${n}` }), "NApp.introduce", native("1"));
  await advance(1000);
  assert.equal(log.mock.callCount(), 4);
});
