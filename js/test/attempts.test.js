// A worker's side of the hub protocol, with the test playing the hub.

import assert from "node:assert/strict";
import { test } from "node:test";

import { encode } from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";
import { dialled, native } from "./apps.js";
import { ack, request, requestsTo, responseTo, scenario, settled, virtualTime, watch } from "./scenario.js";

const reports = (wire) => requestsTo(wire, "NApp.report");
const heartbeats = (wire) => requestsTo(wire, "NApp.heartbeat").length;
const headers = (wire) => reports(wire).map(({ payload: [header] }) => header);
const attempt = (wire, key = "a") => request(wire, "NApp.attempt", [{ name: "train", key: "k", number: 2, parts: 3 }, {}, 40], { kind: "event", key });
const join = (wire) => responseTo(wire, request(wire, "NApp.join", "train", { kind: "event", key: "a" }));
const lease = async (wire, more) => (await responseTo(wire, request(wire, "NApp.lease", { leaseMs: 8000, list: true, ...more }))).payload;

/** Starts an attempt whose handler the test completes. */
async function started(t) {
  const advance = virtualTime(t);
  const handler = {};
  const train = (_, context) => new Promise((resolve, reject) => Object.assign(handler, { context, resolve, reject }));
  const { app, connect, warnings } = scenario(t, { hubs: ["peer", "other"], jobs: { train } });
  const wire = await connect();
  const id = attempt(wire);
  return { app, connect, warnings, wire, id, advance, ...handler };
}

test("an admitted app that dialled the worker cannot supply checkpoints by default", async (t) => {
  t.mock.method(console, "warn", () => {});
  const wire = await scenario(t, { admit: () => true, jobs: { train: assert.fail } }).connect();
  for (const id of [attempt(wire), request(wire, "NApp.lease", { leaseMs: 100 })]) {
    assert.equal((await responseTo(wire, id)).meta.whyNotOk, "forbidden");
  }
});

test("a checkpoint waits for its commit, and is repeated unchanged after the hub restarts", async (t) => {
  const { wire, connect, context, advance } = await started(t);
  assert.deepEqual([context.key, context.attempt, context.lastCheckpoint], ["k", 2, 40]);
  context.log("text");
  const stored = watch(context.checkpoint(41));
  wire.cut();
  const next = await connect(native("2"));
  await advance(200);
  const payload = [{ key: "a", sequence: 1, parts: 3, log: "text" }, 41];
  assert.deepEqual([reports(wire)[0].payload, reports(next)[0].payload, stored.state], [payload, payload, "pending"]);
  next.answer(reports(next)[0]);
  await settled();
  assert.deepEqual([stored.state, context.lastCheckpoint], ["resolved", 41]);
});

test("another user who takes the hub's id is sent no checkpoint, and cannot join the attempt", async (t) => {
  const advance = virtualTime(t);
  const train = (_, { checkpoint }) => checkpoint(41);
  const { connect } = scenario(t, { admit: (_, principal) => ({ principal }), hubs: ["user:hub"], jobs: { train } });
  const hub = await connect(native("1", { auth: "hub" }));
  attempt(hub);
  hub.cut();
  const other = await connect(native("2", { auth: "eve" }));
  await advance(200);
  assert.deepEqual([reports(other), (await join(other)).payload.kind], [[], "not-found"]);
  other.cut();
  const next = await connect(native("3", { auth: "hub" }));
  await advance(200);
  assert.deepEqual(reports(next).map(({ payload }) => payload[1]), [41]);
});

test("a superseded attempt is interrupted, and occupies its slot until the handler returns", async (t) => {
  const { wire, context, resolve } = await started(t);
  const stored = context.checkpoint(41);
  wire.answer(reports(wire)[0], {}, { isOk: false, whyNotOk: "superseded" });
  await assert.rejects(stored, { reason: "superseded" });
  assert.equal(context.signal.reason.kind, "superseded");
  assert.deepEqual((await lease(wire)).attempts, [{ name: "train", key: "a", isRunning: true }]);
  resolve();
  await settled();
  assert.deepEqual((await lease(wire)).attempts, []);
});

test("a refused checkpoint loses neither the attempt nor its log", async (t) => {
  const { wire, context } = await started(t);
  context.log("text");
  const stored = context.checkpoint("large");
  wire.answer(reports(wire)[0], {}, { isOk: false, whyNotOk: "limit-reached" });
  await settled();
  wire.answer(reports(wire)[1]);
  await assert.rejects(stored, { reason: "limit-reached" });
  assert.deepEqual([reports(wire)[1].payload, context.signal.aborted], [[{ key: "a", sequence: 1, log: "text" }], false]);
});

test("the log keeps its last 64 KiB in whole characters, and precedes the response", async (t) => {
  const { wire, id, context, resolve } = await started(t);
  for (let n = 0; n < 200; n++) context.log("€".repeat(1000));
  resolve("done");
  const response = watch(responseTo(wire, id));
  await settled();
  assert.deepEqual([reports(wire)[0].payload, response.state], [[{ key: "a", sequence: 1, log: "€".repeat(21_845), skipped: 534_465 }], "pending"]);
  wire.answer(reports(wire)[0]);
  assert.equal((await responseTo(wire, id)).payload, "done");
});

