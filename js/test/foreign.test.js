// What NASDK does, replayed by a peer that writes the same bytes in the same order. `nasdk.test.js` checks the same against NASDK itself.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { decode, encode } from "cbor-x";

import * as cbor from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";
import { Wire, WireApp, made, native, never } from "./apps.js";
import { crash } from "./network.js";
import { introductions, setUp } from "./relayed.js";
import { ack, ofType, range, request, requestsTo, responseTo, scenario, settled, virtualTime, watch } from "./scenario.js";

const vectors = (name) => readFileSync(new URL(`../../nacp-proto/tests/vectors/${name}`, import.meta.url), "utf8");
const nested = (depth) => range(depth).reduce((inner) => [inner], 0);
const acked = (wire) => ofType(wire, "ack").map(({ meta }) => meta.parentId);

/** Sends a message with NASDK's codec, which has no depth limit, and in its order of keys. */
function say(wire, type, meta, payload) {
  const id = crypto.randomUUID();
  const message = { v: { major: 2, minor: 1 }, type, id, from: wire.name, to: wire.to, t: Date.now(), payload, meta };
  for (const frame of frames(encode(message), 100_000)) wire.onframe?.(frame);
  return id;
}

function respond(wire, { id }, payload = {}) {
  ack(wire, id);
  return say(wire, "response", { parentId: id, isOk: true, kind: "ability" }, payload);
}

/** An app that has dialled a NASDK app, which has confirmed the sentinel and the first heartbeat. */
async function dialled(t, options, announced = {}) {
  const advance = virtualTime(t);
  const app = new WireApp("app", options);
  t.after(() => crash(app));
  const connecting = app.connect("peer@peer");
  const wire = await app.dials();
  await wire.admit(announced);
  const [link, states] = [await connecting, []];
  await advance(1);
  respond(wire, await wire.hearsType("subscribe"));
  respond(wire, requestsTo(wire, "NApp.heartbeat")[0]);
  await settled();
  link.onstate = (state) => states.push(state);
  return { app, wire, link, states, advance };
}

/** The same, 10 s after a call whose handler blocks. `redial` has the app's next register. */
async function stalled(t, options, announced) {
  const peer = await dialled(t, options, announced);
  const calling = peer.link.request("work", 1);
  calling.catch(() => {});
  await peer.advance(10_000);
  await peer.advance(1000);
  await peer.advance(100);
  return { ...peer, calling, work: requestsTo(peer.wire, "work")[0], redial: await peer.app.dials() };
}

const refuse = async (wire) => wire.answer(await wire.hearsType("register"), {}, { isOk: false, whyNotOk: "appId-in-use" });

test("4.3: the response of a handler that blocks beyond the ACK timeout arrives on the kept connection, without a replay", async (t) => {
  const { wire, link, states, calling, work, redial } = await stalled(t);
  watch(link.request("work", 2));
  assert.deepEqual([states, wire.closed, requestsTo(wire, "work").length], [["offline"], undefined, 1]);
  respond(wire, work, "done");
  await refuse(redial);
  assert.equal(await calling, "done");
  await settled();
  assert.deepEqual([states, link.resumed, wire.closed], [["offline", "online"], true, undefined]);
  assert.deepEqual(requestsTo(wire, "work").map(({ payload }) => payload), [1, 2]);
});

for (const wakes of [false, true]) {
  test(`4.3: a register that the app accepts replaces the kept connection, ${wakes ? "also after" : "before"} it is heard again`, async (t) => {
    const { wire, link, calling, work, redial } = await stalled(t);
    if (wakes) ack(wire, work.id);
    await redial.admit({});
    respond(redial, await redial.hearsType("unsubscribe"));
    assert.deepEqual([wire.closed, link.state, requestsTo(redial, "work").length], ["replaced", "online", wakes ? 0 : 1]);
    respond(redial, work, "done");
    assert.equal(await calling, "done");
  });
}

test("4.3: a kept connection is closed if it stays silent while the app refuses two registers", async (t) => {
  const { app, wire, link, redial, advance } = await stalled(t);
  await refuse(redial);
  await advance(4000);
  await refuse(await app.dials());
  await advance(1999);
  assert.equal(wire.closed, undefined);
  await advance(1);
  assert.deepEqual([wire.closed, link.state], ["ack-timeout", "offline"]);
});

test("4.3: the third timeout without an ACK closes the connection of an app that talks", async (t) => {
  const { wire, states, advance } = await stalled(t);
  for (const closed of [undefined, "ack-timeout"]) {
    say(wire, "notify", { parentId: "other" }, {});
    await advance(10_000);
    await advance(1000);
    assert.equal(wire.closed, closed);
  }
  assert.deepEqual(states, ["offline", "online", "offline", "online", "offline"]);
});

