// Sessions, the backlog and its warnings, and foreign peers.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { CutApp, made, native, never, until } from "./apps.js";
import { FieldApp } from "./field.js";
import { ack, ofType, range, request, requestsTo, scenario, settled, virtualTime } from "./scenario.js";

const restarted = native("2", { instance: "2" });
const numbers = (wire) => ofType(wire, "notify").map(({ meta }) => meta.seq);
const dropped = (limit) => ({ name: "nacp:internal:backlog:warning", reason: "notify-dropped", app: "peer", limit });

test("a new instance may reuse message ids, and receives no response meant for the old one", async (t) => {
  const { connect } = scenario(t, { abilities: { echo: (value) => value } });
  const first = await connect();
  request(first, "echo", "old", { id: "1" });
  await settled();
  first.cut();
  const second = await connect(restarted);
  request(second, "echo", "new", { id: "1" });
  await settled();
  assert.deepEqual(ofType(second, "response").slice(1).map(({ payload }) => payload), ["new"]);
});

test("only a link that continues its session is resumed", async (t) => {
  const { app, connect } = scenario(t);
  const seen = [];
  app.onlink = (link) => link.state === "online" && seen.push(link.resumed);
  (await connect()).cut();
  (await connect()).cut();
  (await connect(restarted)).say("unregister");
  await connect(restarted);
  assert.deepEqual(seen, [false, true, false, false]);
});

test("handlers start in send order, and their responses count as waiting while the caller is offline", async (t) => {
  const started = [];
  const { app, connect } = scenario(t, { abilities: { set: async (n) => started.push(n) } });
  const wire = await connect();
  for (const n of range(10)) request(wire, "set", n);
  wire.cut();
  await settled();
  assert.deepEqual([started, app.links.get("peer").waiting], [range(10), 10]);
});

test("a large call after a disconnect evicts none of 1025 small ones", async (t) => {
  const { app, connect } = scenario(t);
  const first = await connect();
  const call = (argument) => app.links.get("peer").request("note", argument).catch(() => {});
  range(1025).forEach(call);
  first.cut();
  call(new Uint8Array(200_000));
  const second = await connect();
  for (const { id } of requestsTo(second, "note")) ack(second, id);
  assert.equal(requestsTo(second, "note").length, 1026);
});

for (const [rule, limits, expected] of [
  ["progress is queued offline and replayed", {}, range(10)],
  ["progress is dropped only at capacity, and the newest update still arrives", { queueMaxCount: 4 }, [0, 1, 2, 3, 9]],
]) {
  test(rule, async (t) => {
    let context;
    const { connect, warnings } = scenario(t, { limits, jobs: { film: (_, given) => ((context = given), never()) } });
    const wire = await connect();
    request(wire, "film", {}, { kind: "event" });
    wire.cut();
    for (const n of range(10)) context.progress(n);
    assert.deepEqual(numbers(await connect()), expected);
    assert.deepEqual(warnings, Array(10 - expected.length).fill(dropped("queueMaxCount")));
  });
}

for (const [limit, value, expected] of [
  ["queueMaxCount", 2, [0, 1]],
  ["queueMaxBytes", 350_000, [0, 1, 2, 5]],
  ["memoryMax", 650_000, [0, 1, 2, 5]],
]) {
  test(`${limit} applies independently, and each dropped event names it`, async (t) => {
    const { app, connect, warnings } = scenario(t, { limits: { [limit]: value } });
    const wire = await connect();
    wire.say("subscribe", { payload: { targetSubName: "e" } });
    ack(wire, wire.heard.at(-1).id);
    wire.cut();
    for (const size of [1e5, 1e5, 1e5, 1e5, 1e5, 1]) app.emit("e", new Uint8Array(size));
    assert.deepEqual(numbers(await connect()), expected);
    assert.deepEqual(warnings, Array(6 - expected.length).fill(dropped(limit)));
  });
}

async function subscribed(app, wire) {
  const subscribing = app.links.get("peer").subscribe("e");
  wire.answer(wire.heard.at(-1));
  return subscribing;
}

test("each event that a slow reader loses is counted and reported", async (t) => {
  const { app, connect, warnings } = scenario(t);
  const wire = await connect();
  const events = await subscribed(app, wire);
  for (const seq of range(1027)) wire.say("notify", { meta: { parentId: events.id, hitSubName: "e", seq }, payload: seq });
  assert.deepEqual([(await events.next()).value.payload, events.missed], [3, 3]);
  assert.deepEqual(warnings.map(({ reason }) => reason), Array(3).fill("stream-overflow"));
});