test("an outcome is retained for its own hub until that hub releases it", async (t) => {
  const { wire, connect, resolve } = await started(t);
  resolve("done");
  const other = await connect(native("1"), "other");
  await lease(other, { release: ["a"] });
  assert.equal((await join(other)).payload.kind, "not-found");
  const { payload, meta } = await join(wire);
  assert.deepEqual([payload, meta.isJoined], ["done", true]);
  await lease(wire, { release: ["a"] });
  assert.equal((await join(wire)).payload.kind, "not-found");
});

test("a silent hub is probed after a quarter of the lease", async (t) => {
  const { wire, advance } = await started(t);
  await lease(wire);
  await advance(1999);
  assert.equal(requestsTo(wire, "NApp.heartbeat").length, 0);
  await advance(1);
  assert.equal(requestsTo(wire, "NApp.heartbeat").length, 1);
});

test("drain hands an attempt over, and ends when the hub has released it", async (t) => {
  const { app, wire, id, context, reject } = await started(t);
  const draining = app.drain();
  assert.deepEqual((await responseTo(wire, request(wire, "NApp.health"))).payload, { isDraining: true });
  reject(context.signal.reason);
  assert.equal((await responseTo(wire, id)).payload.isUnavailable, true);
  assert.deepEqual([(await lease(wire)).isAccepting, app.isClosed], [false, false]);
  await lease(wire, { release: ["a"] });
  assert.equal(await draining, true);
});

test("an attempt that its hub stops still reports, and responds timed-out whatever it returns", async (t) => {
  const { wire, id, context, resolve } = await started(t);
  assert.deepEqual(await lease(wire, { stop: ["a", "unknown"] }), { isAccepting: true, canStop: true, attempts: [{ name: "train", key: "a", isRunning: true }] });
  assert.equal(context.signal.reason.kind, "superseded");
  context.log("last words");
  const stored = context.checkpoint(41);
  assert.deepEqual(reports(wire)[0].payload, [{ key: "a", sequence: 1, parts: 3, log: "last words" }, 41]);
  wire.answer(reports(wire)[0]);
  await stored;
  resolve("done");
  const { meta, payload } = await responseTo(wire, id);
  assert.deepEqual([meta.whyNotOk, payload], ["processor-failed", { error: "the attempt exceeded its timeout", kind: "timed-out" }]);
});

test("an attempt that is stopping for an abort does not time out", async (t) => {
  const { wire, id, context, reject } = await started(t);
  wire.say("signal", { meta: { parentId: id, kind: "abort" } });
  await lease(wire, { stop: ["a"] });
  reject(context.signal.reason);
  assert.deepEqual((await responseTo(wire, id)).payload, { error: "the job was aborted", kind: "aborted" });
});

test("an attempt that has returned keeps its outcome when its hub stops it", async (t) => {
  const { wire, id, context, resolve } = await started(t);
  context.log("text");
  resolve("done");
  await settled();
  await lease(wire, { stop: ["a"] });
  wire.answer(reports(wire)[0]);
  assert.deepEqual([(await responseTo(wire, id)).payload, context.signal.aborted], ["done", false]);
});

/** Starts an attempt. `say` logs, waits 200 ms, and answers the last report. */
async function logging(t) {
  const session = await started(t);
  const say = async (text, meta) => {
    session.context.log(text);
    await session.advance(200);
    session.wire.answer(reports(session.wire).at(-1), true, meta);
    await settled();
  };
  return { ...session, say };
}

test("log text alone goes as a draft, and is committed 5 s after its oldest part", async (t) => {
  const { wire, say, advance } = await logging(t);
  await say("a");
  await say("b");
  await advance(4599);
  assert.deepEqual(headers(wire), [{ key: "a", sequence: 0, draft: "a" }, { key: "a", sequence: 0, draft: "ab" }]);
  await advance(1);
  assert.deepEqual(headers(wire).slice(2), [{ key: "a", sequence: 1, log: "ab" }]);
});

for (const [when, act, header] of [
  ["with a checkpoint", ({ context }) => void context.checkpoint(1).catch(() => {}), { log: "a", parts: 3 }],
  ["when the handler ends", ({ resolve }) => resolve(), { log: "a" }],
  ["when the app closes", ({ app }) => app.close(), { log: "a" }],
  ["beyond 8 KiB", ({ say }) => say("ä".repeat(4096)), { log: `a${"ä".repeat(4096)}` }],
]) {
  test(`a draft is committed ${when}`, async (t) => {
    const session = await logging(t);
    await session.say("a");
    await act(session);
    await settled();
    assert.deepEqual(headers(session.wire).slice(1), [{ key: "a", sequence: 1, ...header }]);
  });
}

test("the text of a refused draft follows at once, and the next draft names that report", async (t) => {
  const { wire, say } = await logging(t);
  await say("a", { isOk: false, whyNotOk: "limit-reached" });
  wire.answer(reports(wire).at(-1), true);
  await say("b");
  assert.deepEqual(headers(wire), [{ key: "a", sequence: 0, draft: "a" }, { key: "a", sequence: 1, log: "a" }, { key: "a", sequence: 1, draft: "b" }]);
});

