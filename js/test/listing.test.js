// Acceptance, status, listing, concurrency limits and draining without a hub.

import assert from "node:assert/strict";
import { test } from "node:test";

import { pair } from "./apps.js";
import { eventually, member, run, server } from "./network.js";
import { watch } from "./scenario.js";

async function wait(_, { inputs, pausePoint }) {
  for await (const input of inputs) return input;
  return pausePoint();
}

test("a Rust worker's job is accepted, listed, paused and aborted", async (t) => {
  const { target } = await server(t, (address) => ["serve", address]);
  const link = await (await member(t, undefined, "caller")).connect(target);
  assert.equal(await link.status("countdown", "k"), undefined);
  await link.run("countdown", { from: 1e6, ms: 5 }, { key: "k" }).accepted();
  await assert.rejects(link.run("countdown", { from: 1 }, { key: "k" }).accepted(), { reason: "key-in-use" });
  const [job] = await link.jobs();
  assert.deepEqual([job.name, job.key, job.from], ["countdown", "k", "caller"]);
  for (const [action, stage] of [["pause", "paused"], ["abort", "ended"]]) {
    await link.steer(job, action);
    assert.equal((await link.status("countdown", "k")).stage, stage);
  }
});

test("a job that would end with its caller is not accepted before it succeeds", async () => {
  const { link } = await pair({ jobs: { wait } });
  const job = link.run("wait");
  const accepted = watch(job.accepted());
  await link.jobs();
  assert.equal(accepted.state, "pending");
  await job.signal(1);
  await job.accepted();
});

test("jobs beyond atMost wait in order, and an aborted one never starts", async () => {
  const { worker, link } = await pair();
  const started = [];
  worker.job("wait", (key, context) => (started.push(key), wait(key, context)), { atMost: 1 });
  const [a, b, c] = ["a", "b", "c"].map((key) => link.run("wait", key, { key }));
  assert.deepEqual((await link.jobs()).map(({ state, place }) => [state, place]), [["runs", undefined], ["waits", 1], ["waits", 2]]);
  await b.abort();
  await assert.rejects(b.response(), { kind: "aborted", message: "the job was aborted" });
  await Promise.all([c.signal(3), a.signal(1)]);
  assert.deepEqual([await c.response(), started, (await link.status("wait", "a")).stage], [3, ["a", "c"], "succeeded"]);
  assert.throws(() => worker.job("wait", wait, { atMost: 0 }), RangeError);
});

test("only an operator sees and controls the jobs of other callers", async (t) => {
  const { link, address } = await pair({ jobs: { wait }, operators: ["admin/*"] });
  const job = link.run("wait", {}, { key: "private" });
  await job.accepted();
  const other = await (await member(t)).connect(address);
  assert.deepEqual(await other.jobs(), []);
  await assert.rejects(other.steer(job, "abort"), { kind: "not-found" });
  assert.match(await run("jobs", "-t", address, "--as", "admin/1"), /private/);
  await run("abort", "private", "-t", address, "--as", "admin/2");
  await assert.rejects(job.response(), { kind: "aborted" });
});

test("drain refuses new work and waits for running handlers, until its timeout", async () => {
  const { worker, link } = await pair({ jobs: { wait } });
  const job = link.run("wait");
  await eventually(() => job.state.isAccepted);
  const drained = worker.drain();
  await assert.rejects(link.run("wait").response(), { payload: { error: "the worker is draining", isUnavailable: true } });
  await job.signal(1);
  assert.deepEqual([await job.response(), await drained], [1, true]);

  const stuck = await pair({ jobs: { wait } });
  await stuck.link.run("wait", {}, { key: "k" }).accepted();
  assert.equal(await stuck.worker.drain({ timeout: 1 }), false);
});

test("drain answers running ability calls, even more than the send window holds", async () => {
  const finish = [];
  const { worker, link } = await pair({ abilities: { slow: (n) => new Promise((resolve) => finish.push(() => resolve(n))) } });
  const numbers = Array.from({ length: 1100 }, (_, n) => n);
  const calls = Promise.all(numbers.map((n) => link.request("slow", n)));
  await eventually(() => finish.length === numbers.length);
  const drained = worker.drain();
  await assert.rejects(link.request("slow"), { payload: { error: "the worker is draining", isUnavailable: true } });
  for (const resolve of finish) resolve();
  assert.deepEqual([await calls, await drained], [numbers, true]);
});

test("atMost on an ability logs a warning, and the declaration stays valid", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const { worker, link } = await pair();
  worker.ability("add", () => {}, { atMost: 2 });
  worker.ability("sub", () => {}, { description: "subtracts" });
  assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [["nacp: `atMost` is ignored for the ability `add`: only jobs can be limited"]]);
  assert.deepEqual((await link.introduce()).abilities, [{ name: "add", description: "add" }, { name: "sub", description: "subtracts" }]);
});
