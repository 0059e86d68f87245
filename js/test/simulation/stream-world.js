// Runs a plan for streams: starts its jobs, applies its faults, and then requires that every job ends and frees what it held.

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator, cut } from "./simulator.js";
import { decode, encode } from "../../src/wire/cbor.js";
import { WebChannel } from "../../src/transport/channel.js";
import { PROTOCOL } from "../../src/base/limits.js";
import { OPEN, SEGMENT, WORKER, parseSegment } from "../../src/wire/segment.js";
import { NApp } from "../../nacp.js";
import { Gateway } from "./gateway.js";
import { CheckedJob } from "./stream-oracle.js";

/** Milliseconds in which all jobs must end. The grace period is longer, so a link dies only by a `restart` or a `drop`. */
const RECOVERY = 600_000;
const SETTINGS = { grace: 2 * RECOVERY, connectTimeout: Infinity, ackTimeout: 3000, heartbeatInterval: 20_000 };
/** What an app is charged for each request that its peer has listed as open: the longest id, at two bytes a character. */
const LISTED_ID_BYTES = 2 * PROTOCOL.maxIdBytes;

export class StreamWorld extends Simulator {
  #hosts = {};
  jobs = this.plan.jobs.map((plan, number) => new CheckedJob(this, plan, number));
  /** The jobs with streams, by the ids of their requests and of their pairs. */
  #jobsById = new Map();

  /** Throws at the first violation, with the trace. */
  async run() {
    const gateway = this.plan.gateway && new Gateway(this, this.plan.gateway);
    if (gateway) this.network.hosts.set("gateway", gateway);
    for (const name of ["a", "b"]) this.#start(name);
    await this.#require("the apps connect", () => this.#all((host) => host.link?.state === "online"));
    if (gateway) gateway.loss = this.plan.gateway.loss;
    this.plan.jobs.forEach(({ app }, number) => this.#hosts[app].run((host) => this.jobs[number].call(host)));
    const areOver = () => this.jobs.every((job) => job.isOver);
    for (const { wait, ...step } of this.plan.steps) {
      await this.wait(wait);
      if (areOver()) break;
      this.#apply(step);
    }
    await this.#require("17: every job ends, and closes its sources", areOver);
    await this.#require("17.7: a job that has ended holds no memory", () => this.#all((host) => host.isIdle));
  }

  /** Shows the oracle a message that an app sends. */
  observe({ type, id, meta, payload }) {
    if (meta.target === OPEN) for (const key of [id, payload[0].id]) this.#jobsById.set(key, this.jobs[payload[1]]);
    if (type === "response") this.#jobsById.get(meta.parentId)?.handleResponse(meta);
    if (meta.parentId !== SEGMENT) return;
    if (payload.length === 0) return void (this.plan.gateway || this.violate("17.4.7: a marker is sent on a direct link"));
    const segment = parseSegment(decode(encode(payload)));
    this.#jobsById.get(segment.id)[segment.flags & WORKER ? "handleWorkerSegment" : "handleCallerSegment"](segment);
  }

  #all(holds) {
    return Object.values(this.#hosts).every(holds);
  }

  async #require(rule, holds) {
    await this.advance(RECOVERY, holds);
    if (!holds()) this.violate(`violates ${rule}`);
    await this.settle();
  }

  #start(name) {
    this.network.hosts.set(name, (this.#hosts[name] = new Host(this, name)));
  }

  #apply(step) {
    this.log(JSON.stringify(step));
    const host = this.#hosts[step.app];
    const sockets = this.network.socketsOf(host);
    switch (step.kind) {
      case "cut":
        return sockets.forEach((socket) => cut(socket, step.isNoticedByPeer));
      case "mute":
        return sockets.forEach((socket) => (socket.isMuted = true));
      case "suspend":
        return host.process.suspend(step.time);
      case "restart":
        this.#excuseSessionLoss();
        host.kill();
        for (const socket of sockets) socket.release();
        return this.#start(step.app);
      case "drop":
        this.#excuseSessionLoss();
        return host.run(({ link }) => link?.drop("peer-gone"));
      default:
        return this.jobs[step.job % this.jobs.length][step.kind]();
    }
  }

