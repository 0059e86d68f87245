// When a heartbeat is due, and how long a probe waits on a long path (specification, section 4.7). The test plays the peer.

import assert from "node:assert/strict";
import { test } from "node:test";

import { KEEPALIVE } from "../src/wire/ids.js";
import { NApp } from "../nacp.js";
import { Wire, WireApp, native } from "./apps.js";
import { crash } from "./network.js";
import { introductions, setUp } from "./relayed.js";
import { RECEIPT, ack, ofType, request, requestsTo, responseTo, scenario, virtualTime, watch } from "./scenario.js";

const NATIVE = native("1");
/** An interval of which a sixty-fourth is whole milliseconds, and the periods of the leader and of the other side. */
const [INTERVAL, EARLY, FOLLOWING] = [64_000, 60_000, 63_000];

const beats = (wire) => requestsTo(wire, "NApp.heartbeat").filter(({ to }) => to === wire.name);

/** Asserts that the next heartbeat is sent after exactly `time` milliseconds, and returns it. */
async function expectBeat({ wire, advance }, time) {
  const before = beats(wire).length;
  await advance(time - 1);
  assert.equal(beats(wire).length, before, "the heartbeat is early");
  await advance(1);
  assert.equal(beats(wire).length, before + 1, "the heartbeat is late");
  return beats(wire).at(-1);
}

/** Asserts that a link goes offline after exactly `time` milliseconds. */
async function expectOffline({ link, advance }, time) {
  await advance(time - 1);
  assert.equal(link.state, "online");
  await advance(1);
  assert.equal(link.state, "offline");
}

/** An app that has dialled, and has just sent its first heartbeat. The register has taken `roundTrip`. */
async function dialler(t, { info = NATIVE, roundTrip = 0, ...options } = {}) {
  const advance = virtualTime(t);
  const app = new WireApp("app", { heartbeatInterval: INTERVAL, ...options });
  t.after(() => crash(app));
  const connecting = app.connect("peer@peer");
  const wire = await app.dials();
  await advance(roundTrip);
  await wire.admit(info);
  const link = await connecting;
  await advance(0);
  for (const subscribe of wire.heard.filter(({ type }) => type === "subscribe")) wire.answer(subscribe);
  return { app, wire, link, advance };
}

async function acceptor(t, options) {
  const advance = virtualTime(t);
  const { app, connect } = scenario(t, { heartbeatInterval: INTERVAL, ...options });
  return { app, wire: await connect(NATIVE), link: app.links.get("peer"), advance };
}

/** Makes a request, and returns its message. */
function ask({ wire, link }) {
  watch(link.request("work"));
  return requestsTo(wire, "work").at(-1);
}

const PROOFS = {
  "the ACK of a request": (world) => ack(world.wire, ask(world).id),
  "a response in place of an ACK": (world) => world.wire.answer(ask(world)),
  "the ACK of the response to a heartbeat": async ({ wire }) => ack(wire, (await responseTo(wire, request(wire, "NApp.heartbeat"))).id),
};

for (const [proof, give] of Object.entries(PROOFS)) {
  test(`4.7.8: the acceptor's heartbeat is due a sixty-fourth early after ${proof}`, async (t) => {
    const world = await acceptor(t);
    world.wire.answer(await expectBeat(world, INTERVAL / 2));
    await world.advance(20_000);
    await give(world);
    await world.advance(FOLLOWING - 20_000);
    await expectBeat(world, 20_000);
  });

  test(`4.7.8: the dialler's heartbeat is due a sixteenth early after ${proof}`, async (t) => {
    const world = await dialler(t);
    world.wire.answer(beats(world.wire)[0]);
    await world.advance(20_000);
    await give(world);
    await world.advance(EARLY - 20_000);
    await expectBeat(world, 20_000);
  });

  test(`4.7.8: ${proof} does not delay the heartbeat to a foreign app`, async (t) => {
    const world = await dialler(t, { info: {} });
    world.wire.answer(beats(world.wire)[0]);
    await world.advance(20_000);
    await give(world);
    await expectBeat(world, INTERVAL - 20_000);
  });
}

