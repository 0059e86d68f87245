// Scheduling options (specification, section 16.7).

import assert from "node:assert/strict";
import { test } from "node:test";

import { native, pair } from "./apps.js";
import { configuredHub, eventually, hub, member } from "./network.js";
import { ack, ofType, request, requestsTo, scenario, settled } from "./scenario.js";

const UNSUPPORTED = { reason: "processor-rejected", kind: "unsupported" };
const FAILED = { isOk: false, whyNotOk: "processor-failed" };
const HOUR = 3_600_000;

async function setUp(t, starting = hub(t, "--job", "train")) {
  const server = await starting;
  const link = await (await member(t, undefined, "caller")).connect(server.target);
  const work = async (handler) => (await member(t, server.target)).job("train", handler, { atMost: 1 });
  return { server, link, work };
}

/** A caller whose peer the test plays. */
async function played(t, info = native("1")) {
  const { app, connect } = scenario(t);
  return { wire: await connect(info), link: app.links.get("peer"), connect };
}

test("jobs start by priority, and concurrency keys take turns", async (t) => {
  const { link, work } = await setUp(t);
  const options = { low: { priority: -1 }, a1: { concurrencyKey: "a" }, a2: { concurrencyKey: "a" }, b1: { concurrencyKey: "b" }, high: { priority: 5 } };
  const jobs = Object.entries(options).map(([name, options]) => link.run("train", name, options));
  await eventually(async () => (await link.queues())[0].queued === 5);
  const started = [];
  await work((name) => void started.push(name));
  await Promise.all(jobs.map((job) => job.response()));
  assert.deepEqual(started, ["high", "a1", "b1", "a2", "low"]);
});

test("run and enqueue store their options in the record", async (t) => {
  const { link } = await setUp(t);
  const startAt = new Date("2999-01-01T00:00:00Z");
  const options = { priority: -(2 ** 31), startAt, concurrencyKey: "tenant", batch: "june" };
  await link.run("train", 1, { key: "run", ...options }).accepted();
  const enqueued = await link.enqueue("train", 1, { key: "enqueue", ...options });
  for (const { stage, priority, startAt, concurrencyKey, batches } of [await link.status("train", "run"), enqueued]) {
    assert.deepEqual([stage, priority, startAt, concurrencyKey, batches], ["delayed", -(2 ** 31), Date.UTC(2999, 0), "tenant", ["june"]]);
  }
  const again = await link.enqueue("train", 1, { key: "enqueue", priority: 9, batch: "july" });
  assert.deepEqual([enqueued.isCreated, again.isCreated, again.priority, again.batches], [true, false, -(2 ** 31), ["june", "july"]]);
  await assert.rejects(link.enqueue("train", 2, { key: "enqueue", batch: "july" }), { reason: "key-in-use" });
});

test("a delayed job is never early", async (t) => {
  const { link, work } = await setUp(t);
  await work(() => Date.now());
  const startAt = Date.now() + 200.5;
  const jobs = [link.run("train", {}, { delay: 200.5 }), link.run("train", {}, { startAt })];
  for (const job of jobs) assert.ok((await job.response()) >= startAt);
});

test("a scheduled job survives a restart of its hub, and is aborted there", async (t) => {
  const { server, link } = await setUp(t);
  const job = link.run("train", {}, { key: "k", delay: HOUR, priority: 3 });
  await job.accepted();
  await server.kill();
  const aborting = job.abort();
  await server.restart();
  await aborting;
  await assert.rejects(job.response(), { kind: "aborted" });
  assert.deepEqual((await Array.fromAsync(link.history())).map(({ stage, priority }) => [stage, priority]), [["aborted", 3]]);
});

test("a resubmission keeps the options", async (t) => {
  const { wire, link, connect } = await played(t);
  const { id } = link.run("train", 7, { key: "k", priority: 1, delay: 0.5 });
  const options = { priority: 1, delayMs: 1 };
  assert.deepEqual(requestsTo(wire, "NApp.submit").map(({ meta, payload }) => [meta.key, payload]), [["k", [{ name: "train", options }, 7]]]);
  ack(wire, id);
  wire.cut();
  const next = await connect(native("2", { instance: "2" }));
  await settled();
  assert.deepEqual(requestsTo(next, "NApp.submit").map(({ payload }) => payload), [[{ name: "train", options, mode: "reattach", id, retry: 0 }, 7]]);
});

test("a refusal is unsupported only if the peer may not know the request", async (t) => {
  const { wire, link } = await played(t);
  const forbidden = { isOk: false, whyNotOk: "forbidden" };
  for (const [payload, meta, expected, status] of [
    [{ kind: "not-found" }, FAILED, UNSUPPORTED],
    [{}, forbidden, UNSUPPORTED],
    [{}, { isOk: false, whyNotOk: "no-processor" }, UNSUPPORTED],
    [{ kind: "not-found", isUnderstood: true }, FAILED, { kind: "not-found" }],
    [{ isUnderstood: true }, forbidden, { reason: "forbidden" }],
    [{ kind: "not-found" }, { ...FAILED, isJoined: false }, { kind: "not-found" }],
    [{}, forbidden, { reason: "forbidden" }, { isAccepted: true, isStored: true, isReadOnly: true }],
  ]) {
    const job = link.run("train", {}, { key: "k", batch: "june" });
    if (status) request(wire, "NApp.state", status, { parentId: job.id });
    wire.answer(job, payload, meta);
    await assert.rejects(job.response(), expected);
  }
});

