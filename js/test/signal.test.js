// An `AbortSignal` ends a job, a stream or a subscription at once. `abandon.test.js` covers calls, and `watch.test.js` watches.

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { made, native, pair } from "./apps.js";
import { reservedAddress } from "./port.js";
import { ack, ofType, scenario, settled } from "./scenario.js";

const REASON = new Error("mine");
const isMine = (error) => error === REASON;
const listeners = (signal) => getEventListeners(signal, "abort").length;
const PEER = native("1");

/** Starts a request of each kind, and returns a promise for each. */
const startAll = (link, signal) => [
  link.run("job", {}, { signal }).response(),
  link.run("job", {}, { signal, key: "k" }).accepted(),
  link.join("job", "other", { signal }).response(),
  Array.fromAsync(link.stream("stream", {}, { signal })),
  link.subscribe("a:*", { signal }),
];
const rejectAll = (promises) => Promise.all(promises.map((promise) => assert.rejects(promise, isMine)));
const sent = (wire) => wire.heard.filter(({ type }) => ["request", "signal", "subscribe"].includes(type)).map(({ type, meta }) => meta.target ?? meta.kind ?? type);

async function calling(t) {
  const { app, connect, warnings } = scenario(t);
  const wire = await connect(PEER);
  return { link: app.links.get("peer"), wire, connect, warnings, controller: new AbortController() };
}

test("nothing is sent under a signal that has already fired", async (t) => {
  const { link, wire, warnings } = await calling(t);
  const signal = AbortSignal.abort(REASON);
  await rejectAll(startAll(link, signal));
  assert.deepEqual([sent(wire), warnings, listeners(signal)], [[], [], 0]);
});

test("requests that were made offline are withdrawn", async (t) => {
  const { link, wire, connect, warnings, controller } = await calling(t);
  wire.cut();
  const requests = startAll(link, controller.signal);
  controller.abort(REASON);
  await rejectAll(requests);
  assert.deepEqual([sent(await connect(PEER)), warnings, listeners(controller.signal)], [[], [], 0]);
});

test("requests that wait for a `forever` peer are withdrawn", async () => {
  const address = await reservedAddress();
  const link = await made(NApp).connect(`worker@${address}`, { forever: true });
  const controller = new AbortController();
  const requests = startAll(link, controller.signal);
  await settled();
  controller.abort(REASON);
  await rejectAll(requests);
  let starts = 0;
  await made(NApp, "worker", { abilities: { starts: () => starts }, jobs: { job: () => ++starts } }).listen(address);
  assert.deepEqual([await link.request("starts"), listeners(controller.signal)], [0, 0]);
});

test("transmitted requests end while offline, and the peer is told when it returns", async (t) => {
  const { link, wire, connect, warnings, controller } = await calling(t);
  const requests = startAll(link, controller.signal);
  const [job, , join, stream, subscribe] = wire.heard.slice(-5).map(({ id }) => (ack(wire, id), id));
  wire.cut();
  controller.abort(REASON);
  await rejectAll(requests);
  const next = await connect(PEER);
  assert.deepEqual(ofType(next, "signal").map(({ meta }) => [meta.kind, meta.parentId]), [["abort", job], ["abort", stream]]);
  assert.deepEqual(ofType(next, "request").map(({ meta, payload }) => [meta.target, payload]), [["NApp.abandon", [join]]]);
  assert.deepEqual(ofType(next, "unsubscribe").map(({ payload }) => payload.targetSubId), [subscribe]);
  assert.deepEqual([warnings, listeners(controller.signal)], [[], 0]);
});

test("a job without a key is aborted, and one with a key continues", async () => {
  const { promise: finished, resolve: finish } = Promise.withResolvers();
  const signals = [];
  const { link } = await pair({ jobs: { job: (_, { signal }) => (signals.push(signal), finished) } });
  const controller = new AbortController();
  const jobs = [{}, { key: "k" }].map((options) => link.run("job", {}, { ...options, signal: controller.signal }));
  await jobs[1].accepted();
  controller.abort(REASON);
  await Promise.all([once(signals[0], "abort"), rejectAll(jobs.map((job) => job.response()))]);
  assert.deepEqual(await Promise.all(jobs.map((job) => Array.fromAsync(job))), [[], []]);
  finish("done");
  assert.deepEqual([await link.join("job", "k").response(), signals[1].aborted], ["done", false]);
});

test("the loop over a stream throws instead of yielding the items that have arrived, and both ends are closed", async () => {
  const { link, worker } = await pair();
  const [outputClosed, inputClosed] = [Promise.withResolvers(), Promise.withResolvers()];
  worker.stream("count", async function* () {
    try {
      for (let n = 0; ; n++) yield n;
    } finally {
      outputClosed.resolve();
    }
  }, { takesInput: true });
  const controller = new AbortController();
  const job = link.stream("count", {}, { signal: controller.signal, input: new ReadableStream({ cancel: inputClosed.resolve }) });
  const items = job[Symbol.asyncIterator]();
  assert.equal((await items.next()).value, 0);
  controller.abort(null);
  for (const read of [items.next(), job.response()]) await assert.rejects(read, (reason) => reason === null);
  await Promise.all([outputClosed.promise, inputClosed.promise]);
});

test("the loop over a subscription throws, and the peer stops sending", async (t) => {
  const { link, wire, controller } = await calling(t);
  const subscribing = link.subscribe("a:*", { signal: controller.signal });
  const subscribe = await wire.hearsType("subscribe");
  wire.answer(subscribe);
  const reading = Array.fromAsync(await subscribing);
  controller.abort(REASON);
  await assert.rejects(reading, isMine);
  assert.deepEqual([(await wire.hearsType("unsubscribe")).payload, listeners(controller.signal)], [{ targetSubId: subscribe.id }, 0]);
});

test("a request that ends otherwise leaves no listener", async () => {
  const { link, worker } = await pair({ jobs: { job: () => 1, hang: (_, { signal }) => once(signal, "abort") } });
  worker.stream("stream", () => 2);
  const { signal } = new AbortController();
  const outcomes = await Promise.allSettled(startAll(link, signal));
  assert.deepEqual(outcomes.map(({ status }) => status), ["fulfilled", "fulfilled", "rejected", "fulfilled", "fulfilled"]);
  await link.join("job", "k").response();
  link.run("hang", {}, { signal }).detach();
  await outcomes[4].value.unsubscribe();
  assert.equal(listeners(signal), 0);
});

test("a controller in place of its signal is refused before anything is sent", async (t) => {
  const { link, wire, controller: signal } = await calling(t);
  const starts = [() => link.run("a", {}, { signal }), () => link.join("a", "k", { signal }), () => link.stream("a", {}, { signal })];
  starts.push(() => link.subscribe("a", { signal }), () => link.watch("a", {}, { signal }));
  const refusal = new TypeError("`signal` must be an AbortSignal, such as `controller.signal`");
  for (const start of starts) assert.throws(start, refusal);
  await assert.rejects(link.request("a", {}, { signal }), refusal);
  assert.deepEqual(sent(wire), []);
});

test("`subscribe` takes `false` for its signal", async () => {
  const { worker, link } = await pair();
  const subscription = await link.subscribe("a:*", { signal: false });
  worker.emit("a:b", 7);
  assert.deepEqual((await subscription[Symbol.asyncIterator]().next()).value, { name: "a:b", payload: 7 });
  await subscription.unsubscribe();
});
