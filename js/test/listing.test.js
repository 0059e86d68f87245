// Acceptance, status, listing, concurrency limits and draining without a hub.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NApp } from "../nacp.js";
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
  await assert.rejects(link.run("wait").response(), { payload: { error: "the worker is draining", isUnavailable: true, isDraining: true } });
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
  await assert.rejects(link.request("slow"), { payload: { error: "the worker is draining", isUnavailable: true, isDraining: true } });
  for (const resolve of finish) resolve();
  assert.deepEqual([await calls, await drained], [numbers, true]);
});

test("controlJob reports which side won the race between an abort and the job", async (t) => {
  const stubborn = (_, { signal }) => new Promise((resolve) => (signal.onabort = () => resolve("done")));
  const { link, address } = await pair({ operators: [], jobs: { wait, stubborn, quick: () => 1 } });
  const jobs = ["wait", "stubborn", "quick"].map((name) => link.run(name, {}, { key: name }));
  await jobs[2].response();
  assert.equal(await link.controlJob({ key: "wait" }, "resume"), undefined);
  assert.deepEqual(await Promise.all(jobs.map((job) => link.controlJob(job, "abort"))), ["aborted", "succeeded", "succeeded"]);
  await assert.rejects(link.steer(jobs[2], "abort"), { kind: "not-found" });
  await assert.rejects((await (await member(t)).connect(address)).controlJob(jobs[2], "abort"), { kind: "not-found" });
});

test("a submission learns whether it created the job", async () => {
  const { link } = await pair({ jobs: { wait } });
  const jobs = [link.run("wait", {}, { key: "k" }), link.run("wait", {}, { key: "k" }), link.join("wait", "k")];
  await Promise.all(jobs.map((job) => job.accepted()));
  assert.deepEqual(jobs.map(({ name, key, isCreated }) => [name, key, isCreated]), [["wait", "k", true], ["wait", "k", false], ["wait", "k", false]]);
  await jobs[0].signal(1);
  await jobs[0].response();
  const late = link.run("wait", {}, { key: "k" });
  await late.accepted();
  assert.equal(late.isCreated, false);
});

test("the kind of a nested error is never the handler's own", async () => {
  const fail = (kind) => Promise.reject(Object.assign(new Error("no"), { kind }));
  const parent = ([name, kind], { link }) => link.request(name, kind, { timeout: name === "slow" ? 1 : undefined });
  const { link, caller } = await pair({ jobs: { parent, fail } }, { abilities: { fail, slow: () => new Promise(() => {}) } });
  const payloadOf = (name, argument) => link.run(name, argument).response().catch(({ reason, payload: { errorId, ...payload } }) => errorId && { reason, ...payload });
  const nested = (error) => ({ reason: "processor-failed", error: `a request of the handler failed: ${error}` });
  for (const kind of ["bad-argument", "timed-out", "expired", "panicked"]) assert.deepEqual(await payloadOf("parent", ["fail", kind]), nested("no"));
  assert.deepEqual(await payloadOf("parent", ["missing"]), nested("no ability handler registered for 'missing'"));
  assert.deepEqual(await payloadOf("parent", ["slow"]), nested("the request timed out"));
  assert.deepEqual(await payloadOf("parent", ["fail", null]), { reason: "processor-failed", error: "no" });
  assert.deepEqual(await payloadOf("fail", "bad-argument"), { reason: "processor-failed", error: "no", kind: "bad-argument" });
  assert.deepEqual(await payloadOf("fail", "aborted"), { reason: "processor-failed", error: "no" });
  const draining = caller.drain();
  assert.deepEqual(await payloadOf("parent", ["fail"]), nested("the worker is draining"));
  await Promise.all([caller.close(), draining]);
});

test("an option that is undefined has its default", () => {
  assert.deepEqual(new NApp("app", { grace: undefined, ackTimeout: undefined }).options, new NApp("app").options);
});
