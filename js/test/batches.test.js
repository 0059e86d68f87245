// Batches, results and selections (specification, section 16.8).

import assert from "node:assert/strict";
import { test } from "node:test";

import { pair } from "./apps.js";
import { configuredHub, eventually, hub, member } from "./network.js";
import { range } from "./scenario.js";

const numbered = (count) => range(count).map((n) => ({ key: `k${n}`, argument: n }));
const applied = (count) => ({ applied: count, skipped: 0, denied: 0 });

async function setUp(t, starting = hub(t, "--job", "square")) {
  const { target } = await starting;
  const connect = async (name) => (await member(t, undefined, name)).connect(target);
  const link = await connect("caller");
  /** Starts a worker whose first attempt fails for every tenth number. */
  const work = () => member(t, target, "worker", {
    jobs: { square: (n, { attempt }) => (n % 10 === 9 && attempt === 1 ? Promise.reject(new Error(`bad ${n}`)) : n * n) },
  });
  const reaches = (batch, counts) => eventually(async () => {
    const [info] = await link.batches({ batch });
    return Object.entries(counts).every(([stage, count]) => info[stage] === count);
  });
  return { link, connect, work, reaches };
}

test("a batch is submitted, retried and collected", async (t) => {
  const { link, work, reaches } = await setUp(t);
  await link.enqueue("square", 9, { key: "outside" });
  assert.deepEqual(await link.add("square", numbered(300), { batch: "june" }), { created: 300, existing: 0, conflicts: [] });
  await work();
  await reaches("june", { succeeded: 270, failed: 30 });
  assert.deepEqual(await link.add("square", numbered(300), { batch: "june" }), { created: 0, existing: 300, conflicts: [] });
  const [failed] = await Array.fromAsync(link.results({ batch: "june", stages: ["failed"] }));
  assert.deepEqual([failed.argument, failed.error.reason, failed.error.message, "result" in failed], [9, "processor-failed", "bad 9", false]);
  assert.deepEqual(await link.select({ batch: "june" }, "retry"), applied(30));
  await reaches("june", { succeeded: 300 });
  const results = await Array.fromAsync(link.results({ batch: "june" }));
  assert.deepEqual(results.map(({ record, argument, result }) => [record.key, argument, result]), range(300).map((n) => [`k${n}`, n, n * n]));
  assert.deepEqual((await Array.fromAsync(link.history({ batch: "june" }))).map(({ key }) => key), range(300).map((n) => `k${299 - n}`));
  assert.deepEqual((await Array.fromAsync(link.history({ id: results[7].record.id }))).map(({ key }) => key), ["k7"]);
  assert.equal((await link.status("square", "outside")).stage, "failed");
});

test("a confirmed dry run changes only the jobs that it has counted", async (t) => {
  const { link } = await setUp(t);
  await link.add("square", numbered(1100));
  const count = await link.select({}, "abort", { dryRun: true });
  await link.enqueue("square", 0, { key: "new" });
  await link.select({ key: "k5" }, "abort");
  const steps = [];
  assert.deepEqual(await count.confirm({ onprogress: (counts) => steps.push(counts.applied) }), { applied: 1099, skipped: 1, denied: 0 });
  assert.deepEqual([steps, (await link.status("square", "new")).stage], [[1000, 1099], "queued"]);
});

test("a selection continues over several steps, and a dry run changes nothing", async (t) => {
  const { link } = await setUp(t);
  await link.add("square", numbered(2100), { batch: "june" });
  assert.deepEqual(await link.select({ batch: "june" }, "abort", { dryRun: true }), applied(2100));
  assert.deepEqual(await link.select({ key: "k2099" }, "prioritize", { priority: 7 }), applied(1));
  const { stage, priority, place } = await link.status("square", "k2099");
  assert.deepEqual([stage, priority, place], ["queued", 7, 1]);
  assert.deepEqual(await link.select({}, "delete"), applied(0));
  const steps = [];
  assert.deepEqual(await link.select({ batch: "june" }, "abort", { onprogress: (counts) => steps.push(counts.applied) }), applied(2100));
  assert.deepEqual(steps, [1000, 2000, 2100]);
  assert.deepEqual(await link.select({ batch: "july" }, "delete"), { ...applied(0), isUnknownBatch: true });
  assert.deepEqual(await link.select({ name: "sqare" }, "delete"), { ...applied(0), isUnknownName: true });
  assert.deepEqual(await link.select({ batch: "june", stages: ["aborted"] }, "delete"), applied(2100));
  assert.deepEqual(await link.add("square", numbered(1)), { created: 1, existing: 0, conflicts: [] });
});

test("add names conflicting keys, and reports how far it got when the queue is full", async (t) => {
  const { link } = await setUp(t, hub(t, "--job", "square", "--max-jobs", "5"));
  await link.add("square", [{ key: "k0", argument: 0 }, { key: "k2", argument: "other" }]);
  const progress = [];
  await assert.rejects(link.add("square", numbered(9), { onprogress: (counts) => progress.push(counts) }), { reason: "limit-reached" });
  assert.deepEqual(progress, [{ created: 3, existing: 1, conflicts: ["k2"] }]);
});

