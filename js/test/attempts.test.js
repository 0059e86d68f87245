// A worker's side of the hub protocol, with the test playing the hub.

import assert from "node:assert/strict";
import { test } from "node:test";

import { native } from "./apps.js";
import { request, requestsTo, responseTo, scenario, settled, virtualTime, watch } from "./scenario.js";

const reports = (wire) => requestsTo(wire, "NApp.report");
const attempt = (wire) => request(wire, "NApp.attempt", [{ name: "train", key: "k", number: 2, parts: 3 }, {}, 40], { kind: "event", key: "a" });
const join = (wire) => responseTo(wire, request(wire, "NApp.join", "train", { kind: "event", key: "a" }));
const lease = async (wire, more) => (await responseTo(wire, request(wire, "NApp.lease", { leaseMs: 8000, list: true, ...more }))).payload;

/** Starts an attempt whose handler the test completes. */
async function started(t) {
  const advance = virtualTime(t);
  const handler = {};
  const train = (_, context) => new Promise((resolve, reject) => Object.assign(handler, { context, resolve, reject }));
  const { app, connect } = scenario(t, { hubs: ["peer", "other"], jobs: { train } });
  const wire = await connect();
  const id = attempt(wire);
  return { app, connect, wire, id, advance, ...handler };
}

test("an app that dialled the worker cannot supply checkpoints by default", async (t) => {
  const wire = await scenario(t, { jobs: { train: assert.fail } }).connect();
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
  assert.deepEqual([reports(wire)[1].payload, context.signal.aborted], [[{ key: "a", sequence: 2, log: "text" }], false]);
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
  reject(context.signal.reason);
  assert.equal((await responseTo(wire, id)).payload.isUnavailable, true);
  assert.deepEqual([(await lease(wire)).isAccepting, app.isClosed], [false, false]);
  await lease(wire, { release: ["a"] });
  assert.equal(await draining, true);
});
