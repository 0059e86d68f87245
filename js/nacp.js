// NACP for browsers and Node: calls, long jobs and events between apps that survive broken connections.
// The protocol: docs/protocol.md in the repository.

import { isLocal, normalizeAddress, parseTarget } from "./address.js";
import { Throttle, Unregistered } from "./admission.js";
import { call } from "./callback.js";
import { decode, encodeMessage } from "./cbor.js";
import { DedupWindow } from "./collections.js";
import { RequestError } from "./error.js";
import { Handlers } from "./handlers.js";
import { PROTOCOL, resolveLimits } from "./limits.js";
import { Link } from "./link.js";
import { Memory } from "./memory.js";
import { accept, bind, register } from "./registering.js";
import { Router } from "./router.js";
import { checkHttpHeaders, dial, listen } from "./sockets.js";
import { MAX_TIMER } from "./timer.js";
import { fits, parsePeer } from "./validation.js";

export { Tagged } from "./cbor.js";
export { RequestError } from "./error.js";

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

/** What another try does not change: answers, and that this app does not want it any more. */
const FINAL = new Set(["version-mismatch", "unauthorized", "dual-gateway", "expect-mismatch", "malformed", "no-route", "terminated"]);
/** How long one try to register may take. */
const LONGEST_TRY = 10_000;
/** The same, if another address remains to be tried. */
const FALLBACK_AFTER = 4000;
/** Milliseconds before a lost app is dialled again: at most the first, doubling up to the last. */
const [FIRST_WAIT, LONGEST_WAIT] = [100, 4000];
/** The longest wait while somebody waits for the first connection. */
const IMPATIENT_WAIT = 1000;
const DRAIN_TIMEOUT = 30_000;

const sleep = (time) => new Promise((resolve) => setTimeout(resolve, time));
const isPrivate = (address) => /^(wss|tls):\/\//.test(address) || isLocal(address);
const canHeal = (error) => error instanceof RequestError && !FINAL.has(error.reason);

/** Resolves like `promise`, or with `false` after `limit` milliseconds. */
function within(limit, promise) {
  let timer;
  const deadline = new Promise((resolve) => (timer = setTimeout(resolve, Math.min(limit, MAX_TIMER), false)));
  return Promise.race([promise, deadline]).finally(() => clearTimeout(timer));
}

const rotate = (addresses) => addresses.push(addresses.shift());

/** Tries each address once, within `limit` milliseconds in all. The one that succeeds is left at the front. */
async function tryEach(addresses, limit, attempt) {
  const until = Date.now() + limit;
  for (let left = addresses.length; ; left--) {
    const time = until - Date.now();
    try {
      return await attempt(addresses[0], left > 1 ? Math.min(time / 2, FALLBACK_AFTER) : time);
    } catch (error) {
      rotate(addresses);
      if (left === 1 || !canHeal(error)) throw error;
    }
  }
}

/** An app: it calls others, and is called. */
export class NApp {
  #links = new Map();
  /** The apps that are to be online: `link`, `place` once one was online there, and how many `calls` are getting it online. */
  #wishes = new Map();
  #servers = [];
  #isAnnouncing = false;
  /** Another at each start: by it the others know that this app has forgotten everything. */
  #instance = this.random(16);

  handlers;
  router = new Router(this);
  throttle = new Throttle();
  /** Who waits for a link to change. */
  waiting = new Set();
  /** The apps that a register of ours is on its way to. */
  dialling = new Set();
  isClosed = false;
  /** Called with a link whenever its state has changed: also of an app that has come by itself. */
  onlink;
  /** Called with `{ name, reason, app, limit }` whenever something is dropped, refused at a limit, or times out. */
  onwarning;