test("the probe is repeated each quarter of the lease only while a transfer arrives", async (t) => {
  const { wire, advance } = await started(t);
  await lease(wire);
  await advance(2000);
  await advance(2000);
  assert.equal(heartbeats(wire), 1);
  const large = frames(new Uint8Array(1 << 20), 1 << 16);
  for (let count = 2; count <= 10; count++) {
    wire.onframe(large.next().value);
    await advance(2000);
    assert.deepEqual([heartbeats(wire), wire.closed], [count, undefined]);
  }
});

test("drain with finishWithin hands back a waiting attempt, and lets a running one finish", async (t) => {
  const { app, wire, id, context, resolve, advance } = await started(t);
  app.job("train", assert.fail, { atMost: 1 });
  const waiting = attempt(wire, "b");
  const draining = app.drain({ finishWithin: 5000, timeout: 1000 });
  assert.equal((await responseTo(wire, waiting)).payload.isUnavailable, true);
  await advance(4999);
  assert.deepEqual([context.signal.aborted, (await lease(wire)).isAccepting], [false, false]);
  resolve("done");
  assert.equal((await responseTo(wire, id)).payload, "done");
  await lease(wire, { release: ["a", "b"] });
  assert.equal(await draining, true);
});

test("drain interrupts an attempt that outlasts finishWithin, and its timeout counts from then", async (t) => {
  const { app, context, advance } = await started(t);
  const draining = app.drain({ finishWithin: 5000, timeout: 1000 });
  await advance(5000);
  await advance(999);
  assert.deepEqual([context.signal.reason.kind, app.isClosed], ["terminated", false]);
  await advance(1);
  assert.equal(await draining, false);
});

const DISCARDED = { name: "napp:internal:job:warning", reason: "result-discarded", app: "peer", key: "k" };

for (const [what, isAcked, isCut, expected] of [
  ["that the hub has not received is reported", false, false, [DISCARDED]],
  ["whose hub has gone since its ACK is reported", true, true, [DISCARDED]],
  ["that an online hub has received is not reported", true, false, []],
]) {
  test(`at shutdown, a result ${what}`, async (t) => {
    const { app, wire, id, resolve, warnings } = await started(t);
    resolve("done");
    const response = await responseTo(wire, id);
    if (isAcked) ack(wire, response.id);
    if (isCut) wire.cut();
    await app.close();
    assert.deepEqual(warnings, expected);
  });
}

test("a result that comes after the shutdown is reported on the console if nobody listens", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const { app, resolve } = await started(t);
  app.onwarning = undefined;
  await app.close();
  resolve("done");
  await settled();
  assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [['nacp: discarding the outcome of the job "train" with the key "k", which its hub has not confirmed']]);
});

for (const [reason, kind] of [["unauthorized", "cancelled"], ["limit-reached", undefined]]) {
  test(`a worker whose reconnection is refused ${reason} ${kind ? "stops" : "continues"} its attempts`, async (t) => {
    const advance = virtualTime(t);
    let context;
    const { caller, wire } = await dialled({ jobs: { train: (_, given) => new Promise(() => (context = given)) } });
    attempt(wire);
    wire.cut();
    const stored = watch(context.checkpoint(1));
    await advance(200);
    const next = await caller.dials();
    next.answer(await next.hearsType("register"), {}, { isOk: false, whyNotOk: reason });
    await settled();
    assert.deepEqual([context.signal.reason?.kind, stored.state], [kind, kind ? reason : "pending"]);
    await caller.close();
  });
}

test("a worker that disconnects from its hub stops its attempts", async (t) => {
  const { context } = await started(t);
  await context.link.disconnect();
  assert.equal(context.signal.reason.kind, "cancelled");
});

test("checkpoints, progress and results are sent as they were written", async (t) => {
  const { wire, context, resolve } = await started(t);
  const sent = t.mock.method(wire, "send");
  const value = new Map([["z", 2n ** 40n], ["10", 1], ["2", 2]]);
  const written = Buffer.from(encode(value));
  context.progress(value);
  context.checkpoint(value);
  wire.answer(reports(wire)[0]);
  resolve(value);
  await settled();
  value.clear();
  await join(wire);
  assert.equal(sent.mock.calls.filter(({ arguments: [frame] }) => Buffer.from(frame).includes(written)).length, 4);
});

test("NApp.health counts discarded results", async (t) => {
  const { context, connect, resolve } = await started(t);
  const other = await connect(native("1"), "other");
  const health = async () => (await responseTo(other, request(other, "NApp.health"))).payload;
  await context.link.disconnect();
  assert.deepEqual(await health(), {});
  resolve("done");
  await settled();
  assert.deepEqual(await health(), { discardedResults: 1 });
});

test("the lease watchdog does not outlive close", async (t) => {
  virtualTime(t);
  const { caller, wire } = await dialled();
  assert.deepEqual((await lease(wire)).attempts, []);
  await caller.close();
  assert.equal(setTimeout.clock.countTimers(), 0);
});