for (const [roundTrip, lag] of [[500, 1500], [5000, 10_000]]) {
  test(`4.7.8: at a round trip of ${roundTrip} ms, the dialler's heartbeat after a proof is earlier by another ${lag} ms`, async (t) => {
    const world = await dialler(t, { roundTrip });
    await world.advance(roundTrip);
    world.wire.answer(beats(world.wire)[0]);
    await world.advance(20_000);
    ack(world.wire, ask(world).id);
    await world.advance(EARLY - 20_000 - roundTrip);
    await expectBeat(world, 20_000 + roundTrip - lag);
  });
}

test("4.7.8: receipts, keepalive ACKs, the peer's own messages and a response after its ACK prove no round trip", async (t) => {
  const world = await dialler(t);
  const { wire, advance } = world;
  const asked = ask(world);
  ack(wire, asked.id);
  wire.answer(beats(wire)[0]);
  await advance(20_000);
  for (const id of [RECEIPT, KEEPALIVE, "ffffffff-ffff-8ffc-8000-000000000002", asked.id]) ack(wire, id);
  request(wire, "NApp.heartbeat");
  wire.answer(asked);
  await expectBeat(world, EARLY - 20_000);
});

test("4.7.8: the dialler counts from the sending of its heartbeat, which alone is reported as the round trip", async (t) => {
  const world = await dialler(t, { roundTrip: 500 });
  assert.equal(world.link.roundTrip, undefined);
  await world.advance(3000);
  ack(world.wire, beats(world.wire)[0].id);
  world.wire.answer(beats(world.wire)[0]);
  await expectBeat(world, EARLY - 3000);
  assert.equal(world.link.roundTrip, 3000);
});

test("4.7.8: the acceptor sends its first heartbeat in spite of a proof, and counts from its sending", async (t) => {
  const world = await acceptor(t);
  await world.advance(20_000);
  world.wire.answer(ask(world));
  const first = await expectBeat(world, INTERVAL / 2 - 20_000);
  await world.advance(3000);
  world.wire.answer(first);
  await expectBeat(world, FOLLOWING - 3000);
});

test("4.7.3: the dialler's unanswered heartbeat is judged after a full interval, whatever is proved meanwhile", async (t) => {
  const world = await dialler(t);
  ack(world.wire, beats(world.wire)[0].id);
  await world.advance(20_000);
  world.wire.answer(ask(world));
  await world.advance(EARLY - 20_000);
  await expectOffline(world, INTERVAL - EARLY);
});

for (const [peer, period] of [["peer", EARLY], ["ant", FOLLOWING]]) {
  test(`4.7.8: behind a gateway the smaller id leads, and only the route proves anything (\`app\` and \`${peer}\`)`, async (t) => {
    const world = await setUp(t, { heartbeatInterval: INTERVAL, ackTimeout: Infinity }, ["one", "two"]);
    const { app, wire, wires, advance } = world;
    const answerGateways = () => ["one", "two"].forEach((name, n) => {
      wires[n].name = name;
      wires[n].answer(beats(wires[n]).at(-1));
      wires[n].name = peer;
    });
    answerGateways();
    const reaching = app.reach(peer);
    wire.answer(introductions(wire)[0], NATIVE);
    const link = await reaching;
    wire.answer(await expectBeat(world, INTERVAL));
    answerGateways();
    await advance(20_000);
    ack(wires[1], ask({ wire, link }).id);
    await expectBeat(world, period - 20_000);
  });
}

test("4.7.8: a proof starts no timer", async (t) => {
  const { wire, link } = await dialler(t);
  wire.answer(beats(wire)[0]);
  const started = t.mock.method(globalThis, "setTimeout");
  for (let n = 0; n < 10; n++) wire.answer(ask({ wire, link }));
  assert.equal(started.mock.callCount(), 0);
});

for (const [register, heartbeat, limit] of [[1000, 500, 2000], [3000, 2500, 7500], [1000, 6000, 3000], [6000, 6000, 10_000]]) {
  test(`4.7.7: after a change of network, round trips of ${register} and ${heartbeat} ms give the probe ${limit} ms`, async (t) => {
    const world = await dialler(t, { roundTrip: register });
    await world.advance(heartbeat);
    world.wire.answer(beats(world.wire)[0]);
    world.app.networkChanged();
    await expectOffline(world, limit);
  });
}

