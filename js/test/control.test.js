// Dependencies, wait reasons, lost outcomes and the control of a running hub (specification, sections 16.4, 16.7 and 16.8).

import assert from "node:assert/strict";
import { test } from "node:test";

import { add } from "../src/jobs/batches.js";
import { never, pair } from "./apps.js";
import { configuredHub, crash, eventually, hub, member } from "./network.js";

const HOUR = 3_600_000;
const NIGHTLY = '[hub.jobs.train]\n[hub.schedules.nightly]\njob = "train"\ncron = "0 0 29 2 *"';

const keyed = (...keys) => keys.map((key) => ({ key, argument: key }));

async function setUp(t, starting = hub(t, "--job", "train")) {
  const { target } = await starting;
  const link = await (await member(t, undefined, "caller")).connect(target);
  return { link, work: (train) => member(t, target, "worker", { jobs: { train } }) };
}

test("run, enqueue and add wait for a batch, and only `after` needs it to succeed", async (t) => {
  const { link, work } = await setUp(t);
  await link.add("train", keyed("good", "bad"), { batch: "june" });
  const merge = link.run("train", "merge", { key: "merge", after: "june" });
  await merge.accepted();
  const { stage, after, waitReason } = await link.enqueue("train", "report", { key: "report", afterAny: "june" });
  assert.deepEqual([stage, after, waitReason], ["delayed", "june", "dependency"]);
  await link.add("train", keyed("publish"), { after: "june" });
  const started = [];
  await work((key) => (started.push(key), key === "bad" ? Promise.reject(new Error("broken")) : key));
  await assert.rejects(merge.response(), { reason: "processor-failed", kind: "dependency-failed" });
  assert.equal(await link.join("train", "report").response(), "report");
  assert.equal((await Array.fromAsync(link.results({ key: "publish" })))[0].error.kind, "dependency-failed");
  assert.deepEqual(started, ["good", "bad", "report"]);
});

test("an unknown batch or schedule is refused as such, not as unsupported", async (t) => {
  const { link } = await setUp(t);
  const refusal = { kind: "bad-argument", message: "the hub has no batch `juen` to wait for: submit its jobs first" };
  await assert.rejects(link.run("train", {}, { after: "juen" }).response(), refusal);
  await assert.rejects(link.enqueue("train", {}, { key: "k", afterAny: "juen" }), refusal);
  await assert.rejects(link.pauseSchedule("nihgtly"), { kind: "not-found", message: "the hub has no schedule `nihgtly`" });
});

test("start ends the delay of one job or of a selection, and skips a job that waits for a batch", async (t) => {
  const { link } = await setUp(t);
  await link.add("train", keyed("a", "b", "c"), { batch: "june", delay: HOUR });
  await link.enqueue("train", {}, { key: "merge", after: "june" });
  const reasons = async () => (await link.jobs()).map(({ waitReason }) => waitReason);
  const { id } = await link.status("train", "b");
  assert.deepEqual(await link.select({ id }, "start"), { applied: 1, skipped: 0, denied: 0 });
  assert.deepEqual(await reasons(), ["delay", "no-worker", "delay", "dependency"]);
  assert.deepEqual(await link.select({}, "start"), { applied: 2, skipped: 1, denied: 0 });
  assert.deepEqual(await reasons(), ["no-worker", "no-worker", "no-worker", "dependency"]);
});

test("a schedule is paused, started once and resumed", async (t) => {
  const { link } = await setUp(t, configuredHub(t, NIGHTLY));
  const schedule = async () => (await link.queues())[0].schedules[0];
  const active = await schedule();
  assert.equal(await link.pauseSchedule("nightly"), undefined);
  assert.deepEqual(await schedule(), { id: "nightly", recurrence: active.recurrence, skipped: 0, isPaused: true });
  const { key, name, stage } = await link.startSchedule("nightly");
  assert.match(key, /^nightly.*\+extra$/);
  assert.deepEqual([name, stage], ["train", "queued"]);
  await assert.rejects(link.startSchedule("nightly"), { message: `the schedule's job \`${key}\` has not finished: wait for it, or abort it` });
  assert.equal(await link.resumeSchedule("nightly"), undefined);
  assert.deepEqual(await schedule(), active);
  await assert.rejects(link.pauseSchedule("nightly", { timout: 1 }), /unknown option `timout`/);
});

test("a queue shows its rates and an unreachable worker, and each job why it waits", async (t) => {
  const { link, work } = await setUp(t, configuredHub(t, '[hub.jobs.train]\nrate = "1/h"\nrate-per-key = "1/min"'));
  await link.add("train", keyed("a", "b"));
  const train = t.mock.fn(never);
  const worker = await work(train);
  await eventually(() => train.mock.callCount() === 1);
  assert.equal((await link.status("train", "b")).waitReason, "rate");
  await crash(worker);
  await eventually(async () => (await link.status("train", "a")).waitReason === "unreachable-worker");
  const [{ rate, ratePerKey, workers }] = await link.queues();
  assert.deepEqual([rate, ratePerKey, workers], ["1/h", "1/min", [{ app: "worker", running: 1, slots: 0, isUnreachable: true }]]);
});

test("results and batches count the outcomes that were evicted", async (t) => {
  const { link, work } = await setUp(t, configuredHub(t, "[hub]\nmax-results = 2\n[hub.jobs.train]\nconcurrency = 1"));
  await link.add("train", keyed("bad", "b", "c", "d", "e"), { batch: "june" });
  await work((key) => (key === "bad" ? Promise.reject(new Error("broken")) : key));
  await eventually(async () => (await link.batches())[0].lost === 3);
  assert.equal((await link.batches())[0].lostUnsuccessful, 1);
  const results = link.results({ batch: "june", pageSize: 1 });
  assert.deepEqual([(await Array.fromAsync(results)).map(({ result }) => result), results.lost], [["d", "e"], 3]);
});

test("the count of lost outcomes outlasts a page without it, and starts again with each loop", async () => {
  const pages = [{ lost: 2, next: 1 }, { lost: 3, next: 2 }, {}, {}];
  const { link } = await pair({ abilities: { "NApp.results": () => ({ jobs: [], denied: 0, ...pages.shift() }) } });
  const results = link.results({ batch: "june" });
  for (const lost of [3, 0]) assert.deepEqual([await Array.fromAsync(results), results.lost], [[], lost]);
});

test("no jobs make a batch only with `allowEmpty`, and that batch has succeeded", async (t) => {
  const { link, work } = await setUp(t);
  await link.add("train", [], { batch: "june" });
  assert.deepEqual(await link.batches(), []);
  assert.deepEqual(await link.add("train", [], { batch: "june", allowEmpty: true }), { created: 0, existing: 0, conflicts: [] });
  await work((key) => key);
  assert.equal(await link.run("train", "merge", { after: "june" }).response(), "merge");
});

test("`allowEmpty` is checked, and sent only without jobs", async () => {
  const sent = [];
  const peer = { request: async (_, [header]) => (sent.push(header.allowEmpty), { created: 1, existing: 0, conflicts: [] }) };
  for (const jobs of [keyed("k"), []]) await add(peer, "train", jobs, { batch: "june", allowEmpty: true });
  await assert.rejects(add(peer, "train", [], { allowEmpty: true }), /`allowEmpty` needs a `batch`/);
  await assert.rejects(add(peer, "train", [], { batch: "june", allowEmpty: "no" }), /must be a boolean/);
  assert.deepEqual(sent, [undefined, true]);
});