test("the missed count is unknown for a foreign app, and once an app is gone", async (t) => {
  for (const [info, before] of [[{}, undefined], [native("1"), 0]]) {
    const { app, connect } = scenario(t);
    const wire = await connect(info);
    const [events, job] = [await subscribed(app, wire), app.links.get("peer").run("film")];
    ack(wire, job.id);
    assert.deepEqual([events.missed, job.missed], [before, before]);
    wire.say("unregister");
    assert.deepEqual([events.missed, job.missed], [undefined, undefined]);
  }
});

test("a heartbeat without an ACK takes the link offline with a warning", async (t) => {
  const advance = virtualTime(t);
  const { connect, warnings } = scenario(t);
  const [silent, healthy] = [await connect(), await connect(native("1"), "healthy")];
  await advance(30_000);
  ack(healthy, requestsTo(healthy, "NApp.heartbeat")[0].id);
  await advance(9999);
  assert.equal(silent.closed, undefined);
  await advance(1);
  assert.deepEqual([silent.closed, healthy.closed], ["ack-timeout", undefined]);
  assert.deepEqual(warnings, [{ name: "nacp:internal:ack:warning", reason: "timeout", app: "peer" }]);
});

test("a request from a restarted foreign app survives the sentinel check", async (t) => {
  const signals = [];
  const { app, connect } = scenario(t, { abilities: { wait: (_, { signal }) => (signals.push(signal), never()) } });
  const first = await connect({});
  first.answer(await first.hearsType("subscribe"));
  request(first, "wait");
  await settled();
  first.cut();
  const second = await connect({});
  request(second, "wait");
  second.answer(await second.hearsType("unsubscribe"), {}, { isOk: false, whyNotOk: "unknown-subscription" });
  assert.deepEqual([signals.map(({ aborted }) => aborted), app.links.get("peer").resumed], [[true, false], false]);
});

for (const [queueMaxCount, sent] of [[2, 1024], [1500, 1500], [Infinity, 3072]]) {
  test(`a queueMaxCount of ${queueMaxCount} allows ${sent} unacknowledged messages`, async (t) => {
    const { app, connect } = scenario(t, { limits: { queueMaxCount } });
    const wire = await connect();
    for (const n of range(sent + 1)) app.links.get("peer").request("note", n).catch(() => {});
    assert.equal(requestsTo(wire, "note").length, sent);
  });
}

test("at most 32 requests to a foreign app are unacknowledged", async (t) => {
  const { app, connect } = scenario(t);
  const wire = await connect({});
  wire.answer(await wire.hearsType("subscribe"));
  for (const n of range(40)) app.links.get("peer").request("note", n).catch(() => {});
  assert.equal(requestsTo(wire, "note").length, 32);
  ack(wire, requestsTo(wire, "note")[0].id);
  assert.equal(requestsTo(wire, "note").length, 33);
});

for (const [foreignWindow, sent, runs] of [[undefined, 32, 1021], [1024, 1021, 2042]]) {
  test(`with ${sent} ACKs lost, 1021 calls to a NASDK app that has other peers run ${runs} handlers`, async () => {
    let handled = 0;
    // The handlers never respond, because a replayed response would settle its call before the call is replayed.
    const field = made(FieldApp, "field", { abilities: { note: () => ((handled += 1), never()) } });
    const target = `field@${await field.listen("127.0.0.1:0")}`;
    const caller = made(CutApp, "caller", { limits: { foreignWindow } });
    const [link, other] = [await caller.connect(target), await made(NApp, "other").connect(target)];
    await link.introduce();
    caller.channel.onframe = () => {};
    for (const n of range(1021)) link.request("note", n).catch(() => {});
    await until(() => handled >= sent);
    await Promise.all(range(10).map(() => other.introduce()));
    caller.cut();
    await link.introduce();
    assert.equal(handled, runs);
  });
}

test("a pattern that matches its outgoing notifies does not reach a NASDK app", async (t) => {
  const field = made(FieldApp, "field");
  const link = await made(NApp, "caller").connect(`field@${await field.listen("127.0.0.1:0")}`);
  t.after(() => (field.isFrozen = false));
  const events = await link.subscribe("a:*:*");
  await assert.rejects(link.subscribe("*:*:*"), { reason: "not-exposed" });
  field.emit("a:b:c");
  assert.deepEqual([(await events.next()).value.name, field.isFrozen], ["a:b:c", false]);
});

test("a self-triggering pattern is not renewed at a foreign app that replaces a native one", async (t) => {
  const { app, connect } = scenario(t);
  const first = await connect();
  const subscribing = app.links.get("peer").subscribe("*:*:*");
  first.answer(first.heard.at(-1));
  const events = await subscribing;
  first.cut();
  const second = await connect({});
  assert.deepEqual([events.hasEnded, second.heard.some(({ payload }) => payload?.targetSubName === "*:*:*")], [true, false]);
});
