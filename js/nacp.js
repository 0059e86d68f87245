// NACP for browsers and Node: calls, long jobs and events between apps that survive broken connections.
// The protocol: docs/protocol.md in the repository.

import { normalizeAddress } from "./src/transport/address.js";
import { Throttle, Unregistered } from "./src/transport/admission.js";
import { call } from "./src/base/callback.js";
import { decode, encodeMessage } from "./src/wire/cbor.js";
import { MessageClock } from "./src/base/clock.js";
import { DedupWindow } from "./src/base/collections.js";
import { Dialler } from "./src/routing/dialler.js";
import { digest } from "./src/worker/digest.js";
import { RequestError } from "./src/base/error.js";
import { checkFields } from "./src/base/fields.js";
import { Handlers } from "./src/worker/handlers.js";
import { Ledger } from "./src/streams/ledger.js";
import { PROTOCOL, resolveLimits } from "./src/base/limits.js";
import { Link } from "./src/link/link.js";
import { Logins } from "./src/link/logins.js";
import { Memory } from "./src/base/memory.js";
import { watchPage } from "./src/transport/page.js";
import { accept } from "./src/routing/registering.js";
import { Router } from "./src/routing/router.js";
import { checkProxy, dial, listen } from "./src/transport/sockets.js";
import { Deadline, MAX_TIMER, Sleeper } from "./src/base/timer.js";
import { rejectCooperatively } from "./src/base/turn.js";
import { tagOf } from "./src/wire/ids.js";
import { fits } from "./src/wire/validation.js";

export { Tagged } from "./src/wire/cbor.js";
export { RequestError, StreamError } from "./src/base/error.js";

const DEFAULTS = {
  /** Milliseconds until an unacknowledged message counts as lost, with its connection. */
  ackTimeout: 10_000,
  /** Milliseconds that an app is remembered without a connection. */
  grace: 120_000,
  heartbeatInterval: 60_000,
  connectTimeout: 10_000,
  responseTimeout: 10_000,
  handshakeTimeout: 5_000,
};

const DRAIN_TIMEOUT = 30_000;

/** Resolves like `promise`, or with `false` after `limit` milliseconds. */
function within(limit, promise) {
  let timer;
  const deadline = new Promise((resolve) => (timer = new Deadline(() => resolve(false), Math.min(limit, MAX_TIMER))));
  return Promise.race([promise, deadline]).finally(() => timer.cancel());
}

/** An app: it calls others, and is called. */
export class NApp {
  #links = new Map();
  #dialler = new Dialler(this);
  #servers = [];
  #unwatchPage;
  #isAnnouncing = false;
  /** Another at each start: by it the others know that this app has forgotten everything. */
  #instance = this.random(16);

  handlers;
  clock = new MessageClock();
  router = new Router(this);
  throttle = new Throttle(digest);
  /** For the apps behind gateways. Their ids are unverified, so they must not displace the addresses in `throttle`. */
  relayedThrottle = new Throttle(digest, { sharesLog: true });
  /** Who waits for a link to change. */
  waiting = new Set();
  /** Accepted channels whose register has not been answered. */
  handshakes = new Set();
  /** The record of failed IP addresses that `Connector` keeps across dials. */
  failedEndpoints = new Set();
  sleeper = new Sleeper();
  isClosed = false;
  /** Called with a link whenever its state has changed: also of an app that has come by itself. */
  onlink;
  /** Called with `{ name, reason, app, limit }` whenever something is dropped, refused at a limit, or times out. */
  onwarning;

