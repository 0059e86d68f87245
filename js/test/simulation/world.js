// Runs a plan: its steps, then a time without faults in which the link must recover and idle, a silence, and then the end of both apps.

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator, cut } from "./simulator.js";
import { Program } from "./program.js";

/** Milliseconds for a dead connection to be noticed (30 s), a hung dial to end (10 s), a backoff, a takeover and the replay. */
const RECOVERY = 60_000;
/** The same where a dial has 30 s, and a round trip takes up to 6 s. */
const DISTANT_RECOVERY = 120_000;
/** Milliseconds in which a deferred timeout may still end a connection. */
const AFTERMATH = 2000;
const BAD_REQUEST = new TextEncoder().encode("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");

export class World extends Simulator {
  #programs = {};
  #obstacles;
  #serial = 0;
  #faultsEndAt = 0;
  /** The numbers of the calls that any process has handled. */
  handled = new Set();

  constructor(plan) {
    super(plan);
    const stranger = new Program(this, "stranger");
    const http = { process: this.spawn(), accept: (socket) => (socket.onmessage = () => socket.send(BAD_REQUEST)) };
    this.network.hosts.set("stranger", stranger);
    this.#obstacles = { refuse: "refuse", ignore: "ignore", stranger, http };
  }

  /** Throws at the first violation, with the trace. */
  async run() {
    for (const name of ["a", "b"]) this.#start(name);
    for (const { wait, ...step } of this.plan.steps) {
      await this.wait(wait);
      this.#apply(step);
    }
    await this.#recover();
    await this.#checkLink();
    await this.#checkIdle();
    await this.#checkSilence();
    for (const app of ["a", "b"]) this.#apply({ kind: "close", app });
    await this.advance(RECOVERY);
    for (const program of Object.values(this.#programs)) program.expectNothingLeft();
    await this.settle();
  }

  serial() {
    return ++this.#serial;
  }

  #start(name) {
    const program = (this.#programs[name] = new Program(this, name, name === "a" ? "b" : "a", this.plan.settings[name]));
    this.network.hosts.set(name, program);
    if (name === "a" || this.plan.isMutual) this.#apply({ kind: "connect", app: name, isNamed: true });
  }

  #apply(step) {
    this.log(JSON.stringify(step));
    const program = this.#programs[step.app];
    const sockets = this.network.socketsOf(program);
    this.#faultsEndAt = Math.max(this.#faultsEndAt, this.clock.now + (step.time ?? 0));
    switch (step.kind) {
      case "restart":
        program.process.kill();
        for (const socket of sockets) socket.release();
        return this.#start(step.app);
      case "cut":
        return sockets.forEach((socket) => cut(socket, step.isNoticedByPeer));
      case "mute":
        return sockets.forEach((socket) => (socket.isMuted = true));
      case "obstruct":
        this.network.faults.set(step.app, this.#obstacles[step.fault]);
        this.clock.setTimeout(() => this.network.faults.delete(step.app), step.time);
        return sockets.forEach((socket) => cut(socket, true));
      case "suspend":
        return program.process.suspend(step.time);
      case "setClock":
        return void (program.process.wallOffset += step.by);
      default:
        return program.process.queue("program", () => program[step.kind](step));
    }
  }

  /** Waits for the faults to end, and replaces closed apps. Calls `connect` only if neither app has to reconnect by itself. */
  async #recover() {
    await this.advance(Math.max(this.#faultsEndAt - this.clock.now, 0) + 1);
    const isBusy = ({ pending }) => [...pending].some(({ name }) => ["close", "connect", "disconnect"].includes(name));
    await this.advance(RECOVERY, () => !Object.values(this.#programs).some(isBusy));
    for (const { app, name } of Object.values(this.#programs)) if (app.isClosed) this.#apply({ kind: "restart", app: name });
    if (!this.#programs.a.isConnected && !this.#programs.b.isConnected) this.#apply({ kind: "connect", app: "a", isNamed: true });
    const limit = this.plan.maxLatency < 1000 ? RECOVERY : DISTANT_RECOVERY;
    await this.advance(limit, () => this.#seemsRecovered);
    // An abandoned register ends the connection if jitter makes its probe fail: it, the probe, the answer and the close take a trip each.
    await this.advance(AFTERMATH + 4 * this.plan.maxLatency);
    await this.advance(limit, () => this.#seemsRecovered);
  }

  /** Saves simulating the heartbeats of an idle link. */
  get #seemsRecovered() {
    const isIdle = ({ link, pending }) => link?.state === "online" && link.waiting === 0 && pending.size === 0;
    const isIntact = ({ isMuted, other }) => !isMuted && other?.isOpen && !other.isMuted;
    return Object.values(this.#programs).every((program) => isIdle(program) && this.network.socketsOf(program).every(isIntact));
  }

  async #checkLink() {
    const [roundTrip, before] = [2 * this.plan.maxLatency + 1, this.#serial];
    for (const app of ["a", "b"]) for (const kind of ["call", "emit"]) this.#apply({ kind, app, work: 0 });
    await this.advance(roundTrip);
    for (const program of Object.values(this.#programs)) {
      program.expect(program.lastResult > before, "4.1.7: the link recovers once the faults end");
      program.expect(program.pending.size === 0, "5.10: every waiter settles");
      program.expect([...program.subscriptions].every(({ last }) => last > before), "11.3: subscriptions are renewed");
    }
  }

  async #checkIdle() {
    const { a, b } = this.#programs;
    const intervals = Object.values(this.plan.settings).map(({ heartbeatInterval }) => heartbeatInterval);
    const [interval, changes] = [Math.min(...intervals), a.stateChanges + b.stateChanges];
    // By then each side has sent its first heartbeat.
    await this.advance(Math.max(...intervals));
    const before = a.heartbeats + b.heartbeats;
    await this.advance(3 * interval);
    a.expect(a.stateChanges + b.stateChanges === changes, "4.7: an idle link stays online");
    // Six trips lie between a heartbeat of the follower and its next proof. The response time may cover little of that, since it follows
    // the shortest round trip, and the rest must fit between the two sides' leads.
    const senders = 6 * this.plan.maxLatency < interval / 16 - interval / 64 ? 1 : 2;
    a.expect(a.heartbeats + b.heartbeats - before <= 4 * senders, "4.7.8: one heartbeat serves both sides, unless their round trip is long");
  }

  async #checkSilence() {
    const programs = Object.values(this.#programs);
    const noticeTime = ({ name }) => this.plan.settings[name].heartbeatInterval + this.plan.settings[name].ackTimeout;
    const [changes, start] = [new Map(programs.map((program) => [program, program.stateChanges])), this.clock.now];
    for (const { name } of programs) this.#apply({ kind: "mute", app: name });
    for (const program of programs.sort((one, other) => noticeTime(one) - noticeTime(other))) {
      const hasNoticed = () => program.stateChanges > changes.get(program);
      await this.advance(Math.max(start + noticeTime(program) + 1 - this.clock.now, 0), hasNoticed);
      program.expect(hasNoticed(), "4.7.3: a silent peer is noticed within the interval and the ACK timeout");
    }
  }
}
