// An app calls a NASDK app whose handlers block, and whose responses may be beyond its limits. Numbers are rules of the specification.

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator, cut } from "./simulator.js";
import { NApp } from "../../nacp.js";
import { decode } from "../../src/wire/cbor.js";
import { Assembler } from "../../src/wire/frames.js";
import { ForeignPeer } from "./foreign-peer.js";

/** Milliseconds in which all handlers of a plan return, and the link recovers. The grace period is as long. */
const RECOVERY = 900_000;

export class ForeignWorld extends Simulator {
  process = this.spawn();
  #peer = new ForeignPeer(this);
  #assembler = new Assembler();
  #app;
  #link;
  #serial = 0;
  #pending = new Set();
  #lastHandled = 0;
  /** The ids of the requests that are not idempotent, and await an ACK. */
  #capped = new Set();
  #hasFaults = false;

  async run() {
    this.network.hosts.set("peer", this.#peer);
    this.process.queue("program", () => this.#start());
    await this.advance(RECOVERY, () => this.#link);
    for (const { wait, ...step } of this.plan.steps) {
      await this.wait(wait);
      this.log(JSON.stringify(step));
      this.#apply(step);
    }
    await this.advance(Math.max(this.#peer.process.resumesAt - this.clock.now, 0) + 1);
    this.#apply({ kind: "call" });
    await this.advance(RECOVERY, () => this.#pending.size === 0);
    this.expect(this.#pending.size === 0, "5.10: every call ends");
    this.expect(this.#hasFaults || this.#peer.registers === 1, "3.2, 4.3: neither a busy app nor an invalid response costs the connection");
    this.process.queue("program", () => this.#app.close());
    await this.advance(RECOVERY);
    this.expect(this.process.timers.size + this.network.socketsOf(this).length === 0, "12.1: no timer or socket outlives close");
    await this.settle();
  }

  expect(holds, rule) {
    if (!holds) this.violate(`the app breaks ${rule}`);
  }

  handled(n) {
    this.expect(n > this.#lastHandled, "7.1, 8.6: calls are handled in order, and at most once");
    this.#lastHandled = n;
  }

  /** The network calls this for each frame of the app. */
  onsend(frame) {
    const { type, id, payload } = decode(this.#assembler.push(frame));
    this.log(`sends ${type} ${payload?.n ?? ""}`);
    this.expect(this.#link?.state !== "offline" || payload?.n === undefined, "4.3.3: an offline link queues new messages");
    if (payload?.idempotent === false) this.#capped.add(id);
    this.expect(this.#capped.size <= 32, "5.5: at most 32 requests that are not idempotent await an ACK");
  }

  async #start() {
    const app = (this.#app = new NApp("app", { heartbeatInterval: this.plan.heartbeatInterval, grace: RECOVERY }));
    app.open = (address, signal) => this.network.dial(this, address, signal);
    app.onwarning = () => {};
    app.onlink = ({ state }) => this.log(state);
    const link = await app.connect("peer@peer");
    const { receive, bind } = link;
    link.receive = (message) => (this.#capped.delete(message.meta.parentId), receive.call(link, message));
    link.bind = (...values) => (this.#capped.clear(), bind.apply(link, values));
    this.#link = link;
  }

  #apply({ kind, ...step }) {
    const sockets = this.network.socketsOf(this.#peer);
    this.#hasFaults ||= ["cut", "mute", "timeOut"].includes(kind);
    switch (kind) {
      case "cut": return sockets.forEach((socket) => cut(socket, true));
      case "mute": return sockets.forEach((socket) => (socket.isMuted = true));
      case "timeOut": return this.#peer.timeOut();
      case "suspend": return this.#peer.block(step.time);
      case "subscribe": return this.process.queue("program", () => this.#subscribe(step));
      default: return this.process.queue("program", () => Array.from({ length: step.count ?? 1 }, () => this.#call(step)));
    }
  }

  async #call({ block, isDeep = false, idempotent = false }) {
    const n = ++this.#serial;
    this.#pending.add(n);
    const outcome = await this.#link.request("work", { n, block, isDeep, idempotent }, { idempotent }).catch(({ kind, reason }) => kind ?? reason);
    this.#pending.delete(n);
    // A peer that is silent during the check of its sentinel counts as restarted (11.1.2).
    const isExcused = outcome === "session-lost" && this.#peer.registers > 1;
    this.expect(isExcused || outcome === (isDeep ? "answer-lost" : n), `3.2: only the call with an invalid response fails, unlike ${n}: ${outcome}`);
  }

  async #subscribe({ pattern }) {
    const reason = await this.#link.subscribe(pattern).then(() => undefined, (error) => error.reason);
    this.expect((reason === "not-exposed") === (pattern !== "tick"), "8: exactly the patterns that freeze a foreign app are refused");
  }
}