  #excuseSessionLoss() {
    for (const { excuses } of this.jobs) excuses.add("peer-gone").add("session-lost");
  }
}

/** Shows the oracle what has arrived, and what is sent. */
class ObservedApp extends NApp {
  lastDecoded;
  onencode;

  encode(message) {
    this.onencode(message);
    return super.encode(message);
  }

  decode(bytes, budget) {
    return (this.lastDecoded = super.decode(bytes, budget));
  }
}

/** One run of an app that both calls and serves. */
class Host {
  isKilled = false;
  link;
  #app;
  /** The accounts of its links, which may be charged after they are closed. */
  #accounts = new Set();
  /** The peer's open requests, which rule 9.2.13 has the app keep for the session: `{ session, open, until }`. */
  #listed;

  constructor(world, name) {
    const peer = name === "a" ? "b" : "a";
    this.peerWindow = world.plan.limits[peer].streamWindow ?? Infinity;
    this.process = world.spawn();
    this.process.queue("input", () => this.#start(world, name, peer));
  }

  get isIdle() {
    // What a link takes by itself is no leak.
    for (const account of this.#accounts) for (const gauge of ["ids", "declaration"]) account.set(gauge, 0);
    const expected = (account) => (account === this.link.account ? LISTED_ID_BYTES * (this.#listed?.open.length ?? 0) : 0);
    return [...this.#accounts].every((account) => account.bytes === expected(account)) && !this.link?.waiting;
  }

  run(task) {
    this.process.queue("program", () => task(this));
  }

  kill() {
    this.isKilled = true;
    this.process.kill();
  }

  accept(socket) {
    this.#app.accept(new WebChannel(socket));
  }

  /** Follows rule 9.2.13. A link goes online while the message that causes this is handled. */
  #trackListed({ state }) {
    if (state === "dropped") this.#listed = undefined;
    if (state === "online" && this.#app.lastDecoded.type === "response") this.#readListed();
  }

  /** An introduction has resumed the session if the link has a route when it is answered. */
  #trackResumption({ type, meta }) {
    const last = this.#app.lastDecoded;
    if (type === "response" && last?.meta?.target === "NApp.introduce" && meta.parentId === last.id && this.link?.channel) this.#readListed();
  }

  #readListed() {
    const { instance, link, open, until } = this.#app.lastDecoded.payload;
    const session = `${instance} ${link}`;
    if (session !== this.#listed?.session) this.#listed = { session, open: [], until: -Infinity };
    if (open && until > this.#listed.until) this.#listed = { session, open, until };
  }

  async #start(world, name, peer) {
    const { limits, atMost, gateway } = world.plan;
    const app = (this.#app = new ObservedApp(name, { ...SETTINGS, limits: limits[name] }));
    app.open = (address, signal) => world.network.dial(this, address, signal);
    app.onencode = (message) => {
      world.observe(message);
      this.#trackResumption(message);
    };
    app.onwarning = ({ reason }) => world.log(`${name} warns: ${reason}`);
    app.onlink = (link) => {
      world.log(`${name} has ${link.app} ${link.state}`);
      if (link.app !== peer) return;
      this.#accounts.add((this.link = link).account);
      this.#trackListed(link);
    };
    const serve = (number, { input }) => world.jobs[number].serve(this, input);
    app.stream("both", serve, { takesInput: true, atMost });
    app.stream("input", async (...call) => (await serve(...call).next()).value, { takesInput: true, atMost });
    app.stream("output", (number) => serve(number, {}), { atMost });
    if (gateway) await app.connect("gateway@gateway");
    if (name === "a") await (gateway ? app.reach(peer) : app.connect(`${peer}@${peer}`));
  }
}
