// @ts-check
// BullMQ's side of the job workloads. `../bench/src/jobs/bullmq.rs` runs `node jobs.js work|submit PORT LOAD`.

import { randomUUID } from "node:crypto";
import { performance } from "node:perf_hooks";
import process from "node:process";

import { Queue, QueueEvents, Worker } from "bullmq";
import { Redis } from "ioredis";

const [role, port, json] = process.argv.slice(2);
/** @type {{warm_up: number, count: number, callers: number, slots: number, has_random_keys: boolean}} */
const load = JSON.parse(json);
const options = { connection: new Redis({ host: "127.0.0.1", port: Number(port), maxRetriesPerRequest: null }) };
const ARGUMENT = "x".repeat(64);

/** @returns {Promise<boolean>} Resolves once the worker is connected. */
async function work() {
  await new Worker("echo", async (job) => job.data, { ...options, concurrency: load.slots }).waitUntilReady();
  return true;
}

/** @returns {Promise<number>} Jobs per second, from submission to result. */
async function submit() {
  const queue = new Queue("echo", options).setMaxListeners(0);
  // By default it skips the events before its first read, and the callers of those jobs would wait forever.
  const events = new QueueEvents("echo", { ...options, lastEventId: "0-0" });
  await events.waitUntilReady();
  let submitted = 0;

  /** @param {number} total */
  async function call(total) {
    while (submitted < total) {
      submitted += 1;
      const job = await queue.add("echo", ARGUMENT, { jobId: load.has_random_keys ? randomUUID() : `job-${submitted}` });
      if ((await job.waitUntilFinished(events)) !== ARGUMENT) throw new Error(`wrong result for ${job.id}`);
    }
  }
  /** @param {number} total */
  const runUntil = (total) => Promise.all(Array.from({ length: load.callers }, () => call(total)));

  await runUntil(load.warm_up);
  const start = performance.now();
  await runUntil(load.warm_up + load.count);
  return (load.count * 1000) / (performance.now() - start);
}

process.stdout.write(`${await (role === "work" ? work() : submit())}\n`);
