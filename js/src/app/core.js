// @ts-check
// What every app needs: its identity, its links, and the dialler that restores them. A subclass adds the handlers and the router, so
// that a client's bundle has neither.

import { call } from "../base/callback.js";
import { decode, encodeMessage } from "../wire/cbor.js";
import { MessageClock } from "../base/clock.js";
import { DedupWindow } from "../base/collections.js";
import { Dialler, LONGEST_WAIT } from "../routing/dialler.js";
import { checkFields } from "../base/fields.js";
import { Ledger } from "../streams/ledger.js";
import { PROTOCOL, resolveLimits } from "../base/limits.js";
import { Logins } from "../link/logins.js";
import { Memory } from "../base/memory.js";
import { watchPage } from "../transport/page.js";
import { checkProxy, dial } from "../transport/sockets.js";
import { MAX_TIMER, Sleeper } from "../base/timer.js";
import { rejectCooperatively } from "../base/turn.js";
import { Entropy, nativeId, tagOf } from "../wire/ids.js";
import { NATIVE_WIRE, fits } from "../wire/validation.js";

/** @typedef {import("../link/userlink.js").UserLink} Link */
/** @typedef {import("../../nacp.js").Warning} Warning */

/**
 * What `Core` and its links need of the handlers.
 * @typedef {object} Handlers
 * @property {import("../../nacp.js").Decl} decl
 * @property {boolean} hasWork
 * @property {(link: Link, request: any) => void} serve
 * @property {(source: string) => number} lingeringOf
 * @property {(isLost: (hub: Link) => boolean, reason: string) => () => void} cancel
 * @property {() => () => void} close
 */

/**
 * What they need of the router.
 * @typedef {Pick<import("../routing/router.js").Router, "isGateway" | "wasGateway" | "wants" | "lastError" | "halfOpenBy" | "leaveHalfOpen"
 *   | "update" | "forget" | "reviewHeld" | "reviveRefused" | "skipBackoff" | "endPause">} Router
 */

const DEFAULTS = {
  /** Milliseconds until an unacknowledged message counts as lost, with its connection. */
  ackTimeout: 10_000,
  /** Milliseconds that an app is remembered without a connection. */
  grace: 120_000,
  heartbeatInterval: 60_000,
  connectTimeout: 10_000,
  responseTimeout: 10_000,
  handshakeTimeout: 5_000,
  takeoverProbe: 2_000,
  maxReconnectDelay: LONGEST_WAIT,
};

/** The names of the options that `Core` reads. */
export const CORE_OPTIONS = ["auth", "exposeAuth", "tls", "proxy", "limits", ...Object.keys(DEFAULTS)];

export class Core {
  entropy = new Entropy();
  /** @type {Map<string, Link>} */
  #links = new Map();
  /** @type {(() => void) | undefined} */
  #unwatchPage;
  /** Differs at each start, which shows the peers that this app has forgotten everything. */
  #instance = this.random(16);
  #tag = tagOf(this.#instance);
  #Link;

  dialler = new Dialler(/** @type {any} */ (this));
  clock = new MessageClock();
  /** @type {Set<(value?: unknown) => void>} Wakes those that wait for a link to change. */
  waiting = new Set();
  /** The record of failed IP addresses that `Connector` keeps across dials. */
  failedEndpoints = new Set();
  sleeper = new Sleeper();
  isClosed = false;
  /** Whether every unacknowledged request is replayed to another instance of its peer, and not only one that is repeatable. */
  hasStrictReplay = false;
  /** @type {import("../jobs/unconfirmed.js").Unconfirmed | undefined} Set by a subclass whose `close` waits for jobs. */
  unconfirmed;
  /** Whether an idle link leaves a draining peer (specification, section 4.10). */
  leavesDraining = false;
  /** @type {((link: Link) => void) | undefined} Called whenever the state of a link has changed, also of one that the peer has dialled. */
  onlink;
  /** @type {((warning: Warning) => void) | undefined} Called whenever something is dropped, refused at a limit, or times out. */
  onwarning;

