// JavaScript callers and workers at the Rust hub.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { crash, eventually, hub, member, run } from "./network.js";

/** Checkpoints each input, until it is `finish` or `fail`. */
async function* train(_, { attempt, key, lastCheckpoint, inputs, checkpoint, log, signal }) {
  log(`attempt ${attempt}\n`);
  yield `attempt ${attempt}`;
  for await (const input of inputs) {
    if (input === "finish") return { attempt, key, resumedFrom: lastCheckpoint ?? null };
    if (input === "fail") throw new Error("out of memory");
    await checkpoint(input);
    yield input;
  }
  throw signal.reason;
}

async function setUp(t, ...options) {
  const server = await hub(t, "--job", "train", ...options);
  const link = await (await member(t, undefined, "caller")).connect(server.target);
  const worker = async (name, handler = train) => {
    const app = await member(t, undefined, name);
    app.job("train", handler, { atMost: 1 });
    await app.connect(server.target);
    return app;
  };
  const attempts = async () => (await link.status("train", "k")).attempts.map(({ worker, end }) => `${worker} ${end}`);
  return { server, link, worker, attempts };
}

async function reaches(job, wanted) {
  for await (const update of job) if (update === wanted) return;
  assert.fail(`the job ended with ${JSON.stringify(await job.response())}`);
}

/** Starts the job `k`, and has it store the checkpoint 7. */
async function checkpointed(link) {
  const job = link.run("train", {}, { key: "k" });
  await reaches(job, "attempt 1");
  await job.signal(7);
  await reaches(job, 7);
  return job;
}

test("jobs are accepted without a worker, listed in pages, and run in order later", async (t) => {
  const { link, worker } = await setUp(t);
  await link.run("train", 1, { key: "a" }).accepted();
  assert.equal((await link.enqueue("train", 2, { key: "b" })).stage, "queued");
  await link.enqueue("train", 3, { key: "c" });
  await assert.rejects(link.run("trian", 1, { key: "a" }).accepted(), { kind: "not-found" });
  assert.deepEqual((await Array.fromAsync(link.history({ stages: ["queued"], pageSize: 2 }))).map(({ key }) => key), ["c", "b", "a"]);
  assert.equal(await link.status("train", "unknown"), undefined);
  const seen = [];
  await worker("one", (n) => (seen.push(n), seen));
  assert.deepEqual(await link.join("train", "c").response(), [1, 2, 3]);
  const [{ succeeded, workers }] = await link.queues();
  assert.deepEqual([succeeded, workers], [3, [{ app: "one", running: 0, slots: 1 }]]);
});

test("the log text beside a refused checkpoint is stored once", async (t) => {
  const { link, worker } = await setUp(t, "--max-value-bytes", "1000");
  await worker("one", (_, { log, checkpoint }) => {
    log("saving\n");
    return checkpoint("x".repeat(1001)).catch(({ reason }) => reason);
  });
  assert.equal(await link.run("train", {}, { key: "k" }).response(), "limit-reached");
  assert.equal((await link.log({ key: "k" })).text, "saving\n");
});

for (const [how, stop, end, ...options] of [
  ["is lost", crash, "lost", "--lease", "2s"],
  ["drains", (app) => app.drain(), "handed-over"],
  ["closes", (app) => app.close(), "handed-over"],
]) {
  test(`when a worker ${how}, another resumes from its checkpoint`, async (t) => {
    const { link, worker, attempts } = await setUp(t, ...options);
    const first = await worker("one");
    const job = await checkpointed(link);
    await worker("two");
    await stop(first);
    await reaches(job, "attempt 2");
    await job.signal("finish");
    assert.deepEqual(await job.response(), { attempt: 2, key: "k", resumedFrom: 7 });
    assert.deepEqual(await attempts(), [`one ${end}`, "two succeeded"]);
    assert.equal((await link.log(await link.status("train", "k"))).text, "attempt 1\nattempt 2\n");
  });
}

test("a worker that returns after its lease is fenced", async (t) => {
  const { server, link, worker } = await setUp(t, "--lease", "2s");
  let context;
  const first = await worker("one", (_, given) => once((context = given).signal, "abort"));
  const job = link.run("train", {}, { key: "k" });
  await eventually(() => context);
  context.link.giveUp("no-route");
  context.link.drop("peer-gone");
  const refused = assert.rejects(context.checkpoint("stale"), { reason: "superseded" });
  await worker("two");
  await reaches(job, "attempt 2");
  await first.connect(server.target);
  await refused;
  await job.signal("finish");
  assert.deepEqual([context.signal.reason.kind, (await job.response()).attempt], ["superseded", 2]);
});