test("4.7.7: until a heartbeat is answered, the round trip is that of the register", async (t) => {
  const world = await dialler(t, { roundTrip: 2500 });
  world.app.networkChanged();
  await expectOffline(world, 7500);
});

test("4.6.3: a heartbeat that has waited in a queue does not lengthen the response time", async (t) => {
  const world = await dialler(t, { roundTrip: 3000 });
  for (const roundTrip of [1000, 2500]) {
    world.link.probe();
    await world.advance(roundTrip);
    world.wire.answer(beats(world.wire).at(-1));
  }
  assert.equal(world.link.roundTrip, 2500);
  world.app.networkChanged();
  await expectOffline(world, 3000);
});

test("4.6.3: a new connection does not inherit the round trip of the last", async (t) => {
  const world = await dialler(t, { roundTrip: 100 });
  world.wire.cut();
  await world.advance(100);
  const wire = await world.app.dials();
  await world.advance(2500);
  await wire.admit(NATIVE);
  await world.advance(0);
  world.app.networkChanged();
  await expectOffline(world, 7500);
});

test("9.2.9: the probe of a gateway after a link's timeout follows the gateway's round trip", async (t) => {
  const { app, wire, link: gateway, advance } = await dialler(t, { info: native("1", { isGateway: true }), roundTrip: 2500 });
  await advance(2500);
  wire.answer(beats(wire)[0]);
  const reaching = app.reach((wire.name = "far"));
  wire.answer(introductions(wire)[0], NATIVE);
  const link = await reaching;
  ask({ wire, link });
  await expectOffline({ link, advance }, 10_000);
  await expectOffline({ link: gateway, advance }, 7500);
});

for (const [takeoverProbe, roundTrip, limit] of [[undefined, 500, 2000], [8000, 2500, 8000], [2000, 2500, 7500], [2000, 6000, 10_000]]) {
  test(`4.2.6: with a \`takeoverProbe\` of ${takeoverProbe} and a round trip of ${roundTrip} ms, a takeover waits ${limit} ms`, async (t) => {
    const { app, wire, advance } = await dialler(t, { takeoverProbe, roundTrip });
    ack(wire, beats(wire)[0].id);
    watch(new Wire("peer", "app").register(app, NATIVE));
    await advance(limit - 1);
    assert.equal(wire.closed, undefined);
    await advance(1);
    assert.equal(wire.closed, "takeover");
  });
}

test("4.2.6: an acceptor times the ACK of its response, so a live connection with a round trip of 2.5 s keeps its link", async (t) => {
  const { app, wire, advance } = await acceptor(t);
  await advance(2500);
  ack(wire, ofType(wire, "response")[0].id);
  const refusal = new Wire("peer", "app").register(app, NATIVE);
  await advance(2500);
  assert.equal(wire.closed, undefined);
  wire.answer(beats(wire)[0]);
  assert.equal(await refusal, "appId-in-use");
});

test("4.6.3: an acceptor takes no other ACK for that of its response", async (t) => {
  const world = await acceptor(t);
  const { app, wire, advance } = world;
  await advance(1000);
  for (const id of [RECEIPT, KEEPALIVE, ask(world).id]) ack(wire, id);
  await advance(1500);
  ack(wire, ofType(wire, "response")[0].id);
  watch(new Wire("peer", "app").register(app, NATIVE));
  await advance(7499);
  assert.equal(wire.closed, undefined);
  await advance(1);
  assert.equal(wire.closed, "takeover");
});

test("4.2.6: a `takeoverProbe` of zero refuses at once", async (t) => {
  const { app } = await dialler(t, { takeoverProbe: 0, roundTrip: 2500 });
  assert.equal(await new Wire("peer", "app").register(app, NATIVE), "appId-in-use");
});

test("a heartbeat interval that was raised beyond the grace period is refused", () => {
  const harmless = [{ grace: 1000 }, { heartbeatInterval: 120_000 }, { heartbeatInterval: Infinity }, { heartbeatInterval: 600_000, grace: 900_000 }];
  for (const options of harmless) new NApp("app", options);
  assert.throws(() => new NApp("app", { heartbeatInterval: 120_001 }), { name: "RangeError", message: /raise `grace` on both sides/ });
});
