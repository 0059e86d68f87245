// @ts-check
// BullMQ's side of the job workloads. `../bench/src/jobs/bullmq.rs` runs `node jobs.js work|submit|serve URL LOAD`.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { performance } from "node:perf_hooks";
import process from "node:process";
import { json as readJson } from "node:stream/consumers";

import { Queue, QueueEvents, Worker, createPostgresBackend, setDefaultBackendFactory } from "bullmq";
import { Redis } from "ioredis";

const [role, url, json] = process.argv.slice(2);
/** @type {{warm_up: number, count: number, callers: number, slots: number, has_random_keys: boolean}} */
const load = JSON.parse(json);
const isPostgres = url.startsWith("postgres:");
if (isPostgres) setDefaultBackendFactory(createPostgresBackend);
/** @type {{connection: any}} The default backend decides the type. */
const options = {
  connection: isPostgres ? { connectionString: url, migrate: role === "work" } : new Redis(url, { maxRetriesPerRequest: null }),
};
const ARGUMENT = "x".repeat(64);

/** @returns {Promise<boolean>} Resolves once the worker is connected. */
async function work() {
  await new Worker("echo", async (job) => job.data, { ...options, concurrency: load.slots }).waitUntilReady();
  return true;
}

/** @returns {Promise<(argument: unknown, jobId: string) => Promise<unknown>>} A function that runs a job, and returns its result. */
async function connect() {
  const queue = new Queue("echo", options).setMaxListeners(0);
  // By default it skips the events before its first read, and the callers of those jobs would wait forever.
  const events = new QueueEvents("echo", { ...options, lastEventId: "0" });
  await events.waitUntilReady();

  /**
   * On PostgreSQL, some completion events never arrive under concurrency. Waiting anew finds the stored result.
   * @param {import("bullmq").Job} job
   * @returns {Promise<unknown>}
   */
  async function result(job) {
    if (!isPostgres) return job.waitUntilFinished(events);
    return job.waitUntilFinished(events, 1000).catch((error) => {
      if (!/timed out/.test(error.message)) throw error;
      return result(job);
    });
  }

  return async (argument, jobId) => result(await queue.add("echo", argument, { jobId }));
}

/** @returns {Promise<number>} The port of an HTTP server that runs a job for each request, under its user's key. */
async function serve() {
  const run = await connect();
  const server = createServer(async (request, response) => {
    const jobId = `${request.headers.authorization} ${request.headers["idempotency-key"]}`;
    const result = await run(await readJson(request), jobId);
    response.setHeader("content-type", "application/json").end(JSON.stringify(result));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return /** @type {import("node:net").AddressInfo} */ (server.address()).port;
}

/** @returns {Promise<number>} Jobs per second, from submission to result. */
async function submit() {
  const run = await connect();
  let submitted = 0;

  /** @param {number} total */
  async function call(total) {
    while (submitted < total) {
      submitted += 1;
      const jobId = load.has_random_keys ? randomUUID() : `job-${submitted}`;
      if ((await run(ARGUMENT, jobId)) !== ARGUMENT) throw new Error(`wrong result for ${jobId}`);
    }
  }
  /** @param {number} total */
  const runUntil = (total) => Promise.all(Array.from({ length: load.callers }, () => call(total)));

  await runUntil(load.warm_up);
  const start = performance.now();
  await runUntil(load.warm_up + load.count);
  return (load.count * 1000) / (performance.now() - start);
}

process.stdout.write(`${await (role === "work" ? work() : role === "serve" ? serve() : submit())}\n`);
