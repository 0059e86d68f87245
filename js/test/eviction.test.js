// The keys that evicted successes leave at a worker (specification, rules 15.3.14 and 15.3.15).

import assert from "node:assert/strict";
import { test } from "node:test";

import { EvictedKeys } from "../src/worker/evicted.js";
import { NApp } from "../nacp.js";
import { dialled, made, native } from "./apps.js";
import { ack, range, request, requestsTo, responseTo, scenario, virtualTime, watch } from "./scenario.js";

const DAY = 86_400_000;

/** A worker that retains one outcome. `run` returns the number of the run whose result it gets, or the kind of its error. */
async function worker(t) {
  const advance = virtualTime(t);
  let runs = 0;
  const pay = (fails) => (fails === true ? Promise.reject("declined") : ++runs);
  const { app, connect } = scenario(t, { jobs: { pay }, limits: { maxResults: 1 }, heartbeatInterval: Infinity, ackTimeout: Infinity });
  const wire = await connect();
  const ask = async (...message) => {
    const { id, meta, payload } = await responseTo(wire, request(wire, ...message));
    ack(wire, id);
    return meta.isOk ? payload : (payload.kind ?? payload.error);
  };
  return { app, advance, ask, run: (key, argument = 1) => ask("pay", argument, { kind: "event", key }) };
}

test("a success is returned for 24 hours", async (t) => {
  const { run, advance } = await worker(t);
  await run("a");
  await advance(DAY - 1);
  assert.equal(await run("a"), 1);
  await advance(1);
  assert.equal(await run("a"), 2);
});

test("an evicted success is `expired` to every request for the rest of its retention", async (t) => {
  const { ask, run, advance } = await worker(t);
  await run("a");
  await advance(1000);
  await run("b");
  await advance(DAY - 1001);
  const keyed = { kind: "event", key: "a" };
  const resubmit = (mode) => ask("NApp.resubmit", [{ name: "pay", mode, id: "other" }, 1], keyed);
  const requests = [run("a"), run("a", 2), ask("NApp.join", "pay", keyed), ...["reattach", "retry", "abort"].map(resubmit)];
  assert.deepEqual(await Promise.all(requests), Array(6).fill("expired"));
  assert.deepEqual((await ask("NApp.locate", { name: "pay", keys: ["a", "c"] })).jobs, ["succeeded", "unknown"]);
  await advance(1);
  assert.equal(await run("a"), 3);
});

test("an evicted failure leaves no key", async (t) => {
  const { run } = await worker(t);
  assert.deepEqual([await run("a", true), await run("b"), await run("a")], ["declined", 1, 2]);
});

test("the console gets the first eviction, and each that doubles their number", async (t) => {
  const { app, run } = await worker(t);
  app.onwarning = undefined;
  const warn = t.mock.method(console, "warn", () => {});
  for (const n of range(6)) await run(`${n}`);
  assert.deepEqual(warn.mock.calls.map(({ arguments: [line] }) => /^nacp: (\d) .*`limits.maxResults`$/.exec(line)[1]), ["1", "2", "4"]);
});

test("a caller that aborts a job whose success was evicted is not told that it was aborted", async () => {
  const { caller, wire, link } = await dialled();
  const job = link.run("pay", 1, { key: "a" });
  ack(wire, job.id);
  wire.cut();
  watch(job.abort());
  const next = await caller.dials();
  await next.admit(native("2"));
  await next.hears(({ meta }) => meta.target === "NApp.resubmit");
  next.answer(requestsTo(next, "NApp.resubmit")[0], { kind: "expired" }, { isOk: false, whyNotOk: "processor-failed" });
  await assert.rejects(job.response(), { kind: "expired" });
});

test("`delete` frees an outcome or an evicted key of the caller's own user, and an operator's those of all", async () => {
  let runs = 0;
  const options = { admit: (_, principal) => ({ principal }), operators: ["user:root"], jobs: { pay: () => ++runs }, limits: { maxResults: 1 } };
  const bank = Object.assign(made(NApp, "bank", options), { onwarning() {} });
  const address = await bank.listen("127.0.0.1:0");
  const [ann, bob, root] = await Promise.all(["ann", "bob", "root"].map((auth) => made(NApp, undefined, { auth }).connect(`bank@${address}`)));
  const run = (link) => link.run("pay", {}, { key: "k" }).response().catch(({ kind }) => kind);
  const remove = async (link, filter, more) => (await link.select({ key: "k", ...filter }, "delete", more)).applied;
  assert.deepEqual([await run(ann), await run(bob), await run(ann)], [1, 2, "expired"]);
  assert.deepEqual([await remove(ann, {}, { dryRun: true }), await remove(ann, { stages: ["failed"] }), await run(ann)], [1, 0, "expired"]);
  await assert.rejects(remove(ann, { batch: "june" }), { kind: "unsupported" });
  assert.deepEqual([await remove(ann, { name: "pay" }), await run(bob), await run(ann)], [1, 2, 3]);
  assert.deepEqual([await remove(root), await run(ann), await run(bob)], [2, 4, 5]);
});

test("a share displaces its own oldest key at half of the capacity, and the largest share loses one at the capacity", (t) => {
  let forgotten = 0;
  const evicted = new EvictedKeys(() => (forgotten += 1), 6);
  t.after(() => evicted.close());
  const keyOf = (key) => ({ scope: key[0], name: "pay", key });
  const keys = ["b1", "a1", "a2", "a3", "a4", "b2", "c1", "c2"];
  for (const key of keys) evicted.add(keyOf(key), key[0], Infinity);
  assert.deepEqual([keys.filter((key) => !evicted.has(keyOf(key))), forgotten], [["a1", "a2"], 2]);
});

test("expired keys are freed without a request, and do not count as forgotten", async (t) => {
  const advance = virtualTime(t);
  const evicted = new EvictedKeys(assert.fail);
  evicted.add({ scope: "ann", name: "pay", key: "k" }, "ann", 1_000_000);
  await advance(600_000);
  assert.deepEqual(evicted.scopes, ["ann"]);
  await advance(600_000);
  assert.deepEqual(evicted.scopes, []);
});
