// NACP for browsers and Node: calls, long jobs and events between apps that survive broken connections.
// The protocol: docs/protocol.md in the repository.

import { accept } from "./src/routing/accepting.js";
import { isLocal, normalizeAddress } from "./src/transport/address.js";
import { Throttle, Unregistered } from "./src/transport/admission.js";
import { CORE_OPTIONS, Core } from "./src/app/core.js";
import { digest } from "./src/worker/digest.js";
import { RequestError } from "./src/base/error.js";
import { checkFields, checkFlag } from "./src/base/fields.js";
import { Handlers } from "./src/worker/handlers.js";
import { PROTOCOL } from "./src/base/limits.js";
import { Router } from "./src/routing/router.js";
import { listen } from "./src/transport/sockets.js";
import { Deadline, MAX_TIMER } from "./src/base/timer.js";
import { rejectCooperatively } from "./src/base/turn.js";
import { Unconfirmed } from "./src/jobs/unconfirmed.js";
import { keepUnproxied } from "./src/base/unproxied.js";
import { hasChosenId, userOfApp } from "./src/link/user.js";
import { UserLink } from "./src/link/userlink.js";
import { fits } from "./src/wire/validation.js";

export { resume } from "./src/jobs/resume.js";
export { Tagged } from "./src/wire/cbor.js";
export { RequestError, StreamError } from "./src/base/error.js";

const DRAIN_TIMEOUT = 30_000;

/** Resolves like `promise`, or with `false` after `limit` milliseconds. */
function within(limit, promise) {
  let timer;
  const deadline = new Promise((resolve) => (timer = new Deadline(() => resolve(false), Math.min(limit, MAX_TIMER))));
  return Promise.race([promise, deadline]).finally(() => timer.cancel());
}

/** An app: it calls others, and is called. */
export class NApp extends Core {
  #servers = [];
  #isAnnouncing = false;

  throttle = new Throttle(digest);
  /** For the apps behind gateways. Their ids are unverified, so they must not displace the addresses in `throttle`. */
  relayedThrottle = new Throttle(digest, { sharesLog: true });
  /** Accepted channels whose register has not been answered. */
  handshakes = new Set();
  unconfirmed = new Unconfirmed();

  /** `abilities` and `jobs` are functions by name. */
  constructor(app, options = {}) {
    checkFields("option", options, ["abilities", "jobs", "admit", "hubs", "operators", "subscribers", "origins", "strictReplay", ...CORE_OPTIONS]);
    const { abilities = {}, jobs = {}, admit, hubs, operators, subscribers, origins = [], strictReplay, ...coreOptions } = options;
    checkFlag("strictReplay", strictReplay);
    if (![hubs, operators, subscribers].every((names) => Array.isArray(names ?? []))) {
      throw new TypeError("`hubs`, `operators` and `subscribers` must be arrays of names");
    }
    if (admit && admit !== "everybody" && typeof admit !== "function") throw new TypeError('`admit` must be a function or "everybody"');
    const createParts = (core) => ({ handlers: new Handlers(core), router: new Router(core), Link: UserLink });
    super(app, coreOptions, createParts);
    this.unregistered = new Unregistered(this.limits.maxUnregisteredPeers);
    this.admit = admit;
    this.grants = { hubs, operators, subscribers };
    this.origins = origins;
    this.hasStrictReplay = strictReplay === true;
    for (const [name, handler] of Object.entries(abilities)) this.ability(name, handler);
    for (const [name, handler] of Object.entries(jobs)) this.job(name, handler);
  }

  /** Answers calls: `async (argument, context) => result`. */
  ability(name, handler, description = name) {
    if (typeof description !== "string") throw new TypeError("the description of an ability must be a string: only jobs take options");
    this.handlers.add("ability", name, handler, { description });
    this.#announce();
  }

  /** Does jobs: an async function, or an async generator that yields its progress and returns the result. */
  job(name, handler, given = {}) {
    const options = typeof given === "string" ? { description: given } : given;
    checkFields("option", options, ["description", "atMost"]);
    this.handlers.add("event", name, handler, options);
    this.#announce();
  }

  /** Does jobs with streams: the handler reads `context.input`, and yields its output. */
  stream(name, handler, options = {}) {
    checkFields("option", options, ["takesInput", "description", "atMost"]);
    this.handlers.add("event", name, handler, options, { hasStreams: true, takesInput: Boolean(options.takesInput) });
    this.#announce();
  }

