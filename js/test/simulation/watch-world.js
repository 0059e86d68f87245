// Opens and closes watches through cuts, crashes and drains. Those that stay open must end up with the newest value, and none may leak.

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator, cut } from "./simulator.js";
import { EventEmitter, getEventListeners, once } from "node:events";
import { WebChannel } from "../../src/transport/channel.js";
import { NApp } from "../../nacp.js";
import { Gateway } from "./gateway.js";

/** Milliseconds in which the apps must recover from all faults. */
const RECOVERY = 300_000;
const SETTINGS = { grace: 30_000, heartbeatInterval: 20_000, connectTimeout: RECOVERY };
/** How a draining Rust server ends a watch. */
const DRAINED = { isOk: false, whyNotOk: "processor-rejected", payload: { error: "draining", isUnavailable: true, hasStarted: true } };

export class WatchWorld extends Simulator {
  #signal = new AbortController().signal;
  #watchers = [];
  #hosts = {};
  #value = 0;
  #link;

  /** Throws at the first violation, with the trace. */
  async run() {
    const { gateway, steps } = this.plan;
    if (gateway) this.network.hosts.set("gateway", Object.assign(new Gateway(this, {}), gateway));
    this.#start("server", (host) => this.#serve(host));
    const client = this.#start("client", (host) => this.#connect(host));
    await this.#expect("the client gets its link", () => this.#link);
    for (const { wait, ...step } of steps) {
      await this.wait(wait);
      this.log(JSON.stringify(step));
      this[step.kind](step);
    }
    await this.#expect("the server returns", () => !this.#hosts.server.isEnding);
    const { server } = this.#hosts;
    await this.#expect("17.9: each watch has the newest value", () => this.#watchers.every((watcher) => this.#isCurrent(watcher)));
    await this.#expect("17.9: the server has one job for each watch", () => server.runs.size === this.#watchers.length);
    while (this.#watchers.length > 0) this.close({ index: 0 });
    await this.#expect("17.9: closing frees all streams", () => server.runs.size + server.app.streamLedger.apps + client.app.streamLedger.apps === 0);
    if (getEventListeners(this.#signal, "abort").length > 0) this.violate("a watch has left its listener");
    client.process.queue("program", () => client.app.close());
    await this.#expect("no timer or memory remains", () => client.process.timers.size + client.app.memory.total === 0);
  }

  open({ isRead, hasHeaderFunction }) {
    const watcher = { isRead, isConnected: false, read: -1 };
    this.#watchers.push(watcher);
    const flakyHeaders = () => new Promise((resolve, reject) => setTimeout(this.random() < 0.3 ? reject : resolve, 10, {}));
    this.#hosts.client.process.queue("program", () => {
      watcher.watch = this.#link.watch("value", {}, { headers: hasHeaderFunction ? flakyHeaders : undefined, signal: this.#signal });
      watcher.watch.onstate = (isConnected) => {
        if (isConnected === watcher.isConnected) this.violate("`onstate` reports no change");
        watcher.isConnected = isConnected;
      };
      if (isRead) this.#read(watcher).catch((error) => this.violate(`a watch fails: ${error.stack}`));
    });
  }

  close({ index }) {
    const [watcher] = this.#watchers.splice(index % this.#watchers.length, 1);
    this.#hosts.client.process.queue("program", () => watcher?.watch.close());
  }

  change() {
    const { server } = this.#hosts;
    this.#value += 1;
    server.process.queue("program", () => server.changes.emit("change"));
  }

  restart({ how, gap }) {
    const host = this.#hosts.server;
    if (host.isEnding) return;
    host.isEnding = true;
    const replace = () => {
      host.process.kill();
      for (const socket of this.network.socketsOf(host)) socket.release();
      this.network.hosts.delete("server");
      this.#value += 1;
      this.clock.setTimeout(() => this.#start("server", (next) => this.#serve(next)), gap);
    };
    if (how === "kill") return replace();
    host.process.queue("program", () => {
      for (const run of how === "drain" ? host.runs : []) {
        run.answer(DRAINED);
        run.stop("terminated");
      }
      host.app[how]().then(replace);
    });
  }

  cut({ app, how }) {
    for (const socket of this.network.socketsOf(this.#hosts[app])) {
      if (how === "silent") socket.isMuted = true;
      else cut(socket, how === "noticed");
    }
  }

  async #expect(rule, holds) {
    await this.advance(RECOVERY, holds);
    if (!holds()) this.violate(`violated: ${rule}`);
    await this.settle();
  }

  #isCurrent({ watch, isConnected, isRead, read }) {
    return isConnected && watch.isConnected && watch.latest === this.#value && (!isRead || read === this.#value);
  }

  async #read(watcher) {
    for await (const value of watcher.watch) {
      this.log(`a watch reads ${value}`);
      if (value < watcher.read) this.violate("17.9: a watch has gone back to an older value");
      watcher.read = value;
    }
  }

  #start(name, program) {
    const host = (this.#hosts[name] = { process: this.spawn(), accept: (socket) => host.app.accept(new WebChannel(socket)) });
    this.network.hosts.set(name, host);
    host.process.queue("input", () => {
      host.app = new NApp(name, SETTINGS);
      host.app.open = (address, signal) => this.network.dial(host, address, signal);
      host.app.onwarning = ({ reason }) => reason === "not-accepted" && this.violate("an attempt is reported as a lost job");
      host.app.onlink = ({ app, state }) => this.log(`${name}: ${app} is ${state}`);
      program(host);
    });
    return host;
  }

  async #connect({ app }) {
    const { gateway, forever } = this.plan;
    const peer = await app.connect(gateway ? "gateway@gateway" : "server@server", { forever });
    this.#link = gateway ? await app.reach("server") : peer;
  }

  #serve(host) {
    Object.assign(host, { runs: new Set(), changes: new EventEmitter().setMaxListeners(0) });
    host.app.stream("value", (_, run) => this.#values(host, run));
    if (this.plan.gateway) host.app.connect("gateway@gateway", { forever: true });
  }

  async *#values({ runs, changes }, run) {
    runs.add(run);
    try {
      for (let sent; ; ) {
        if (sent === this.#value) await once(changes, "change", { signal: run.signal });
        else yield (sent = this.#value);
      }
    } finally {
      runs.delete(run);
    }
  }
}