test("add reads its jobs one request at a time, of up to 1000 jobs or 1 MiB", async () => {
  let read = 0;
  const requests = [];
  const add = ([, ...jobs]) => (requests.push([jobs.length / 2, read]), { created: jobs.length / 2, existing: 0, conflicts: [] });
  const { link } = await pair({ abilities: { "NApp.add": add } });
  async function* jobs(sizes) {
    for (const size of sizes) yield { key: `k${read++}`, argument: new Uint8Array(size) };
  }
  await link.add("square", jobs(Array(2001).fill(1)));
  assert.deepEqual(requests.splice(0), [[1000, 1001], [1000, 2001], [1, 2001]]);
  await link.add("square", jobs([2_000_000, 500_000, 500_000, 500_000]));
  assert.deepEqual(requests.map(([count]) => count), [1, 2, 1]);
});

test("values keep their types, null differs from absent, and headers reach the handler", async (t) => {
  const { target } = await hub(t, "--job", "echo");
  const link = await (await member(t)).connect(target);
  const values = [null, 2n ** 70n, new Map([[2, "b"], [1, "a"]]), range(125).reduce((inner) => [inner], 0)];
  await link.add("echo", values.map((argument, n) => ({ key: `k${n}`, argument })), { batch: "june", headers: { tenant: "t" } });
  assert.deepEqual((await Array.fromAsync(link.results())).map(Object.keys), values.map(() => ["record", "argument"]));
  await member(t, target, "worker", { jobs: { echo: (value, { headers }) => (headers.tenant === "t" ? value : "no header") } });
  await eventually(async () => (await link.batches())[0].succeeded === values.length);
  assert.deepEqual((await Array.fromAsync(link.results())).map(({ argument, result }) => [argument, result]), values.map((value) => [value, value]));
});

test("jobs that an app may see but not read or change are counted as denied", async (t) => {
  const tables = '[hub.jobs.square]\n[apps."*"]\nrun = ["square"]\n[apps.auditor]\nrun = []\nwatch = ["square"]';
  const { link, connect } = await setUp(t, configuredHub(t, tables));
  await link.add("square", numbered(300), { batch: "june" });
  const auditor = await connect("auditor");
  assert.deepEqual(await auditor.select({ batch: "june" }, "abort"), { applied: 0, skipped: 0, denied: 300 });
  assert.deepEqual((await Array.fromAsync(auditor.results({ key: "k0" }))).map(Object.keys), [["record"]]);
  const results = (await connect("colleague")).results({ batch: "june" });
  assert.deepEqual([await Array.fromAsync(results), results.denied], [[], 300]);
});

test("a mistake in a selection or a query is an error, and nothing is sent", async () => {
  const { link } = await pair();
  link.request = assert.fail;
  for (const [call, message] of [
    [() => link.select({ bach: "june" }, "delete"), /unknown filter field `bach`/],
    [() => link.select({ batch: undefined }, "delete"), /`batch` is empty or invalid/],
    [() => link.select({ name: null }, "delete"), /`name` is empty or invalid/],
    [() => link.select({ key: "" }, "delete"), /`key` is empty or invalid/],
    [() => link.select({ stages: [] }, "delete"), /`stages` is empty or invalid/],
    [() => link.select({ maxAgeMs: NaN }, "delete"), /`maxAgeMs` is empty or invalid/],
    [() => link.select(undefined, "delete"), /plain object/],
    [() => link.select(new Map([["batch", "june"]]), "delete"), /plain object/],
    [() => link.select(Promise.resolve({ batch: "june" }), "delete"), /plain object/],
    [() => link.select({}, "remove"), /unknown action `remove`/],
    [() => link.select({}, "delete", { dryrun: true }), /unknown option `dryrun`/],
    [() => link.select({}, "delete", { dryRun: null }), /must be a boolean/],
    [() => link.select({}, "delete", { priority: 1 }), /unknown option `priority`/],
    [() => link.select({}, "prioritize"), /32-bit integer/],
    [() => link.results({ stage: "failed" }), /unknown query field `stage`/],
    [() => Array.fromAsync(link.history({ batch: "june", stage: "failed" })), /unknown query field `stage`/],
    [() => link.batches({ name: "june" }), /unknown query field `name`/],
    [() => link.add("square", [{ key: "k", arg: 1 }]), /unknown job field `arg`/],
    [() => link.add("square", [{ argument: 1 }]), /`key` must be a string/],
    [() => link.pauseQueue("square", { timout: 1 }), /unknown option `timout`/],
  ]) await assert.rejects(async () => call(), message);
});

test("a hub's note of an unknown name or batch outlasts the first page", async () => {
  const answer = ({ cursor, range, name, batch, query = { name, batch } }) => {
    const first = { next: 1, range: 1, isUnknownName: query.name === "typo", isUnknownBatch: query.batch === "typo" };
    return { jobs: [], ...applied(0), ...(!cursor && !range && first) };
  };
  const { link } = await pair({ abilities: Object.fromEntries(["history", "find", "results", "select"].map((name) => [`NApp.${name}`, answer])) });
  for (const [query, notes] of [[{ name: "typo" }, { isUnknownName: true }], [{ batch: "typo" }, { isUnknownBatch: true }], [{ name: "square" }, {}]]) {
    for (const listing of [link.history(query), link.results(query)]) {
      assert.deepEqual(await Array.fromAsync(listing), []);
      assert.deepEqual([listing.isUnknownName, listing.isUnknownBatch], [notes.isUnknownName, notes.isUnknownBatch]);
    }
    assert.deepEqual(await link.select(query, "delete"), { ...applied(0), ...notes });
  }
});