  /** `abilities` and `jobs` are functions by name; the options that are not named here are times. */
  constructor(app, { abilities = {}, jobs = {}, auth, tls, admit, hubs, operators, origins = [], limits, ...options } = {}) {
    this.app = app ?? `js-${this.random(4)}`;
    if (!fits(this.app, PROTOCOL.maxNameBytes)) throw new RangeError(`app id must be a string of at most ${PROTOCOL.maxNameBytes} bytes`);
    this.limits = resolveLimits(limits);
    this.memory = new Memory(this.limits.memoryMax);
    this.unregistered = new Unregistered(this.limits.maxUnregisteredPeers);
    this.handlers = new Handlers(this, { hubs, operators });
    this.auth = auth;
    this.tls = tls;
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

  /** Sends the changed declaration to the peers, once for all handlers that are added in one turn. */
  #announce() {
    if (this.#isAnnouncing || this.#links.size === 0) return;
    this.#isAnnouncing = true;
    queueMicrotask(() => {
      this.#isAnnouncing = false;
      // A peer that misses this receives the declaration with the next register.
      for (const link of this.#links.values()) {
        if (link.peer.wire >= 2 && !link.via) link.request("NApp.declare", this.decl).catch(() => {});
      }
    });
  }

  /** The links to other apps, by their names. */
  get links() {
    return this.#links;
  }

  /** Gets an app online, and keeps it so: `[APP@]ADDRESS`. Resolves with its `Link`. */
  async connect(target, { httpHeaders } = {}) {
    const { app: named, addresses } = parseTarget(target);
    const headers = checkHttpHeaders(httpHeaders);
    if (headers && addresses.some((address) => address.startsWith("ws://") && !isPrivate(address))) throw new RequestError("exposed");
    // Whoever answers at an address alone has only said who it is.
    const auth = named === undefined ? undefined : this.auth;
    if (auth !== undefined && !addresses.every(isPrivate)) throw new RequestError("exposed");
    const until = Date.now() + this.options.connectTimeout;
    const ask = (limit) => tryEach(addresses, limit, (address, share) => this.#ask({ address, headers }, share));
    const app = named ?? (await this.#try(until, ask));
    const place = { addresses, auth, headers };
    const wish = this.#wishes.get(app) ?? { link: this.link(app), calls: 0 };
    this.#wishes.set(app, wish);
    wish.calls += 1;
    try {
      const isThere = await this.#try(until, (limit) => this.#attempt(wish.link, place, limit));
      const isFirst = !wish.place;
      if (isThere || isFirst) wish.place = place;
      if (isFirst) this.keep(wish);
      // A gateway that has dialled this app is trusted from now on.
      if (!isThere) this.router.update(wish.link);
      return wish.link;
    } catch (error) {
      if (wish.calls === 1 && !wish.place) this.#stopDialling(wish.link, error.reason);
      throw error;
    } finally {
      wish.calls -= 1;
    }
  }

  /** Gets an app online through the connected gateways, and keeps it so. Resolves with its `Link`. */
  async reach(app, { timeout = this.options.connectTimeout } = {}) {
    if (!app || app === "*" || !fits(app, PROTOCOL.maxNameBytes)) {
      throw new RangeError(`app id must be a string of 1 to ${PROTOCOL.maxNameBytes} bytes, other than \`*\``);
    }
    if (app === this.app) throw new RequestError("self-addressed");
    if (this.isClosed) throw new RequestError("terminated");
    return this.router.reach(app, Math.min(timeout, MAX_TIMER));
  }

  /** Lets others connect, under Node. Resolves with the address. */
  async listen(address) {
    const server = await listen(normalizeAddress(address), this);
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
    const isDrained = await within(timeout, this.handlers.drain());
    await this.close();
    return isDrained;
  }

  /** Ends the app: says goodbye to all others. */
  async close() {
    this.isClosed = true;
    const reportDiscarded = this.handlers.close();
    for (const server of this.#servers) server.close();
    const links = [...this.#links.values()];
    const leave = (link) => link.disconnect("terminated");
    // A gateway must first carry the last messages to the apps behind it.
    const inUse = new Set(links.map((link) => link.channel?.gateway).filter(Boolean));
    await Promise.all(links.filter((link) => !inUse.has(link)).map(leave));
    await Promise.all([...inUse].map(leave));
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

  /** Deferred, so that the callback may use the app without interrupting the operation that warns. */
  warn(warning) {
    if (this.onwarning) queueMicrotask(() => this.onwarning?.(warning));
  }

  random(bytes) {
    const random = crypto.getRandomValues(new Uint8Array(bytes));
    return Array.from(random, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }

  message(type, to, meta, payload) {
    const [, a, b, c, d, e] = /(.{8})(.{4}).(.{3})(.{4})(.{12})/.exec(this.random(16));
    const id = `${a}-${b}-8${c}-a${d.slice(1)}-${e}`;
    const v = { major: 2, minor: 1 };
    return { v, type, id, from: this.app, to, t: Date.now(), payload, meta };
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
    this.router.update(link);
    this.#tidy(link);
    call(this.onlink, link);
  }

  /** Whether the app is dialled again whenever it is lost. */
  redials(link) {
    return this.#wishes.get(link.app)?.link === link;
  }

  /** Whether the link is restored whenever it is lost, directly or through a gateway. */
  keeps(link) {
    return this.redials(link) || this.router.wants(link);
  }

  /** A link that a gateway carries outlives the failure to connect directly. */
  #stopDialling(link, reason) {
    if (!link.channel?.gateway && !this.router.wants(link)) link.giveUp(reason);
    else if (this.redials(link)) this.#wishes.delete(link.app);
  }

  /** The link will not be restored. Stops the attempts of the hubs that were reached only by it. */
  cancelAttempts(lost, reason) {
    const hasGateway = [...this.#wishes.values()].some(({ link }) => link !== lost && this.router.wasGateway(link));
    const wasBehind = (hub) => hub.via !== undefined && !hasGateway && this.router.wasGateway(lost) && !this.redials(hub);
    const reportDiscarded = this.handlers.cancel((hub) => hub === lost || wasBehind(hub), reason);
    reportDiscarded();
  }

  /** The app is not wanted any more. */
  forget(link) {
    if (this.redials(link)) this.#wishes.delete(link.app);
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
  async keep(wish) {
    let wait = FIRST_WAIT;
    while (this.#wishes.get(wish.link.app) === wish) {
      if (wish.link.isDirect) {
        const since = Date.now();
        await new Promise((resolve) => this.waiting.add(resolve));
        if (Date.now() - since > wait) wait = FIRST_WAIT;
        if (!wish.link.isDirect) rotate(wish.place.addresses);
        continue;
      }
      await sleep(Math.random() * wait);
      wait = Math.min(2 * wait, LONGEST_WAIT);
      await this.#attempt(wish.link, wish.place, LONGEST_TRY).catch((error) => {
        if (canHeal(error) || this.#wishes.get(wish.link.app) !== wish) return;
        this.#stopDialling(wish.link, error.reason);
        if (wish.link.state !== "online") this.cancelAttempts(wish.link, error.reason ?? "no-route");
      });
    }
  }

  /** Tries until it succeeds, or cannot, or the time is over. */
  async #try(until, attempt) {
    for (let wait = FIRST_WAIT; ; wait = Math.min(2 * wait, IMPATIENT_WAIT)) {
      try {
        if (this.isClosed) throw new RequestError("terminated");
        return await attempt(Math.min(until - Date.now(), LONGEST_TRY));
      } catch (error) {
        if (!canHeal(error) || Date.now() + wait >= until) throw error;
      }
      await sleep(wait);
    }
  }

  /** Who answers at an address. */
  async #ask({ address, headers }, limit) {
    const payload = { isGateway: false, decl: this.decl };
    const { answer, channel } = await register(this, { address, headers, to: "*", payload, limit });
    channel.close();
    return answer.from;
  }

  #attempt(link, { addresses, auth, headers }, limit) {
    return tryEach(addresses, limit, (address, share) => this.#register(link, { address, auth, headers }, share));
  }

  /** Makes a connection, and registers by it. Resolves with whether the app is online by that, and not by another. */
  async #register(link, { address, auth, headers }, limit) {
    if (link.isDirect) return false;
    if (!this.redials(link)) throw new RequestError(this.isClosed ? "terminated" : "no-route");
    const { id, app } = link;
    // Version 0.1 of the Rust crates ends a session unless the register names it.
    const { session } = link.peer;
    const payload = { ...this.describe(link), auth, ...(session && { holds: [session] }) };
    const sent = () => this.dialling.add(app);
    try {
      const { answer, early, channel } = await register(this, { address, headers, to: app, payload, limit, sent });
      const { isOk, whyNotOk } = answer.meta;
      const { peer, refusal } = parsePeer(answer.payload ?? {}, this.limits.maxDeclBytes);
      // It may have come by itself meanwhile, or this side has forgotten what it has told there.
      if (isOk && peer && this.redials(link) && !link.isDirect && link.id === id && !link.dropIfDisplaced(peer)) {
        bind(this, channel, link, { ...peer, size: answer.size }, early);
        return true;
      }
      channel.close();
      if (isOk) throw new RequestError(refusal ?? "session-lost");
      throw new RequestError(typeof whyNotOk === "string" ? whyNotOk : "refused");
    } catch (error) {
      if (link.isDirect) return false;
      throw error;
    } finally {
      this.dialling.delete(app);
    }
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
