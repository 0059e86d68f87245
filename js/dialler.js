// @ts-check
// Dials the apps that `connect` has named, and dials them again whenever they are lost.

import { isLocal, parseTarget } from "./address.js";
import { RequestError } from "./error.js";
import { bind, register } from "./registering.js";
import { checkHttpHeaders } from "./sockets.js";
import { parsePeer } from "./validation.js";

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

/** @typedef {import("./link.js").Link} Link */
/** @typedef {{ addresses: string[], auth?: unknown, headers?: Record<string, string> }} Place */

/**
 * An app that is to be online.
 * @typedef {object} Wish
 * @property {Link} link
 * @property {Place} [place] Set once the app has been online.
 * @property {number} calls How many calls of `connect` are getting it online.
 */

/**
 * What `Dialler` needs of its app, beyond what other modules do.
 * @typedef {object} Host
 * @property {unknown} auth
 * @property {{ connectTimeout: number }} options
 * @property {import("./router.js").Router} router
 * @property {Set<(value?: unknown) => void>} waiting
 * @property {(link: Link) => object} describe
 * @property {(wish: Wish) => void} keep Calls `Dialler.keep`, unless a subclass does not dial again.
 */

export class Dialler {
  /** @type {Map<string, Wish>} */
  #wishes = new Map();
  /** @type {Set<string>} The apps that a register of ours is on its way to. */
  #dialling = new Set();
  /** @type {Set<{ link: Link, id: string, controller: AbortController }>} The unfinished registers, with the link id that each names. */
  #pending = new Set();
  #napp;

  /** @param {import("./internal.js").App & Host} napp */
  constructor(napp) {
    this.#napp = napp;
  }