  /** `abilities` and `jobs` are functions by name; the options that are not named here are times. */
  constructor(app, { abilities = {}, jobs = {}, auth, tls, proxy, admit, hubs, operators, origins = [], limits, ...options } = {}) {
    this.app = app ?? `js-${this.random(4)}`;
    if (!fits(this.app, PROTOCOL.maxNameBytes)) throw new RangeError(`app id must be a string of at most ${PROTOCOL.maxNameBytes} bytes`);
    this.limits = resolveLimits(limits);
    this.logins = new Logins(2 * this.limits.maxLinks, (peer) => this.#links.has(peer));
    this.memory = new Memory(this.limits.memoryMax);
    this.streamLedger = new Ledger(this.limits, this.memory);
    this.unregistered = new Unregistered(this.limits.maxUnregisteredPeers);
    this.handlers = new Handlers(this, { hubs, operators });
    this.auth = auth;
    this.tls = tls;
    this.httpProxy = checkProxy(proxy);
    this.admit = admit;
    this.origins = origins;
    this.options = Object.fromEntries(Object.entries(DEFAULTS).map(([name, time]) => [name, Math.min(options[name] ?? time, MAX_TIMER)]));
    for (const [name, handler] of Object.entries(abilities)) this.ability(name, handler);
    for (const [name, handler] of Object.entries(jobs)) this.job(name, handler);
  }

  /** Answers calls: `async (argument, context) => result`. */
  ability(name, handler, description = name) {
    // Untyped code may pass the options of `job`, which must not be declared as the description.
    const options = typeof description === "string" ? { description } : { ...description };
    if (options.atMost !== undefined) console.warn(`nacp: \`atMost\` is ignored for the ability \`${name}\`: only jobs can be limited`);
    this.handlers.add("ability", name, handler, { description: options.description });
    this.#announce();
  }

  /** Does jobs: an async function, or an async generator that yields its progress and returns the result. */
  job(name, handler, options) {
    this.handlers.add("event", name, handler, typeof options === "string" ? { description: options } : { ...options });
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
    if (this.#isAnnouncing || this.#links.size === 0) return;
    this.#isAnnouncing = true;
    queueMicrotask(() => {
      this.#isAnnouncing = false;
      // A peer that misses this receives the declaration with the next register.
      for (const link of this.#links.values()) {
        if (link.peer.wire >= 2 && !link.via) link.requestOnce("NApp.declare", this.decl).catch(() => {});
      }
    });
  }

  /** The links to other apps, by their names. */
  get links() {
    return this.#links;
  }

  /** Gets an app online, and keeps it so: `[APP@]ADDRESS`. Resolves with its `Link`. */
  connect(target, options) {
    if (!this.isClosed) this.#unwatchPage ??= watchPage(() => this.networkChanged());
    return this.#dialler.connect(target, options).catch(rejectCooperatively);
  }

  /** Gets an app online through the connected gateways, and keeps it so. Resolves with its `Link`. */
  async reach(app, { timeout } = {}) {
    if (!app || app === "*" || !fits(app, PROTOCOL.maxNameBytes)) {
      throw new RangeError(`app id must be a string of 1 to ${PROTOCOL.maxNameBytes} bytes, other than \`*\``);
    }
    if (app === this.app) throw new RequestError("self-addressed");
    if (this.isClosed) return rejectCooperatively(new RequestError("terminated"));
    if (timeout === undefined && this.#dialler.foreverGateways.length > 0) {
      while (this.#links.get(app)?.isLeaving) await new Promise((resolve) => this.waiting.add(resolve));
      return this.isClosed ? rejectCooperatively(new RequestError("terminated")) : this.router.want(app);
    }
    return this.router.reach(app, Math.min(timeout ?? this.options.connectTimeout, MAX_TIMER)).catch(rejectCooperatively);
  }

  /** Checks the connections, and skips the backoff of those that are lost. */
  networkChanged() {
    for (const link of this.#links.values()) if (link.isDirect) link.challenge();
    this.#dialler.skipBackoff();
    this.router.skipBackoff();
  }

  /** Dials again with the current credentials, after a login or a logout. */
  reauthenticate() {
    if (this.isClosed) return;
    this.logins.reauthenticate((app) => this.#links.get(app)?.isAccepted === true);
    this.#dialler.reauthenticate();
    this.router.reviveRefused();
    const links = [...this.#links.values()].filter((link) => !link.isAccepted && (link.isDirect || link.via || this.keeps(link)));
    // A link that goes offline calls the application, which may use any other.
    for (const link of links) link.expectUser();
    for (const link of links) if (link.isDirect) link.endAdmission();
    this.router.skipBackoff();
  }

  /** Lets others connect, under Node. Resolves with the address. */
  async listen(address) {
    const server = await listen(normalizeAddress(address), this);
    if (this.isClosed) {
      server.close();
      return rejectCooperatively(new RequestError("terminated"));
    }
    if (!server.isLoopback && !server.requiresCertificate && !this.admit) {
      console.warn(`nacp: listening on ${server.address} without authentication: set \`admit\`, or bind to loopback`);
    }
    this.#servers.push(server);
    return server.address;
  }

  /** Emits an event to the apps that have subscribed to its name. */
  emit(name, payload = {}) {
    for (const link of this.#links.values()) link.emit(name, payload);
  }

  /** Finishes or hands over the current work, and closes the app. Resolves with `false` if the timeout cut that short. */
  async drain({ timeout = DRAIN_TIMEOUT, finishWithin = 0 } = {}) {
    if (finishWithin > 0) await within(finishWithin, this.handlers.finish());
    const isDrained = await within(timeout, this.#finishAndDeliver());
    await this.close();
    return isDrained;
  }

  async #finishAndDeliver() {
    const isFinished = await this.handlers.drain();
    if (isFinished) await Promise.all(Array.from(this.#links.values(), (link) => link.deliver()));
    return isFinished;
  }

  /** Ends the app: says goodbye to all others. */
  async close() {
    this.isClosed = true;
    this.#unwatchPage?.();
    const reportDiscarded = this.handlers.close();
    for (const server of this.#servers) server.close();
    for (const channel of this.handshakes) channel.close();
    this.unregistered.abortAll();
    this.#dialler.close();
    const links = [...this.#links.values()];
    const leave = (link) => link.disconnect("terminated");
    // A gateway must first carry the last messages to the apps behind it.
    const inUse = new Set(links.map((link) => (link.channel ?? this.router.halfOpenBy(link))?.gateway).filter(Boolean));
    await Promise.all(links.filter((link) => !inUse.has(link)).map(leave));
    await Promise.all([...inUse].map(leave));
    this.sleeper.close();
    reportDiscarded();
  }

  // What follows is between the parts of this module.

  encode(message) {
    return encodeMessage(message);
  }

  decode(bytes, budget) {
    return decode(bytes, budget);
  }

  dedupWindow() {
    return new DedupWindow(PROTOCOL.dedupWindow);
  }

  /**
   * Deferred, so that the callback may use the app without interrupting the operation that warns. Lost work must not go unnoticed, so its
   * warnings have a `text` for the console, which stands in for a missing callback.
   */
  warn(warning, text) {
    if (this.onwarning) queueMicrotask(() => this.onwarning?.(warning));
    else if (text) console.warn(`nacp: ${text}`);
  }

  random(bytes) {
    const random = crypto.getRandomValues(new Uint8Array(bytes));
    return Array.from(random, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }

  message(type, to, meta, payload) {
    const [, a, b, c, d, e] = /(.{8})(.{4}).(.{3})(.{4})(.{12})/.exec(this.random(16));
    const end = type === "ack" || type === "response" ? e.slice(0, 4) + tagOf(this.#instance) : e;
    const id = `${a}-${b}-8${c}-a${d.slice(1)}-${end}`;
    const v = { major: 2, minor: 1 };
    return { v, type, id, from: this.app, to, t: this.clock.now(), payload, meta };
  }

  get decl() {
    return this.handlers.decl;
  }

  /** What this app tells of itself when it registers. */
  describe(link) {
    return { isGateway: false, decl: this.decl, ...this.session(link) };
  }

  /** The keys that identify this app's session with a peer. */
  session(link) {
    return { instance: this.#instance, link: link.id, wire: 2, maxMessageBytes: this.limits.maxMessageBytes };
  }

  /** The name of an event that nobody emits. */
  sentinel() {
    return `nacp:sentinel:${this.random(16)}`;
  }

  /** What is remembered of an app; it begins now if there is nothing. */
  link(app) {
    const link = this.#links.get(app) ?? new Link(this, app);
    this.#links.set(app, link);
    return link;
  }

  changed(link) {
    this.#dialler.update(link);
    this.router.update(link);
    this.#tidy(link);
    call(this.onlink, link);
  }

  /** Whether the app is dialled again whenever it is lost. */
  redials(link) {
    return this.#dialler.redials(link);
  }

  isDialling(app) {
    return this.#dialler.isDialling(app);
  }

  /** Whether the link is restored whenever it is lost, directly or through a gateway. */
  keeps(link) {
    return this.redials(link) || this.router.wants(link);
  }

  /** Whether a connection that could carry the link is open, or is still being dialled. */
  mayConnect(link) {
    return link.state === "online" || this.redials(link) || this.#dialler.hasGateway;
  }

  /** Whether the option `forever` covers the link. */
  waitsFor(link) {
    return !this.isClosed && (this.#dialler.isForever(link) || (this.router.wants(link) && this.#dialler.foreverGateways.length > 0));
  }

  connectionError(link) {
    const gateways = this.router.wants(link) ? this.#dialler.foreverGateways : [];
    return this.#dialler.lastError(link) ?? this.router.lastError(link) ?? gateways.map((gateway) => this.#dialler.lastError(gateway)).find(Boolean);
  }

  /** The link will not be restored. Stops the attempts of the hubs that were reached only by it. */
  cancelAttempts(lost, reason) {
    const hasGateway = this.#dialler.links.some((link) => link !== lost && this.router.wasGateway(link));
    const wasBehind = (hub) => hub.via !== undefined && !hasGateway && this.router.wasGateway(lost) && !this.redials(hub);
    const reportDiscarded = this.handlers.cancel((hub) => hub === lost || wasBehind(hub), reason);
    reportDiscarded();
  }

  /** The app is not wanted any more. */
  forget(link) {
    this.#dialler.forget(link);
    this.router.forget(link);
    this.#tidy(link);
  }

  /** Forgets a link that is over, and wakes whoever waits for one to change. */
  #tidy(link) {
    const isOver = link.state === "dropped" && !this.keeps(link);
    if (isOver && this.#links.get(link.app) === link) this.#links.delete(link.app);
    const waiting = [...this.waiting];
    this.waiting.clear();
    for (const resolve of waiting) resolve();
  }

  /** Dials again whenever the app is lost. */
  keep(wish) {
    return this.#dialler.keep(wish);
  }

  /** A new connection to an address. The signal ends the attempt. */
  open(address, signal, security) {
    return dial(address, signal, security);
  }

  /** Somebody has connected. */
  accept(channel) {
    accept(this, channel);
  }
}
