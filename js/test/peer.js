// An app under Node that the tests of the Rust crates talk to: `node peer.js '{"name":"js","connect":"app@127.0.0.1:7000"}'`.
// It says where it listens, or that it is online, and ends when its input does.

import { once } from "node:events";
import { isDeepStrictEqual } from "node:util";

import { NApp } from "../nacp.js";
import { FieldApp } from "./field.js";

const { name, connect, reach, listen, isForeign, ...options } = JSON.parse(process.argv[2]);

/** How often each number was handled. */
const handled = [];
/** What became of the job that `start` submitted. */
let outcome;
/** How many calls of `poll` have started, and the `reason.kind` that ended each of those that have returned. */
const polls = { started: 0, ended: [] };
/** Drops the calls that `hold` has made. */
let held = new AbortController();

const abilities = {
  echo: (value) => value,
  add: ({ a, b }) => a + b,
  fail: () => {
    throw new Error("on purpose");
  },
  note: (n) => void handled.push(n),
  noted: () => handled,
  /** Waits until its caller gives up. */
  poll: async (_, { givenUp }) => {
    polls.started += 1;
    if (!givenUp.aborted) await once(givenUp, "abort");
    polls.ended.push(givenUp.reason.kind);
  },
  polls: () => polls,
  /** Drops the links that are lost next at once, and prints all changes. A short grace would also limit the introductions. */
  skipNextGrace: () => {
    const { grace } = app.options;
    app.options.grace = 1;
    app.onlink = (link) => {
      if (link.state === "dropped") app.options.grace = grace;
      console.log(`${link.state} ${link.app}`);
    };
  },

  /** The rest has this app ask the one that asks it. */
  ask: async ({ name, argument }, { caller }) => {
    return app.links.get(caller).request(name, argument).catch(({ reason, payload }) => ({ reason, payload }));
  },
  /** Makes `count` calls that stay open until `drop`. */
  hold: ({ name, count }, { link }) => {
    for (let n = 0; n < count; n++) link.request(name, n, { signal: held.signal }).catch(() => {});
  },
  drop: () => {
    held.abort();
    held = new AbortController();
  },
  flood: async (count, { caller }) => {
    const calls = Array.from({ length: count }, (_, n) => app.links.get(caller).request("add", { a: n, b: 1 }));
    return (await Promise.all(calls)).filter((sum, n) => sum === n + 1).length;
  },
  sequence: async (count, { caller }) => {
    for (let n = 0; n < count; n++) await app.links.get(caller).request("add", { a: n, b: 1 });
    return count;
  },
  number: async ({ count }, { caller }) => {
    const calls = Array.from({ length: count }, (_, n) => app.links.get(caller).request("note", n));
    return (await Promise.allSettled(calls)).filter(({ status }) => status === "fulfilled").length;
  },
  zoo: async (_, { caller }) => {
    const zoo = [0, -1, 2 ** 31, 2 ** 40, 1.5, "ä€😀", "", true, null, [], {}, { a: [{ b: 1 }] }, new Date(1.5e12)];
    const bytes = new Uint8Array([1, 2, 3]);
    const link = app.links.get(caller);
    const wrong = [];
    for (const value of zoo) if (!isDeepStrictEqual(await link.request("echo", value), value)) wrong.push(value);
    if (!Buffer.from(await link.request("echo", bytes)).equals(bytes)) wrong.push("bytes");
    return wrong;
  },
  large: async (length, { caller }) => {
    const sent = Buffer.alloc(length, "nacp");
    return Buffer.from(await app.links.get(caller).request("echo", sent)).equals(sent);
  },
  /** Has a job done, and says what became of it. */
  run: async ({ job, argument, key, signals = [] }, { caller }) => {
    const run = app.links.get(caller).run(job, argument, { key });
    const reports = [];
    for await (const report of run) {
      reports.push(report);
      const [kind, value] = signals.shift() ?? [];
      if (kind) await run[kind](value);
      // A paused job may send no further report.
      if (kind === "pause") await run.resume();
    }
    const answer = await run.response().then((result) => ({ result }), ({ reason, payload }) => ({ reason, payload }));
    return { reports, ...answer, missed: run.missed, isJoined: run.isJoined };
  },
  /** Submits the keyed job `film` to the caller, and returns once it is accepted. */
  start: async ({ argument, abortWhenLost }, { link }) => {
    const job = link.run("film", argument, { key: "k" });
    const read = [];
    job.onresume = (position) => read.push(position);
    if (abortWhenLost) link.onstate = (state) => state !== "online" && job.abort();
    outcome = (async () => {
      for await (const item of job) read.push(item);
      return job.response().then(() => ({ read }), ({ kind, reason }) => ({ read, kind, reason }));
    })();
    await new Promise((resolve) => (job.onstate = ({ isAccepted }) => isAccepted && resolve()));
  },
  outcome: () => outcome,
  offer: (name) => app.job(name, (value) => value),
  hear: async ({ pattern, count }, { caller }) => {
    const events = [];
    const subscription = await app.links.get(caller).subscribe(pattern);
    app.emit("js:hears", {});
    for await (const { name, payload } of subscription) if (events.push([name, payload]) === count) break;
    return events;
  },
  emit: ({ name, count }) => {
    for (let n = 0; n < count; n++) app.emit(name, n);
  },
};

const jobs = {
  /** Fails after its first checkpoint, and returns that in the next attempt. */
  async flaky(value, { attempt, checkpoint, lastCheckpoint }) {
    if (attempt > 1) return lastCheckpoint;
    await checkpoint(value + 1);
    throw new Error("on purpose");
  },
  /** Ignores an abort. */
  endless: () => new Promise(() => handled.push(0)),
  async *count({ to }, context) {
    for (let n = 1; n <= to; n++) {
      yield n;
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    return { counted: to, key: context.key ?? null };
  },
  /** Adds what it is sent, until that is nothing. */
  async sum(_, context) {
    let sum = 0;
    context.progress("ready");
    for await (const n of context.inputs) {
      if (n === 0) break;
      sum += n;
    }
    return sum;
  },
};

const App = isForeign ? FieldApp : NApp;
const app = new App(name, { abilities, jobs, ...options });
console.log(listen ? await app.listen(listen) : await app.connect(connect).then(() => reach && app.reach(reach)).then(() => "online"));
process.stdin.on("end", () => process.exit()).resume();