  /** The links that are dialled again whenever they are lost. */
  get links() {
    return Array.from(this.#wishes.values(), ({ link }) => link);
  }

  /**
   * Gets an app online, and keeps it so.
   * @param {string} target
   * @param {{ httpHeaders?: Record<string, string> }} [options]
   */
  async connect(target, { httpHeaders } = {}) {
    const { app: named, addresses } = parseTarget(target);
    const headers = checkHttpHeaders(httpHeaders);
    if (headers && addresses.some((address) => address.startsWith("ws://") && !isPrivate(address))) throw new RequestError("exposed");
    // Whoever answers at an address alone has only said who it is.
    const auth = named === undefined ? undefined : this.#napp.auth;
    if (auth !== undefined && !addresses.every(isPrivate)) throw new RequestError("exposed");
    const until = performance.now() + this.#napp.options.connectTimeout;
    /** @param {number} limit */
    const ask = (limit) => tryEach(addresses, limit, (address, share) => this.#ask({ address, headers }, share));
    const app = named ?? (await this.#try(until, ask));
    const place = { addresses, auth, headers };
    const wish = this.#wishes.get(app) ?? { link: this.#napp.link(app), calls: 0 };
    this.#wishes.set(app, wish);
    wish.calls += 1;
    try {
      const isThere = await this.#try(until, (limit) => this.#attempt(wish.link, place, limit));
      const isFirst = !wish.place;
      if (isThere || isFirst) wish.place = place;
      if (isFirst) this.#napp.keep(wish);
      // A gateway that has dialled this app is trusted from now on.
      if (!isThere) this.#napp.router.update(wish.link);
      return wish.link;
    } catch (error) {
      if (wish.calls === 1 && !wish.place) this.#stopDialling(wish.link, /** @type {RequestError} */ (error).reason);
      throw error;
    } finally {
      wish.calls -= 1;
    }
  }

  /** @param {Link} link */
  redials(link) {
    return this.#wishes.get(link.app)?.link === link;
  }

  /** @param {string} app */
  isDialling(app) {
    return this.#dialling.has(app);
  }

  /** @param {Link} link */
  forget(link) {
    if (this.redials(link)) this.#wishes.delete(link.app);
  }

  /**
   * Abandons the registers for a session that the link has dropped. The peer would resume it, and replay its messages in vain.
   * @param {Link} link
   */
  update(link) {
    for (const pending of this.#pending) if (pending.link === link && pending.id !== link.id) pending.controller.abort();
  }

  /**
   * Dials again whenever the app is lost.
   * @param {Wish} wish One that has a `place`.
   */
  async keep(wish) {
    const place = () => /** @type {Place} */ (wish.place);
    let wait = FIRST_WAIT;
    while (this.#wishes.get(wish.link.app) === wish) {
      if (wish.link.isDirect) {
        const since = performance.now();
        await new Promise((resolve) => this.#napp.waiting.add(resolve));
        if (performance.now() - since > wait) wait = FIRST_WAIT;
        if (!wish.link.isDirect) rotate(place().addresses);
        continue;
      }
      await sleep(Math.random() * wait);
      wait = Math.min(2 * wait, LONGEST_WAIT);
      await this.#attempt(wish.link, place(), LONGEST_TRY).catch((error) => {
        if (canHeal(error) || this.#wishes.get(wish.link.app) !== wish) return;
        this.#stopDialling(wish.link, error.reason);
        if (wish.link.state !== "online") this.#napp.cancelAttempts(wish.link, error.reason ?? "no-route");
      });
    }
  }

  /**
   * Tries until it succeeds, or cannot, or the time is over.
   * @template T
   * @param {number} until
   * @param {(limit: number) => Promise<T>} attempt
   */
  async #try(until, attempt) {
    for (let wait = FIRST_WAIT; ; wait = Math.min(2 * wait, IMPATIENT_WAIT)) {
      try {
        if (this.#napp.isClosed) throw new RequestError("terminated");
        return await attempt(Math.min(until - performance.now(), LONGEST_TRY));
      } catch (error) {
        if (!canHeal(error) || performance.now() + wait >= until) throw error;
      }
      await sleep(wait);
    }
  }

  /**
   * Who answers at an address.
   * @param {{ address: string } & Pick<Place, "headers">} where
   * @param {number} limit
   * @returns {Promise<string>}
   */
  async #ask({ address, headers }, limit) {
    const payload = { isGateway: false, decl: this.#napp.decl };
    const { answer, channel } = await register(this.#napp, { address, headers, to: "*", payload, limit, sent: undefined, signal: undefined });
    channel.close();
    return answer.from;
  }

  /**
   * @param {Link} link
   * @param {Place} place
   * @param {number} limit
   */
  #attempt(link, { addresses, auth, headers }, limit) {
    return tryEach(addresses, limit, (address, share) => this.#register(link, { address, auth, headers }, share));
  }

  /**
   * Makes a connection, and registers by it. Resolves with whether the app is online by that, and not by another.
   * @param {Link} link
   * @param {{ address: string } & Omit<Place, "addresses">} where
   * @param {number} limit
   */
  async #register(link, { address, auth, headers }, limit) {
    if (link.isDirect) return false;
    if (!this.redials(link)) throw new RequestError(this.#napp.isClosed ? "terminated" : "no-route");
    const { id, app } = link;
    // Version 0.1 of the Rust crates ends a session unless the register names it.
    const { session } = link.peer;
    const payload = { ...this.#napp.describe(link), auth, ...(session && { holds: [session] }) };
    const sent = () => this.#dialling.add(app);
    const pending = { link, id, controller: new AbortController() };
    const { signal } = pending.controller;
    this.#pending.add(pending);
    try {
      const { answer, early, channel } = await register(this.#napp, { address, headers, to: app, payload, limit, sent, signal });
      const { isOk, whyNotOk } = answer.meta;
      const { peer, refusal } = parsePeer(answer.payload ?? {}, this.#napp.limits.maxDeclBytes);
      // It may have come by itself meanwhile, or this side has forgotten what it has told there.
      if (isOk && peer && this.redials(link) && !link.isDirect && link.id === id && !link.dropIfDisplaced(peer)) {
        bind(this.#napp, channel, link, { ...peer, size: answer.size }, early);
        return true;
      }
      channel.close();
      if (isOk) throw new RequestError(refusal ?? "session-lost");
      throw new RequestError(typeof whyNotOk === "string" ? whyNotOk : "refused");
    } catch (error) {
      if (link.isDirect) return false;
      throw error;
    } finally {
      this.#dialling.delete(app);
      this.#pending.delete(pending);
    }
  }

  /**
   * A link that a gateway carries outlives the failure to connect directly.
   * @param {Link} link
   * @param {string} reason
   */
  #stopDialling(link, reason) {
    if (!link.channel?.gateway && !this.#napp.router.wants(link)) link.giveUp(reason);
    else this.forget(link);
  }
}

/**
 * Tries each address once, within `limit` milliseconds in all. The one that succeeds is left at the front.
 * @template T
 * @param {string[]} addresses
 * @param {number} limit
 * @param {(address: string, share: number) => Promise<T>} attempt
 */
async function tryEach(addresses, limit, attempt) {
  const until = performance.now() + limit;
  for (let left = addresses.length; ; left--) {
    const time = until - performance.now();
    try {
      return await attempt(addresses[0], left > 1 ? Math.min(time / 2, FALLBACK_AFTER) : time);
    } catch (error) {
      rotate(addresses);
      if (left === 1 || !canHeal(error)) throw error;
    }
  }
}

/** @param {string[]} addresses */
function rotate(addresses) {
  addresses.push(...addresses.splice(0, 1));
}

/** @param {unknown} error */
function canHeal(error) {
  return error instanceof RequestError && !FINAL.has(error.reason);
}

/** @param {string} address */
function isPrivate(address) {
  return /^(wss|tls):\/\//.test(address) || isLocal(address);
}

/** @param {number} time In milliseconds. */
function sleep(time) {
  return new Promise((resolve) => setTimeout(resolve, time));
}