test("an attempt continues across a restart of the hub", async (t) => {
  const { server, link, worker, attempts } = await setUp(t);
  await worker("one", async (_, { checkpoint }) => {
    await server.kill();
    await Promise.all([checkpoint(1), server.restart()]);
    return "done";
  });
  assert.equal(await link.run("train", {}, { key: "k" }).response(), "done");
  assert.deepEqual(await attempts(), ["one succeeded"]);
});

test("a failed job is retried from its checkpoint", async (t) => {
  const { link, worker } = await setUp(t);
  await worker("one");
  const job = await checkpointed(link);
  await job.signal("fail");
  await assert.rejects(job.response(), { message: "out of memory" });
  await link.retry(await link.status("train", "k"));
  const again = link.join("train", "k");
  await reaches(again, "attempt 2");
  await again.signal("finish");
  assert.deepEqual(await again.response(), { attempt: 2, key: "k", resumedFrom: 7 });
});

test("pause, resume and abort pass through the hub", async (t) => {
  const { link, worker, attempts } = await setUp(t);
  await worker("one");
  const job = await checkpointed(link);
  await job.pause();
  await job.signal(8);
  await eventually(() => job.state.isPaused);
  await job.resume();
  await job.signal(9);
  await reaches(job, 9);
  await job.abort();
  await assert.rejects(job.response(), { kind: "aborted" });
  assert.deepEqual(await attempts(), ["one aborted"]);
});

test("a job whose child was aborted has failed, and is retried", async (t) => {
  const { link, worker, attempts } = await setUp(t, "--job", "child", "--retries", "1", "--retry-delay", "1ms");
  await worker("one", async (_, { link, attempt }) => {
    if (attempt > 1) return "done";
    const child = link.run("child", {}, { key: "child" });
    await child.accepted();
    await child.abort();
    return child.response();
  });
  assert.equal(await link.run("train", {}, { key: "k" }).response(), "done");
  assert.deepEqual(await attempts(), ["one failed", "one succeeded"]);
});

test("log and retry find a job by its key or a handle, and do not guess among names", async (t) => {
  const { link, worker } = await setUp(t, "--job", "other");
  await worker("one", (_, { log, attempt }) => (log(`${attempt};`), assert.fail()));
  await assert.rejects(link.run("train", {}, { key: "k" }).response());
  assert.equal((await link.log({ key: "k" })).text, "1;");
  await link.retry({ key: "k" });
  const joined = link.join("train", "k");
  await assert.rejects(joined.response());
  await link.enqueue("other", {}, { key: "k" });
  assert.deepEqual([(await link.log(joined)).text, (await link.log({ name: "train", key: "k" })).text], ["1;2;", "1;2;"]);
  await assert.rejects(link.retry({ key: "k" }), { message: "2 jobs have the key `k`: give the job's `name` or `id`" });
  await assert.rejects(link.log({ key: "unknown" }), { kind: "not-found" });
  await assert.rejects(link.log({}), TypeError);
  for (const maxAgeMs of [60_000.5, Infinity]) assert.equal((await Array.fromAsync(link.history({ maxAgeMs }))).length, 2);
});

test("enqueue delivers headers and reports whether it created the job, and the record names who aborted and retried it", async (t) => {
  const { link, worker } = await setUp(t);
  const enqueue = async () => (await link.enqueue("train", {}, { key: "k", headers: { tenant: "t" } })).isCreated;
  assert.deepEqual([await enqueue(), await enqueue()], [true, false]);
  assert.equal(await link.controlJob({ key: "k" }, "abort"), "aborted");
  assert.equal((await link.status("train", "k")).abortedBy, "caller");
  assert.equal((await link.retry({ key: "k" })).retriedBy, "caller");
  await worker("one", (_, { headers }) => headers.tenant);
  assert.equal(await link.join("train", "k").response(), "t");
  assert.equal(await link.controlJob({ key: "k" }, "abort"), "succeeded");
});

test("an attempt that times out stops before the next starts, which gets its last checkpoint", async (t) => {
  const { link, worker, attempts } = await setUp(t, "--attempt-timeout", "1s", "--retries", "1", "--retry-delay", "1ms", "--lease", "4s");
  await worker("one", async (_, { attempt, signal, checkpoint, lastCheckpoint }) => {
    if (attempt > 1) return lastCheckpoint;
    await once(signal, "abort");
    await checkpoint("last words");
  });
  assert.equal(await link.run("train", {}, { key: "k" }).response(), "last words");
  assert.deepEqual(await attempts(), ["one timed-out", "one succeeded"]);
});

