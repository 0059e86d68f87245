// One run of a program that uses the package: a real `NApp`, whose actions are reported to an oracle.

import { decode } from "../../src/wire/cbor.js";
import { WebChannel } from "../../src/transport/channel.js";
import { Assembler } from "../../src/wire/frames.js";
import { NApp } from "../../nacp.js";
import { Oracle } from "./oracle.js";

export class Program {
  #world;
  #oracle;
  #id;
  #assembler = new Assembler();
  /** The operations that have not settled, as `{ name }`. */
  pending = new Set();
  /** The subscriptions that have not ended, as `{ last }` with the number of their last event. */
  subscriptions = new Set();
  /** The latest link to the peer, which a program may hold after it was dropped. */
  link;
  /** Whether the app must reconnect (specification, rule 4.1.7). */
  isConnected = false;
  lastResult;
  heartbeats = 0;
  stateChanges = 0;

  constructor(world, name, peer, settings) {
    Object.assign(this, { name, peer, process: world.spawn() });
    this.#world = world;
    this.#id = `${name}#${world.serial()}`;
    this.#oracle = new Oracle(this.process, settings, (holds, rule) => this.expect(holds, rule));
    this.process.queue("input", () => this.#start(settings));
  }

  #start(settings) {
    this.app = new NApp(this.name, { ...settings, subscribers: ["*"] });
    this.app.open = (address, signal) => this.#world.network.dial(this, address, signal);
    this.app.decode = (bytes, budget) => (this.#oracle.heard(), decode(bytes, budget));
    this.app.ability("work", (argument, { signal }) => {
      this.#oracle.handled(argument);
      this.expect(argument.idempotent || !this.#world.handled.has(argument.n), "11.3: only an idempotent call runs in two processes");
      this.#world.handled.add(argument.n);
      return this.#work(argument, signal);
    });
    this.app.job("job", (argument) => {
      this.#oracle.jobStarted(argument);
      return this.#work(argument);
    });
    this.app.onlink = (link) => {
      if (link.app !== this.peer) return;
      this.link = link;
      this.stateChanges += 1;
      this.#log(link.state);
      this.#oracle.stateChanged(link);
    };
  }

  /** A handler with a signal counts as pending, because the package must cancel it. */
  #work({ n, work }, signal) {
    if (work === 0) return n;
    const done = new Promise((resolve) => {
      this.#world.clock.setTimeout(() => this.process.queue("program", () => resolve(n)), work);
      signal?.addEventListener("abort", () => resolve("cancelled"));
    });
    if (signal) this.#track(`handler ${n}`, done);
    return done;
  }

  // The network calls these three.

  accept(socket) {
    // The peer is then the same verified user, whichever side has dialled.
    this.app.accept(Object.assign(new WebChannel(socket), { certificate: { all: ["a", "b"] } }));
  }

  onsend(frame) {
    const message = decode(this.#assembler.push(frame));
    this.#log(`sends ${message.type} ${message.meta.target ?? message.meta.whyNotOk ?? ""} ${message.payload?.n ?? message.payload?.link ?? ""}`);
    if (message.meta.target === "NApp.heartbeat" && message.to === this.peer) this.heartbeats += 1;
    this.#oracle.sent(message);
  }

  onclose() {
    this.#log("closes a socket");
    this.#oracle.gaveUp();
  }

  // Steps of a plan.

  connect({ isNamed }) {
    const target = `${isNamed ? `${this.peer}@` : ""}${this.peer}${this.#world.plan.hasWrongFallback ? ",stranger" : ""}`;
    const check = this.#oracle.connect();
    this.#track("connect", this.app.connect(target), (outcome) => {
      check(outcome);
      this.isConnected ||= outcome.value?.app === this.peer;
    });
  }

  call({ work, timeout, idempotent }) {
    if (!this.link) return;
    const n = this.#world.serial();
    const check = this.#oracle.call(this.link, n, timeout);
    this.#track(`call ${n}`, this.link.request("work", { from: this.#id, n, work, idempotent }, { timeout, idempotent }), (outcome) => {
      check(outcome);
      this.lastResult = outcome.value;
    });
  }

  run({ work, timeout }) {
    if (!this.link) return;
    const n = this.#world.serial();
    this.#track(`job ${n}`, this.link.run("job", { n, work }, { key: `${n}`, timeout }).response(), this.#oracle.job(n, timeout));
  }

  subscribe() {
    if (this.link) this.#track("subscribe", this.link.subscribe("tick"), ({ value }) => value && this.#read(value));
  }

  async #read(events) {
    const subscription = { last: 0 };
    this.subscriptions.add(subscription);
    for await (const { payload } of events) {
      this.expect(payload > subscription.last, "11.2: events arrive in order, and at most once");
      subscription.last = payload;
    }
    this.subscriptions.delete(subscription);
    this.expect(!this.isConnected, "a subscription lasts while its link is redialled");
  }

  emit() {
    this.app.emit("tick", this.#world.serial());
  }

  awaitOnline() {
    if (this.link) this.#track("online", this.link.online());
  }

  disconnect() {
    const link = this.app.links.get(this.peer);
    this.isConnected = false;
    if (link) this.#track("disconnect", link.disconnect(), this.#oracle.goodbye());
  }

  close() {
    this.isConnected = false;
    const check = this.#oracle.goodbye();
    this.#track("close", this.app.close(), (outcome) => {
      check(outcome);
      this.process.queue("program", () => this.expectNothingLeft());
    });
  }

  expectNothingLeft() {
    const left = [
      ...Array.from(this.process.timers, ({ delay }) => `a timer of ${Math.round(delay)} ms`),
      ...this.#world.network.socketsOf(this).map(() => "a socket"),
      ...Array.from(this.pending, ({ name }) => name),
      ...Array.from(this.subscriptions, () => "a subscription"),
      ...Array.from(this.app.links, () => "a link"),
    ];
    this.expect(left.length === 0, `12.1: nothing outlives close, but found ${left.join(", ")}`);
  }

  expect(holds, rule) {
    if (!holds) this.#world.violate(`${this.#id} breaks ${rule}`);
  }

  #track(name, promise, check) {
    const operation = { name };
    this.pending.add(operation);
    const settle = (outcome) => {
      this.pending.delete(operation);
      this.#log(`${name}: ${outcome.reason ?? "ok"}`);
      check?.(outcome);
    };
    promise.then((value) => settle({ value }), (error) => {
      this.expect(error.name === "RequestError", `5.10: a failure has a reason, unlike ${error}`);
      settle({ reason: error.reason });
    });
  }

  #log(text) {
    this.#world.log(`${this.#id} ${text}`);
  }
}
