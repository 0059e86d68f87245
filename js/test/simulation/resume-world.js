// Runs a page through deploys, crashes, cuts and outages. Each resumed download delivers its items once and in order (specification,
// section 17.10), and the page leaves a draining server without harm to its calls (section 4.10).

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator, cut } from "./simulator.js";

import { getEventListeners, once } from "node:events";

import { ClientApp } from "../../src/client/client-app.js";
import { WebChannel } from "../../src/transport/channel.js";
import { NApp, resume } from "../../nacp.js";

/** Milliseconds in which the apps must recover from all faults. */
const RECOVERY = 300_000;
const SETTINGS = { grace: 30_000, heartbeatInterval: 20_000 };
/** Calls wait for so long, which exceeds any series of deploys. */
const CALL_TIMEOUT = 200_000;
/** How a draining Rust server ends a watch or a resumable download. */
const DRAINED = { isOk: false, whyNotOk: "processor-rejected", payload: { error: "draining", isUnavailable: true, hasStarted: true, isDraining: true } };
const FAULTS = new Set(["crash", "cut", "outage"]);

const sleep = (time) => time > 0 && new Promise((resolve) => setTimeout(resolve, time));

export class ResumeWorld extends Simulator {
  #signal = new AbortController().signal;
  #page = { process: this.spawn() };
  #downloads = [];
  #watches = [];
  #calls = [];
  /** The last is the newest. A drain never ends, as if another user's work kept it going, so only a departure leads to a successor. */
  #servers = [];
  #isReplacing = false;
  #outages = 0;