  /** Sends the changed declaration to the peers, once for all handlers that are added in one turn. */
  #announce() {
    if (this.#isAnnouncing || this.links.size === 0) return;
    this.#isAnnouncing = true;
    queueMicrotask(() => {
      this.#isAnnouncing = false;
      // A peer that misses this receives the declaration with the next register.
      for (const link of this.links.values()) {
        if (link.isNative && !link.via) link.requestOnce("NApp.declare", this.decl).catch(() => {});
      }
    });
  }

  /** Gets an app online through the connected gateways, and keeps it so. Resolves with its `Link`. */
  async reach(app, options = {}) {
    checkFields("option", options, ["timeout"]);
    const { timeout } = options;
    if (!app || app === "*" || !fits(app, PROTOCOL.maxNameBytes)) {
      throw new RangeError(`app id must be a string of 1 to ${PROTOCOL.maxNameBytes} bytes, other than \`*\``);
    }
    if (app === this.app) throw new RequestError("self-addressed");
    if (this.isClosed) return rejectCooperatively(new RequestError("terminated"));
    if (timeout === undefined && this.dialler.foreverGateways.length > 0) {
      while (this.links.get(app)?.isLeaving) await new Promise((resolve) => this.waiting.add(resolve));
      return this.isClosed ? rejectCooperatively(new RequestError("terminated")) : this.router.want(app);
    }
    return this.router.reach(app, Math.min(timeout ?? this.options.connectTimeout, MAX_TIMER)).catch(rejectCooperatively);
  }

  /** Lets others connect, under Node. Resolves with the address. */
  async listen(address) {
    const server = await listen(normalizeAddress(address), this);
    if (this.isClosed) {
      server.close();
      return rejectCooperatively(new RequestError("terminated"));
    }
    this.#servers.push(server);
    return server.address;
  }

  /** Emits an event to the apps that have subscribed to its name. */
  emit(name, payload = {}) {
    for (const link of this.links.values()) link.emit(name, payload);
  }

  /** Finishes or hands over the current work, and closes the app. Resolves with `false` if the timeout cut that short. */
  async drain(options = {}) {
    checkFields("option", options, ["timeout", "finishWithin"]);
    const { timeout = DRAIN_TIMEOUT, finishWithin = 0 } = options;
    if (finishWithin > 0) await within(finishWithin, this.handlers.finish());
    const until = performance.now() + timeout;
    const isDrained = await within(timeout, this.#finishAndDeliver());
    const { isDelivered, losses } = await this.unconfirmed.guard(() => this.terminate(until));
    return isDrained && isDelivered && losses.length === 0;
  }

  /** Unregisters from all peers. Rejects if that loses a job which nobody awaits. */
  async close() {
    const { losses } = await this.unconfirmed.guard(() => this.terminate());
    if (losses.length === 0) return;
    const [{ name, error: cause }, ...others] = losses;
    const error = `the app has closed, but the job ${JSON.stringify(name)} ${others.length > 0 ? `and ${others.length} more were` : "was"} not accepted`;
    const mayHaveRun = losses.some((loss) => loss.error.mayHaveRun);
    throw Object.assign(new RequestError("not-accepted", { error }, { mayHaveRun }), { cause });
  }

  async #finishAndDeliver() {
    const isFinished = await this.handlers.drain();
    if (isFinished) await Promise.all(Array.from(this.links.values(), (link) => link.deliver()));
    return isFinished;
  }

  // The other modules of this package use the following members.

  get hasPolicy() {
    return typeof this.admit === "function";
  }

  /** Asks a gateway for sender notices. */
  describe(link) {
    return { ...super.describe(link), senders: true };
  }

  /** Returns whether this app dials an app id, which is then reserved (specification, rule 20.1.3). */
  isReserved(app) {
    return this.links.has(app) && this.redials(this.links.get(app));
  }

  /** Takes an id that is dialled from any user who would receive the requests for that app. */
  handleDial(link) {
    if (hasChosenId(link.user) || (link.user?.role === "stranger" && link.isDirect && link.isAccepted)) link.expel();
  }

  /** Gives a link the user of a dialled app. Returns whether it had another, and was dropped. */
  identifyDialled(link, addresses) {
    // One user for all addresses, so that a failover keeps the link.
    const isNear = !this.hasPolicy && typeof this.httpProxy !== "object" && addresses.every(isLocal);
    const user = userOfApp(isNear ? "local" : "verified", link.app);
    if (link.dropUnlessOf(user)) return true;
    link.user = user;
    return false;
  }

  stopAccepting() {
    for (const server of this.#servers) server.close();
    for (const channel of this.handshakes) channel.close();
    this.unregistered.abortAll();
  }

  /** Somebody has connected. */
  accept(channel) {
    accept(this, channel);
  }
}

keepUnproxied(NApp, "NApp");