test("a job without a key is found under the key of its handle", async (t) => {
  const { link } = await setUp(t);
  const job = link.run("train");
  const { key } = job;
  await job.accepted();
  assert.equal((await link.status("train", key)).id, job.id);
});

test("a job is found by its key behind more than 1000 others", async (t) => {
  const { link } = await setUp(t);
  await link.add("train", Array.from({ length: 1101 }, (_, n) => ({ key: `${n}` })));
  for (const key of ["0", "1100"]) {
    await link.controlJob({ key }, "abort");
    assert.equal((await link.status("train", key)).stage, "aborted");
  }
  assert.equal((await Array.fromAsync(link.history({ stages: ["queued"] }))).length, 1099);
});

test("results and progress keep the value of a big integer", async (t) => {
  const { server, link, worker } = await setUp(t);
  const value = [2n ** 40n, -(2n ** 53n), 2n ** 63n];
  const json = "[1099511627776,-9007199254740992,9223372036854775808]";
  await worker("one", async (_, { progress, inputs }) => (progress(value), await inputs.next(), value));
  const job = link.run("train", {}, { key: "k" });
  assert.deepEqual((await job.next()).value, [2 ** 40, -(2n ** 53n), 2n ** 63n]);
  await job.signal(1);
  assert.equal((await run("result", "k", "-t", server.target)).replace(/\s/g, ""), json);
});

test("a queued job is never shown as running while it is resubmitted to a restarted hub", async (t) => {
  const { target, kill, restart } = await hub(t, "--job", "film");
  const link = await (await member(t, undefined, "caller")).connect(target);
  const job = link.run("film", 7, { key: "k" });
  await eventually(() => job.state.place === 1);
  const places = new Set();
  job.onstate = ({ place }) => places.add(place);
  await kill();
  await restart();
  await eventually(() => places.has(1));
  assert.deepEqual([...places], [1]);
});

test("while the hub is down every call ends by its timeout, and an idle caller recovers after its grace period", async (t) => {
  const server = await hub(t, "--job", "train");
  const app = await member(t, server.target, "caller");
  const [link] = app.links.values();
  const idle = await (await member(t, undefined, "idle", { grace: 1 })).connect(server.target);
  await server.kill();
  await eventually(() => link.state === "offline" && idle.state === "dropped");
  const [options, job] = [{ timeout: 1 }, { name: "train", key: "k" }];
  await Promise.all([
    ...["jobs", "queues", "members", "introduce"].map((method) => link[method](options)),
    ...["log", "retry"].map((method) => link[method](job, options)),
    ...["history", "results"].map((method) => Array.fromAsync(link[method]({}, options))),
    ...[{}, { key: "k" }].map((more) => link.run("train", {}, { ...options, ...more }).accepted()),
    ...[{}, { priority: 1 }].map((more) => link.enqueue("train", {}, { ...options, key: "k", ...more })),
    link.join("train", "k", options).response(),
    link.status("train", "k", options),
    link.controlJob(job, "abort", options),
    link.add("train", [{ key: "k" }], options),
    link.select({}, "abort", options),
    link.batches({}, options),
    link.pauseQueue("train", options),
  ].map((call) => assert.rejects(call, { reason: "timeout" })));
  await server.restart();
  await idle.online();
  assert.deepEqual(await Array.fromAsync(idle.history()), []);
});

test("a permanent failure is not retried", async (t) => {
  const { link, worker, attempts } = await setUp(t, "--retries", "3");
  await worker("one", () => Promise.reject(Object.assign(new Error("no such file"), { kind: "permanent" })));
  await assert.rejects(link.run("train", {}, { key: "k" }).response(), { kind: "permanent", message: "no such file" });
  assert.deepEqual(await attempts(), ["one failed"]);
});

test("the hub ends a detached join, whose handle can still abort the job", async (t) => {
  const { link } = await setUp(t);
  await link.enqueue("train", {}, { key: "k" });
  const job = link.join("train", "k");
  await job.accepted();
  const receive = t.mock.method(link, "receive");
  job.detach();
  const received = () => receive.mock.calls.map((call) => call.arguments[0]);
  const { payload } = await eventually(() => received().find(({ type, meta }) => type === "response" && meta.parentId === job.id));
  assert.deepEqual([payload.error, (await link.status("train", "k")).stage], ["the caller has stopped waiting", "queued"]);
  await job.abort();
  assert.equal((await link.status("train", "k")).stage, "aborted");
});