  /**
   * @param {string | undefined} app
   * @param {import("../../nacp.js").Options} options
   * @param {(core: Core) => { handlers: Handlers, router: Router, Link: new (core: Core, app: string) => Link }} createParts
   */
  constructor(app, { auth, exposeAuth, tls, proxy, limits, ...times }, createParts) {
    // It is long, since whoever guesses the id of an offline app can end its link, or receive its requests.
    this.app = app ?? `js-${this.random(12)}`;
    /** Whether no later process will have this id (specification, rule 20.2.5). */
    this.isIdGenerated = this.app !== app;
    if (!fits(this.app, PROTOCOL.maxNameBytes)) throw new RangeError(`app id must be a string of at most ${PROTOCOL.maxNameBytes} bytes`);
    this.limits = resolveLimits(limits);
    this.logins = new Logins(2 * this.limits.maxLinks, (peer) => this.#links.has(peer));
    this.memory = new Memory(this.limits.memoryMax);
    this.streamLedger = new Ledger(this.limits, this.memory);
    const { handlers, router, Link } = createParts(this);
    this.handlers = handlers;
    this.router = router;
    this.#Link = Link;
    this.auth = auth;
    this.exposesAuth = exposeAuth === true;
    if (tls) checkFields("TLS option", { ...tls }, ["ca", "cert", "key"]);
    this.tls = tls;
    this.httpProxy = checkProxy(proxy);
    this.options = Object.fromEntries(Object.entries(DEFAULTS).map(([name, time]) => [name, Math.min(Reflect.get(times, name) ?? time, MAX_TIMER)]));
    const { heartbeatInterval, grace } = this.options;
    if (heartbeatInterval > Math.max(DEFAULTS.heartbeatInterval, grace) && heartbeatInterval < MAX_TIMER) {
      throw new RangeError("`heartbeatInterval` exceeds `grace`, so a short outage could lose messages: raise `grace` on both sides");
    }
  }

  /** The links to other apps, by their ids. */
  get links() {
    return this.#links;
  }

  /**
   * Connects to `[APP@]ADDRESS`, and reconnects whenever the connection is lost. Resolves with the link.
   * @param {string} target
   * @param {import("../../nacp.js").ConnectOptions} [options]
   */
  connect(target, options) {
    if (!this.isClosed) this.#unwatchPage ??= watchPage(() => this.networkChanged());
    return this.dialler.connect(target, options).catch(rejectCooperatively);
  }

  /** Checks the connections, and skips the backoff of those that are lost. */
  networkChanged() {
    for (const link of this.#links.values()) if (link.isDirect) link.challenge();
    this.dialler.skipBackoff();
    this.router.skipBackoff();
  }

  /** Dials again with the current credentials, after a login or a logout. */
  reauthenticate() {
    if (this.isClosed) return;
    this.logins.reauthenticate((app) => this.#links.get(app)?.isAccepted === true);
    this.dialler.reauthenticate();
    this.router.reviveRefused();
    const links = [...this.#links.values()].filter((link) => !link.isAccepted && (link.isDirect || link.via || this.keeps(link)));
    // A link that goes offline calls the application, which may use any other.
    for (const link of links) link.expectUser();
    for (const link of links) if (link.isDirect) link.hangUp("reauthenticating");
    this.router.skipBackoff();
  }

  /** Unregisters from all peers. */
  async close() {
    await this.terminate();
  }

  // The other modules of this package use the following members.

  /**
   * Closes the app. Resolves with `false` if a peer may have missed events.
   * @param {number} [until] When to stop flushing, if not at the links' own limit.
   */
  async terminate(until) {
    this.isClosed = true;
    this.#unwatchPage?.();
    const reportDiscarded = this.handlers.close();
    this.stopAccepting();
    this.dialler.close();
    const links = [...this.#links.values()];
    const limit = until ?? links[0]?.flushLimit;
    /** @type {string[]} */
    const apps = [];
    const leave = async (/** @type {Pick<Link, "leave" | "app">} */ link) => (await link.leave("terminated", limit)) || apps.push(link.app);
    // A gateway must first carry the last messages to the apps behind it.
    const inUse = new Set(links.map((link) => (link.channel ?? this.router.halfOpenBy(link))?.gateway).filter((each) => each !== undefined));
    await Promise.all(links.filter((link) => !inUse.has(link)).map(leave));
    await Promise.all([...inUse].map(leave));
    this.sleeper.close();
    reportDiscarded();
    this.reportUndelivered(apps);
    return apps.length === 0;
  }

  /** @param {string[]} apps Those that have lost events, or have not confirmed the last ones. The console gets one line for all. */
  reportUndelivered(apps) {
    const text = `${JSON.stringify(apps[0])}${apps.length > 1 ? ` and ${apps.length - 1} more apps` : ""} may have missed events`;
    apps.forEach((app, index) => this.warn({ name: "nacp:internal:backlog:warning", reason: "undelivered", app }, index === 0 ? text : undefined));
  }

  /** Closes the listeners and the unfinished handshakes of a subclass that has any. */
  stopAccepting() {}

  /** Called before a link leaves a draining peer. */
  handleDeparture() {}

  /** @param {object} message */
  encode(message) {
    return encodeMessage(message);
  }

  /**
   * @param {Uint8Array} bytes
   * @param {import("../wire/budget.js").DecodeBudget} [budget]
   */
  decode(bytes, budget) {
    return decode(bytes, budget);
  }

  dedupWindow() {
    return new DedupWindow(PROTOCOL.dedupWindow);
  }

  /**
   * Deferred, so that the callback may use the app without interrupting the operation that warns. Lost work must not go unnoticed, so its
   * warnings have a `text` for the console, which stands in for a missing callback.
   * @param {Warning} warning
   * @param {string} [text]
   */
  warn(warning, text) {
    if (this.onwarning) queueMicrotask(() => this.onwarning?.(warning));
    else if (text) console.warn(`nacp: ${text}`);
  }

  /** @param {number} bytes */
  random(bytes) {
    return this.entropy.hex(bytes);
  }

  /**
   * @param {string} type
   * @param {string} to
   * @param {object} meta
   * @param {unknown} [payload]
   */
  message(type, to, meta, payload) {
    const id = nativeId(this.entropy, type === "ack" || type === "response" ? this.#tag : undefined);
    const v = { major: 2, minor: 1 };
    return { v, type, id, from: this.app, to, t: this.clock.now(), payload, meta };
  }

  get decl() {
    return this.handlers.decl;
  }

  /**
   * Returns the payload of this app's register, or of its response to one.
   * @param {Link} link
   */
  describe(link) {
    return { isGateway: false, decl: this.decl, ...this.session(link) };
  }

  /**
   * Returns the keys that identify this app's session with a peer.
   * @param {Link} link
   */
  session(link) {
    const generated = this.isIdGenerated && { generated: true };
    return { instance: this.#instance, link: link.id, wire: NATIVE_WIRE, maxMessageBytes: this.limits.maxMessageBytes, ...generated };
  }

  /** Returns the name of an event that nobody emits. */
  sentinel() {
    return `nacp:sentinel:${this.random(16)}`;
  }

  /**
   * Returns the link to an app, and creates it if there is none.
   * @param {string} app
   */
  link(app) {
    const link = this.#links.get(app) ?? new this.#Link(this, app);
    this.#links.set(app, link);
    return link;
  }

  /** @param {Link} link */
  changed(link) {
    this.dialler.update(link);
    this.router.update(link);
    this.#tidy(link);
    call(this.onlink, link);
  }

  /**
   * Returns whether the app is dialled again whenever it is lost.
   * @param {Link} link
   */
  redials(link) {
    return this.dialler.redials(link);
  }

  /** @param {string} app */
  isDialling(app) {
    return this.dialler.isDialling(app);
  }

  /**
   * Returns whether the link is restored whenever it is lost, directly or through a gateway.
   * @param {Link} link
   */
  keeps(link) {
    return this.redials(link) || this.router.wants(link);
  }

  /**
   * Returns whether a connection that could carry the link is open, or is still being dialled.
   * @param {Link} link
   */
  mayConnect(link) {
    return link.state === "online" || this.redials(link) || this.dialler.hasGateway;
  }

  /**
   * Returns whether the option `forever` covers the link.
   * @param {Link} link
   */
  waitsFor(link) {
    return !this.isClosed && (this.dialler.isForever(link) || (this.router.wants(link) && this.dialler.foreverGateways.length > 0));
  }

  /**
   * @param {Link} link
   * @returns {Error | undefined}
   */
  connectionError(link) {
    const gateways = this.router.wants(link) ? this.dialler.foreverGateways : [];
    return this.dialler.lastError(link) ?? this.router.lastError(link) ?? gateways.map((gateway) => this.dialler.lastError(gateway)).find(Boolean);
  }

  /**
   * Stops the attempts of the hubs that were reached only by a link which will not be restored.
   * @param {Link} lost
   * @param {string} reason
   */
  cancelAttempts(lost, reason) {
    const hasGateway = this.dialler.links.some((link) => link !== lost && this.router.wasGateway(link));
    const wasBehind = (/** @type {Link} */ hub) => hub.via !== undefined && !hasGateway && this.router.wasGateway(lost) && !this.redials(hub);
    const reportDiscarded = this.handlers.cancel((hub) => hub === lost || wasBehind(hub), reason);
    reportDiscarded();
  }

  /**
   * Stops restoring a link.
   * @param {Link} link
   */
  forget(link) {
    this.dialler.forget(link);
    this.router.forget(link);
    this.#tidy(link);
  }

  /**
   * Removes a link that has ended, and wakes those that wait for one to change.
   * @param {Link} link
   */
  #tidy(link) {
    const isOver = link.state === "dropped" && !this.keeps(link);
    if (isOver && this.#links.get(link.app) === link) this.#links.delete(link.app);
    const waiting = [...this.waiting];
    this.waiting.clear();
    for (const resolve of waiting) resolve();
  }

  /**
   * Dials again whenever the app is lost.
   * @param {import("../routing/dialler.js").Wish} wish
   */
  keep(wish) {
    return this.dialler.keep(wish);
  }

  /**
   * Opens a connection.
   * @param {string} address
   * @param {AbortSignal} signal Ends the attempt.
   * @param {object} [security]
   */
  open(address, signal, security) {
    return dial(address, signal, security);
  }
}