test("a worker refuses a job with options, and every request for a hub, without running anything", async () => {
  const { link } = await pair({ jobs: { train: assert.fail } });
  await assert.rejects(link.ask("event", "NApp.submit", [{ name: "train", options: {} }, 1]), UNSUPPORTED);
  for (const call of [
    link.run("train", {}, { priority: 0 }).response(),
    link.run("train", {}, { key: "k", delay: 1 }).response(),
    link.enqueue("train", {}, { key: "k", batch: "june" }),
    link.add("train", [{ key: "k" }]),
    Array.fromAsync(link.history({ batch: "june" })),
    Array.fromAsync(link.results()),
    link.select({}, "abort"),
    link.batches(),
    link.pauseQueue("train"),
    link.run("train", {}, { after: "june" }).response(),
    link.enqueue("train", {}, { key: "k", afterAny: "june" }),
    link.select({}, "start"),
    link.startSchedule("nightly"),
    link.pauseSchedule("nightly"),
    link.resumeSchedule("nightly"),
  ].map((call) => assert.rejects(call, UNSUPPORTED))) await call;
});

test("a foreign peer is sent nothing", async (t) => {
  const { wire, link } = await played(t, {});
  await assert.rejects(link.run("train", {}, { key: "k", priority: 1 }).response(), UNSUPPORTED);
  await assert.rejects(link.add("train", [{ key: "k" }]), UNSUPPORTED);
  assert.deepEqual(ofType(wire, "request"), []);
});

test("a hub's own refusals and a handler's not-found are not taken for unsupported", async (t) => {
  const { link, work } = await setUp(t, configuredHub(t, '[hub.jobs.train]\n[hub.jobs.secret]\n[apps."*"]\nrun = ["train", "trian"]'));
  await work(() => Promise.reject(Object.assign(new Error("no such file"), { kind: "not-found" })));
  for (const key of [undefined, "k"]) {
    await assert.rejects(link.run("trian", {}, { key, priority: 0 }).response(), { kind: "not-found" });
    await assert.rejects(link.run("secret", {}, { key, priority: 0 }).response(), { reason: "forbidden" });
    await assert.rejects(link.run("train", {}, { key, priority: 0 }).response(), { kind: "not-found", message: "no such file" });
  }
  await assert.rejects(link.add("trian", [{ key: "k" }]), { kind: "not-found" });
  await assert.rejects(link.add("secret", [{ key: "k" }]), { reason: "forbidden" });
  await assert.rejects(link.pauseQueue("train"), { reason: "forbidden" });
});

test("an invalid or misspelt option throws before anything is sent", async (t) => {
  const { wire, link } = await played(t);
  for (const [options, message] of [
    [{ priority: 2 ** 31 }, /32-bit integer/],
    [{ priority: 0.5 }, /32-bit integer/],
    [{ priority: "1" }, /32-bit integer/],
    [{ delay: NaN }, /`delay` must/],
    [{ delay: Infinity }, /`delay` must/],
    [{ startAt: "2030-01-01" }, /`startAt` must/],
    [{ startAt: new Date("tomorrow") }, /`startAt` must/],
    [{ startAt: Date.UTC(10_000, 0) }, /`startAt` must/],
    [{ delay: 0, startAt: 0 }, /cannot be combined/],
    [{ concurrencyKey: "" }, /1 to 256 bytes/],
    [{ batch: "é".repeat(65) }, /1 to 128 bytes/],
    [{ after: "" }, /`after` must be a string of 1 to 128 bytes/],
    [{ afterAny: ["june"] }, /`afterAny` must be a string of 1 to 128 bytes/],
    [{ after: "june", afterAny: "july" }, /cannot be combined/],
    [{ batch: "june", prority: 1 }, /unknown option `prority`/],
  ]) {
    assert.throws(() => link.run("train", {}, options), message);
    await assert.rejects(link.enqueue("train", {}, { key: "k", ...options }), message);
    await assert.rejects(link.add("train", [{ key: "k" }], options), message);
  }
  assert.deepEqual(ofType(wire, "request"), []);
});

test("a paused queue accepts jobs, and starts them when it is resumed", async (t) => {
  const { link, work } = await setUp(t);
  await link.pauseQueue("train");
  await work((n) => n);
  await eventually(async () => (await link.queues())[0].workers.length === 1);
  const job = link.run("train", 7, { key: "k" });
  await job.accepted();
  const [{ isPaused, queued }] = await link.queues();
  assert.deepEqual([isPaused, queued], [true, 1]);
  await link.resumeQueue("train");
  assert.equal(await job.response(), 7);
});