  /** Throws at the first violation, with the trace. */
  async run() {
    const page = this.#page;
    this.#startServer();
    page.process.queue("input", () => this.#connect());
    for (const { wait, ...step } of this.plan.steps.filter(({ kind }) => this.plan.hasFaults || !FAULTS.has(kind))) {
      await this.wait(wait);
      this.log(JSON.stringify(step));
      this[step.kind](step);
    }
    await this.#expect("the server returns", () => !this.#isReplacing);
    await this.#expect("4.10: each watch reaches the newest server", () => this.#watches.every(({ latest }) => latest === this.#servers.length));
    await this.#expect("17.10: each download gets its items", () => this.#downloads.every(({ taken, length, hasLeft }) => hasLeft || taken === length));
    for (const { n, isEndless } of this.#downloads) if (isEndless) this.leave({ age: this.#downloads.length - 1 - n });
    await this.#expect("17.10: each download ends", () => this.#downloads.every(({ hasEnded }) => hasEnded));
    await this.#expect("each call ends", () => this.#calls.every(({ hasEnded }) => hasEnded));
    page.process.queue("program", () => this.#watches.forEach((watch) => watch.close()));
    await this.#expect("no handler remains", () => this.#servers.every(({ runs }) => runs.size === 0) && page.app.streamLedger.apps === 0);
    if (getEventListeners(this.#signal, "abort").length > 0) this.violate("a download has left its listener");
    page.process.queue("program", () => page.app.close());
    await this.#expect("no timer or memory remains", () => page.process.timers.size + page.app.memory.total === 0);
  }

  download({ length, writeTime, readTime, isEndless }) {
    const download = { n: this.#downloads.length, length, readTime, isEndless, taken: 0 };
    this.#downloads.push(download);
    const open = (last = 0) => {
      if (last !== download.taken) this.violate(`17.10: download ${download.n} reopens after ${last}, but ${download.taken} was taken`);
      return this.#page.app.server.stream("count", { after: last, length, writeTime, isEndless }, { signal: this.#signal });
    };
    this.#page.process.queue("program", async () => {
      download.items = resume(open, { signal: this.#signal });
      await this.#read(download).catch((error) => download.hasLeft || this.violate(`17.10: download ${download.n} fails: ${error.stack}`));
      download.hasEnded = true;
    });
  }

  leave({ age }) {
    const download = this.#downloads.at(-1 - age);
    if (download) this.#page.process.queue("program", () => Object.assign(download, { hasLeft: true }).items.return());
  }

  watch() {
    this.#page.process.queue("program", () => this.#watches.push(this.#page.app.server.watch("version")));
  }

  call({ work }) {
    const call = { n: this.#calls.length, work, starts: 0 };
    this.#calls.push(call);
    this.#page.process.queue("program", async () => {
      await this.#page.app.server.request("call", call.n, { timeout: CALL_TIMEOUT }).catch((error) => {
        if (!this.plan.hasFaults) this.violate(`4.10: call ${call.n} fails in a deploy: ${error.stack}`);
        if (call.starts > 0 && !error.mayHaveRun) this.violate(`call ${call.n} has run, but its error denies that`);
      });
      call.hasEnded = true;
    });
  }

  /** Until the successor starts, a dial reaches the draining server or is refused. */
  deploy({ gap, isListening }) {
    const host = this.#retire(gap);
    if (host && !isListening) this.network.hosts.delete("server");
    host?.process.queue("program", () => {
      host.app.handlers.drain();
      for (const run of host.runs) {
        run.answer(DRAINED);
        run.stop("terminated");
      }
    });
  }

  crash({ gap }) {
    const host = this.#retire(gap);
    if (!host) return;
    host.process.kill();
    host.runs.clear();
    for (const socket of this.network.socketsOf(host)) socket.release();
    this.network.hosts.delete("server");
  }

  cut({ how }) {
    for (const socket of this.network.socketsOf(this.#page)) {
      if (how === "silent") socket.isMuted = true;
      else cut(socket, how === "noticed");
    }
  }

  outage({ time }) {
    this.#outages += 1;
    this.network.faults.set("server", "ignore");
    this.cut({ how: "noticed" });
    this.clock.setTimeout(() => --this.#outages === 0 && this.network.faults.clear(), time);
  }

  async #expect(rule, holds) {
    await this.advance(RECOVERY, holds);
    if (!holds()) this.violate(`violated: ${rule}`);
    await this.settle();
  }

  async #read(download) {
    for await (const item of download.items) {
      this.log(`download ${download.n} reads ${item}`);
      if (item !== ++download.taken) this.violate(`17.10: download ${download.n} reads ${item} instead of ${download.taken}`);
      await sleep(download.readTime);
    }
    if (download.isEndless || download.taken !== download.length) this.violate(`17.10: download ${download.n} ends early, after ${download.taken} items`);
  }

  /** Returns the newest server and schedules its successor, unless that is scheduled already. */
  #retire(gap) {
    if (this.#isReplacing) return undefined;
    this.#isReplacing = true;
    this.clock.setTimeout(() => this.#startServer(), gap);
    return this.#servers.at(-1);
  }

  #connect() {
    const app = (this.#page.app = new ClientApp(SETTINGS));
    app.open = (_, signal) => this.network.dial(this.#page, "server", signal);
    app.onwarning = ({ reason }) => reason === "not-accepted" && this.violate("an attempt is reported as a lost job");
    app.onchange = () => {
      this.log(`the page is ${app.state}`);
      if (app.state === "offline" && !app.error && !this.plan.hasFaults) this.violate("4.10: the page is offline before a dial has failed");
    };
    app.start("server@server");
  }

  #startServer() {
    const host = { process: this.spawn(), runs: new Set(), accept: (socket) => host.app.accept(new WebChannel(socket)) };
    const version = this.#servers.push(host);
    this.#isReplacing = false;
    this.network.hosts.set("server", host);
    host.process.queue("input", () => {
      host.app = new NApp("server", { ...SETTINGS, abilities: { call: (n) => this.#work(this.#calls[n]) } });
      host.app.onwarning = () => {};
      host.app.stream("count", (argument, run) => tracked(host.runs, run, count(argument, run)));
      host.app.stream("version", (_, run) => tracked(host.runs, run, constant(version, run)));
    });
  }

  async #work(call) {
    this.log(`call ${call.n} starts`);
    if (++call.starts > 1) this.violate(`4.10: call ${call.n} runs twice`);
    await sleep(call.work);
  }
}

async function* tracked(runs, run, items) {
  runs.add(run);
  try {
    yield* items;
  } finally {
    runs.delete(run);
  }
}

async function* count({ after, length, writeTime, isEndless }, { signal }) {
  for (let item = after + 1; item <= length; item++) {
    await sleep(writeTime);
    yield item;
  }
  if (isEndless && !signal.aborted) await once(signal, "abort");
}

async function* constant(value, { signal }) {
  yield value;
  if (!signal.aborted) await once(signal, "abort");
}