for (const [what, end, closed, state] of [
  ["its end", ({ wire }) => wire.cut(), "transport-closed", "offline"],
  ["a reauthentication", ({ app }) => app.reauthenticate(), "reauthenticating", "offline"],
  ["`disconnect`", ({ link }) => link.disconnect(), "no-route", "dropped"],
]) {
  test(`4.3: ${what} ends a kept connection`, async (t) => {
    const peer = await stalled(t);
    await end(peer);
    assert.deepEqual([peer.wire.closed, peer.link.state], [closed, state]);
  });
}

test("4.3: the grace period continues after a kept connection has ended", async (t) => {
  const { wire, calling, advance } = await stalled(t);
  wire.cut();
  await advance(120_000);
  await advance(1000);
  await assert.rejects(calling, { reason: "peer-gone" });
});

test("4.3: what a busy gateway forwards before its own ACK is not lost", async (t) => {
  const { app, wire, advance } = await dialled(t, {}, { isGateway: true });
  const reaching = app.reach("behind");
  wire.name = "behind";
  respond(wire, introductions(wire).at(-1));
  const calling = (await reaching).request("work");
  const work = requestsTo(wire, "work")[0];
  for (const time of [10_000, 1000, 10_000, 1000]) await advance(time);
  assert.equal(app.links.get("peer").state, "offline");
  respond(wire, work, "done");
  respond(wire, introductions(wire).at(-1));
  assert.equal(await calling, "done");
});

test("4.7: a frozen foreign app is offline one heartbeat after the one that it has missed", async (t) => {
  const { link, advance } = await dialled(t, { heartbeatInterval: 600 });
  await advance(600);
  await advance(599);
  assert.equal(link.state, "online");
  await advance(1);
  assert.equal(link.state, "offline");
});

test("4.2.6: a foreign app that dials while a heartbeat is on its way is probed again", async (t) => {
  const { app, wire, link, advance } = await dialled(t);
  link.probe();
  const second = new Wire("peer", "app");
  const registering = second.register(app, {});
  await settled();
  respond(wire, requestsTo(wire, "NApp.heartbeat").at(-1));
  await advance(0);
  await advance(2000);
  assert.deepEqual([await registering, link.channel === second], [undefined, true]);
});

for (const [what, limits, payload, reason, fault] of [
  ["too deep", {}, nested(200), "malformed", /nested too deeply/],
  ["too many items", { memoryMax: 4 << 20 }, range(100_000), "too-large", /memoryMax/],
  ["too large", { maxMessageBytes: 50_000 }, new Uint8Array(300_000), "too-large", /too large: it has 300\d{3} bytes, and the limit is 50000/],
  ["too deep, and imitates `meta`", {}, [nested(200), { meta: { parentId: "other", isOk: true } }], "malformed", /nested too deeply/],
]) {
  test(`3.2: a message that is ${what} is acknowledged, and fails only its call`, async (t) => {
    const { app, wire, link, states } = await dialled(t, { limits, jobs: { job: never } });
    const warnings = [];
    app.onwarning = (warning) => warnings.push(warning.reason);
    const [failing, other] = [link.request("work"), link.request("work")];
    const [first, second] = requestsTo(wire, "work");
    const ids = [respond(wire, first, payload), say(wire, "request", { kind: "event", target: "job" }, payload)];
    say(wire, "notify", { parentId: second.id }, payload);
    ids.push(respond(wire, second, "done"));
    await assert.rejects(failing, { reason: "processor-rejected", kind: "answer-lost", mayHaveRun: true, message: fault });
    const refusal = await responseTo(wire, ids[1]);
    assert.deepEqual(refusal.meta, { parentId: ids[1], isOk: false, whyNotOk: reason, kind: "event" });
    assert.match(refusal.payload.error, fault);
    assert.deepEqual([await other, acked(wire).slice(-3), warnings], ["done", ids, Array(3).fill(reason)]);
    assert.deepEqual([states, wire.closed], [[], undefined]);
  });
}

for (const [name, limits, message] of [["deep", {}, /nested too deeply/], ["large", { maxMessageBytes: 600 }, /too large/]]) {
  test(`3.2: the response \`${name}\` that was recorded from NASDK fails its call`, async (t) => {
    const { wire, link, states } = await dialled(t, { limits });
    const [, hex] = new RegExp(`^${name} (\\w+)`, "m").exec(vectors("foreign-responses.txt"));
    const { payload, meta } = decode(Buffer.from(hex, "hex"));
    const calling = link.request(name);
    // The recording names other apps, and another request.
    say(wire, "response", { ...meta, parentId: wire.heard.at(-1).id }, payload);
    await assert.rejects(calling, { kind: "answer-lost", message });
    assert.deepEqual(states, []);
  });
}

