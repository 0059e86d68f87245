// Runs the app of `nacp/client` behind a load balancer. A request without a key starts at most once, and its error says whether it may have.

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator, cut } from "./simulator.js";

import { getEventListeners } from "node:events";

import { WebChannel } from "../../src/transport/channel.js";
import { ClientApp } from "../../src/client/client-app.js";
import { NApp } from "../../nacp.js";

/** Milliseconds in which all requests must end. It exceeds the grace period. */
const RECOVERY = 300_000;

export class BalancerWorld extends Simulator {
  #requests = [];
  #servers = [];
  #page = { process: this.spawn() };
  #turn = 0;
  #isLoggedIn = true;
  #faults = 0;
  /** The requests since the last login, until the server has named its user. */
  #unbound = [];

  /** Throws at the first violation, with the trace. */
  async run() {
    for (const server of [0, 1]) this.#startServer(server);
    this.#page.process.queue("input", () => this.#connect());
    for (const { wait, ...step } of [...this.plan.steps, { wait: { time: 0 }, kind: "logIn", isValid: true }]) {
      await this.wait(wait);
      this.log(JSON.stringify(step));
      this[step.kind](step);
    }
    await this.advance(RECOVERY, () => this.#requests.every(({ outcome }) => outcome));
    // Late copies are still under way.
    await this.advance(6000);
    for (const request of this.#requests) this.#check(request);
    await this.settle();
  }

  send({ form, work, timeout }) {
    const request = { n: this.#requests.length, form, work, timeout, starts: 0, controller: new AbortController() };
    this.#requests.push(request);
    this.#page.process.queue("program", async () => {
      this.#unbound?.push(request);
      request.outcome = await this.#submit(request).then((result) => ({ result }), (error) => ({ error }));
      this.log(`${request.n} ends: ${request.outcome.error?.message ?? "ok"}`);
      if (request.abortedAt < this.clock.now) this.violate(`${request.n} outlives its signal`);
      const isExcused = this.#faults > 0 || timeout || request.controller.signal.aborted;
      // Rule 20.3.6.
      const hasUnknownUser = request.hasUnknownUser && request.outcome.error?.reason === "user-changed";
      if (request.outcome.error && !isExcused && !hasUnknownUser) this.violate(`${request.n} fails without a fault`);
    });
  }

  abort({ age }) {
    const request = this.#requests.at(-1 - age);
    this.#page.process.queue("program", () => {
      if (!request || request.outcome) return;
      request.abortedAt = this.clock.now;
      request.controller.abort(new Error("aborted by the page"));
    });
  }

  cut({ isNoticedByPeer }) {
    if (this.plan.switching > 0) this.#faults += 1;
    for (const socket of this.network.socketsOf(this.#page)) cut(socket, isNoticedByPeer);
  }

  restart({ server, how }) {
    const host = this.#servers[server];
    if (host.isEnding) return;
    host.isEnding = true;
    this.#faults += 1;
    const replace = () => {
      host.process.kill();
      for (const socket of this.network.socketsOf(host)) socket.release();
      this.#startServer(server);
    };
    if (how === "crash") replace();
    else host.process.queue("program", () => host.app.drain().then(() => this.clock.setTimeout(replace, 0)));
  }

  forget({ server }) {
    const host = this.#servers[server];
    this.#faults += 1;
    host.process.queue("program", () => host.app.links.forEach((link) => link.drop("peer-gone")));
  }

  logIn({ isValid }) {
    if (!isValid || this.plan.switching > 0) this.#faults += 1;
    this.#isLoggedIn = isValid;
    this.#page.process.queue("program", () => {
      for (const request of this.#unbound ?? []) request.hasUnknownUser = true;
      this.#unbound = [];
      this.#page.app.reauthenticate();
    });
  }

  #connect() {
    const app = (this.#page.app = new ClientApp({}));
    app.open = (_, signal) => {
      if (this.random() < this.plan.switching) this.#turn = 1 - this.#turn;
      return this.network.dial(this.#page, `server-${this.#turn}`, signal);
    };
    app.onwarning = () => {};
    app.onchange = () => {
      this.log(`the page is ${app.state}`);
      if (app.state === "online") this.#unbound = undefined;
    };
    app.start(this.plan.target);
  }

  async #submit({ n, form, timeout, controller: { signal } }) {
    const link = this.#page.app.server;
    if (form === "call") return link.request("call", n, { timeout, signal });
    if (form === "stream") return link.stream("stream", n, { timeout, signal }).response();
    return link.run("job", n, { timeout, signal, key: form === "keyed" ? `${n}` : undefined }).response();
  }

  #startServer(server) {
    const host = (this.#servers[server] = { process: this.spawn(), accept: (socket) => host.app.accept(new WebChannel(socket)) });
    this.network.hosts.set(`server-${server}`, host);
    const work = (n) => {
      const request = this.#requests[n];
      this.log(`${n} starts at ${server}`);
      if (++request.starts > 1 && request.form !== "keyed") this.violate(`${n} runs twice`);
      return new Promise((resolve) => setTimeout(resolve, request.work, n));
    };
    host.process.queue("input", () => {
      host.app = new NApp("server", { admit: () => this.#isLoggedIn && { principal: "ann" }, abilities: { call: work }, jobs: { job: work } });
      host.app.stream("stream", work);
      host.app.onwarning = () => {};
    });
  }

  #check({ n, form, starts, outcome, controller: { signal } }) {
    if (!outcome) return this.violate(`${n} never ends`);
    const { result, error } = outcome;
    if (getEventListeners(signal, "abort").length > 0) this.violate(`${n} leaves a listener on its signal`);
    if (!error && result !== n) this.violate(`${n} has a wrong result`);
    if (!error || error === signal.reason) return;
    if (starts > 0 && !error.mayHaveRun && error.reason !== "processor-failed") this.violate(`${n} has run, but its error denies that: ${error.stack}`);
    if (form === "keyed" && error.reason === "session-lost" && !this.#requests[n].timeout) this.violate(`${n} has a key, but is not resubmitted`);
  }
}