test("3.2: a response whose meta is invalid fails its call", async (t) => {
  const { wire, link } = await dialled(t);
  const calling = link.request("work");
  say(wire, "response", { parentId: wire.heard.at(-1).id, isOk: false, whyNotOk: new Error("boom") }, {});
  await assert.rejects(calling, { kind: "answer-lost" });
});

test("3.2: behind a gateway too, a response that is too deep fails its call", async (t) => {
  const { wire, reach } = await setUp(t);
  const calling = (await reach({})).request("work");
  const id = respond(wire, requestsTo(wire, "work")[0], nested(200));
  await assert.rejects(calling, { kind: "answer-lost" });
  assert.equal(acked(wire).at(-1), id);
});

test("3.1: a map whose keys are objects has the tag that NASDK needs to decode it", () => {
  const map = new Map([[[1, 2], "list"], [{ a: 1 }, "object"]]);
  assert.deepEqual([decode(cbor.encode(map)), cbor.decode(cbor.encode(map))], [map, map]);
});

test("3.1: `undefined` in a register reads as absent", async () => {
  const app = made(WireApp, "app");
  const connecting = app.connect("peer@peer");
  const wire = await app.dials();
  const decl = { events: undefined, abilities: [{ name: "echo", description: undefined }] };
  respond(wire, await wire.hearsType("register"), { isGateway: undefined, decl, link: undefined });
  const link = await connecting;
  assert.deepEqual([link.decl, link.isGateway, link.isNative], [{ abilities: [{ name: "echo", description: "" }], events: [] }, false, false]);
});

test("5.5: only requests that are not idempotent count against the cap, and order is kept", async (t) => {
  const { wire, link } = await dialled(t, { strictReplay: true });
  const sent = () => requestsTo(wire, "work").map(({ payload }) => payload);
  for (const n of range(600)) watch(link.request("work", n, { idempotent: n < 100 || n > 132 }));
  assert.deepEqual(sent(), range(132));
  ack(wire, requestsTo(wire, "work")[0].id);
  assert.deepEqual(sent(), range(132));
  ack(wire, requestsTo(wire, "work")[100].id);
  assert.deepEqual(sent(), range(512 + 2));
});

test("6.1.8: a foreign app, whose ACKs wait behind its requests, may leave four times as many responses unacknowledged", async (t) => {
  const { connect } = scenario(t, { limits: { maxRequests: 10 }, abilities: { echo: (value) => value } });
  const wire = await connect({});
  const ids = [];
  while (ids.length < 41) {
    ids.push(request(wire, "echo"));
    await settled();
  }
  assert.deepEqual(ofType(wire, "response").slice(1).map(({ meta }) => [meta.parentId, meta.isOk]), ids.map((id, n) => [id, n < 40]));
});

test("9.6: a signal to a foreign app waits for the ACK of its request, and holds nothing else back", async (t) => {
  const { wire, link } = await dialled(t);
  const job = link.run("job");
  watch(job.response());
  watch(job.signal("first"));
  watch(link.request("work"));
  await settled();
  assert.deepEqual([ofType(wire, "signal").length, requestsTo(wire, "work").length], [0, 1]);
  ack(wire, job.id);
  assert.deepEqual(ofType(wire, "signal").map(({ payload }) => payload), ["first"]);
});

test("8: exactly the listed patterns are refused, and only at a foreign app", async (t) => {
  const list = vectors("feedback-patterns.txt");
  const examples = Array.from(list.matchAll(/^(refused|accepted) (.+?)\r?$/gm), ([, verdict, pattern]) => ({ verdict, pattern }));
  assert.deepEqual(new Set(examples.map(({ verdict }) => verdict)), new Set(["refused", "accepted"]));
  const { app, connect } = scenario(t);
  const wires = { foreign: await connect({}, "foreign"), native: await connect(native("1"), "native") };
  for (const { verdict, pattern } of examples) {
    const states = Object.keys(wires).map((name) => watch(app.links.get(name).subscribe(pattern)));
    await settled();
    const isSent = Object.values(wires).map((wire) => wire.heard.at(-1).payload?.targetSubName === pattern);
    const expected = verdict === "refused" ? ["not-exposed", false] : ["pending", true];
    assert.deepEqual([pattern, states[0].state, ...isSent], [pattern, ...expected, true]);
  }
});

test("8: a subscribe that waits for a native app is refused if a foreign one replaces it", async (t) => {
  const { app, connect } = scenario(t);
  (await connect()).cut();
  const subscribing = watch(app.links.get("peer").subscribe("*:*:*"));
  const wire = await connect({});
  await settled();
  assert.deepEqual([subscribing.state, wire.heard.some(({ payload }) => payload?.targetSubName === "*:*:*")], ["not-exposed", false]);
});
