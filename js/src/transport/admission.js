// @ts-check
// Bounds on peers that have not authenticated yet (specification, sections 6 and 10).

import { ofLargestSource } from "../base/collections.js";
import { Exemptions } from "./exemptions.js";
import { Deadline, backgroundTimer } from "../base/timer.js";

/** The delay of a refusal doubles from the first value to the second, in milliseconds. */
const [MIN_DELAY, MAX_DELAY] = [100, 5000];
/** Milliseconds after which the refusals and log lines of a source are forgotten. */
const PERIOD = 60_000;
/** Milliseconds that `admit` may take. */
const ADMIT_TIMEOUT = 10_000;
/** While this many refusals of a source are being delayed, its other credentials are not checked. `Exemptions` neither wait nor count. */
const MAX_DELAYED = 8;
/** Registers of one source that may await a decision, besides the exempt ones. */
const MAX_PENDING = 64;
/** Log lines for one source in one period. */
const MAX_LOGGED = 4;
const MAX_SOURCES = 4096;

/** @typedef {"unauthorized" | "limit-reached" | undefined} Refusal */
/** @typedef {import("./exemptions.js").Claim} Claim */

/**
 * Returns the unit that limits apply to: an IPv4 address, or the /64 network of an IPv6 address, which one host usually owns.
 * @param {string} address As a socket reports it.
 */
export function sourceOf(address) {
  const [ip] = address.split("%");
  if (ip === "::1") return "[::1]";
  if (ip.includes(".") || !ip.includes(":")) return ip.slice(ip.lastIndexOf(":") + 1);
  const [head, tail = []] = ip.split("::").map((part) => part.split(":").filter(Boolean));
  const groups = [...head, ...Array(8 - head.length - tail.length).fill("0"), ...tail];
  return `${groups.slice(0, 4).join(":")}::/64`;
}

/** Accepted connections that have not registered, including refused ones that are still open. */
export class Unregistered {
  /** @type {Set<{ source: string, abort: () => void }>} */
  #connections = new Set();
  #max;

  /** @param {number} max */
  constructor(max) {
    this.#max = max;
  }

  /**
   * Counts a connection until the returned function is called. At the limit, aborts the oldest one of the source with the most.
   * @param {string} source
   * @param {() => void} abort
   * @returns {() => void}
   */
  add(source, abort) {
    const connection = { source, abort };
    this.#connections.add(connection);
    if (this.#connections.size > this.#max) {
      const [oldest] = ofLargestSource(this.#connections);
      this.#connections.delete(oldest);
      oldest.abort();
    }
    return () => void this.#connections.delete(connection);
  }

  abortAll() {
    for (const { abort } of this.#connections) abort();
  }
}

/** Slows down credential guessing without delaying other sources. */
export class Throttle {
  /** @type {Map<string, SourceThrottle>} Least recently used first. */
  #sources = new Map();
  #hash;
  #sharedLog;

  /**
   * @param {(value: unknown) => string} digest In hexadecimal. Only 52 bits are kept, to save memory.
   * @param {{ sharesLog?: boolean }} [options] For sources that a peer can make up, which must not each get their own log lines.
   */
  constructor(digest, { sharesLog = false } = {}) {
    this.#sharedLog = sharesLog ? new LimitedLog() : undefined;
    this.#hash = (/** @type {unknown} */ value) => Number.parseInt(digest(value).slice(0, 13), 16);
  }

  /**
   * Runs `admit` and resolves with the reason for refusing the peer, if any. Never rejects.
   * @param {string} source
   * @param {string} app
   * @param {unknown} auth
   * @param {() => unknown} admit
   * @returns {Promise<Refusal>}
   */
  check(source, app, auth, admit) {
    const throttle = this.#sources.get(source) ?? new SourceThrottle(this.#sharedLog);
    this.#sources.delete(source);
    this.#sources.set(source, throttle);
    if (this.#sources.size > MAX_SOURCES) {
      const [oldest] = this.#sources.keys();
      this.#sources.delete(oldest);
    }
    return throttle.check({ app: this.#hash(app), credential: this.#hash(auth) }, admit);
  }
}

class SourceThrottle {
  #pending = 0;
  #exemptions = new Exemptions();
  /** @type {Set<Promise<unknown>>} */
  #delays = new Set();
  #nextDelay = MIN_DELAY;
  #refusedAt = -Infinity;
  #log;

  constructor(log = new LimitedLog()) {
    this.#log = log;
  }

  /**
   * @param {Claim} claim
   * @param {() => unknown} admit
   * @returns {Promise<Refusal>}
   */
  async check(claim, admit) {
    const isExempt = this.#exemptions.begin(claim);
    if (!isExempt) {
      if (this.#pending >= MAX_PENDING) return "limit-reached";
      this.#pending += 1;
      while (this.#delays.size >= MAX_DELAYED) await Promise.race(this.#delays);
    }
    const refusal = await this.#decide(admit);
    if (refusal !== "limit-reached") this.#exemptions.checked(claim, refusal !== undefined);
    if (refusal === "unauthorized") await (isExempt ? this.#sleep() : this.#delay());
    if (isExempt) this.#exemptions.finish(claim);
    else this.#pending -= 1;
    return refusal;
  }

  /**
   * @param {() => unknown} admit
   * @returns {Promise<Refusal>}
   */
  async #decide(admit) {
    const expired = Symbol("expired");
    /** @type {Deadline | undefined} */
    let timer;
    const deadline = new Promise((resolve) => (timer = new Deadline(() => resolve(expired), ADMIT_TIMEOUT, backgroundTimer)));
    try {
      const verdict = await Promise.race([admit(), deadline]);
      // Unlike `unauthorized`, this reason lets the peer retry.
      if (verdict === expired) return "limit-reached";
      return verdict ? undefined : "unauthorized";
    } catch (error) {
      this.#log.write(error);
      return "unauthorized";
    } finally {
      timer?.cancel();
    }
  }

  async #delay() {
    while (this.#delays.size >= MAX_DELAYED) await Promise.race(this.#delays);
    const delay = this.#sleep();
    this.#delays.add(delay);
    await delay;
    this.#delays.delete(delay);
  }

  #sleep() {
    const now = performance.now();
    const time = now - this.#refusedAt >= PERIOD ? MIN_DELAY : this.#nextDelay;
    this.#refusedAt = now;
    this.#nextDelay = Math.min(2 * time, MAX_DELAY);
    return new Promise((resolve) => backgroundTimer(() => resolve(undefined), time));
  }
}

class LimitedLog {
  /** @type {number[]} */
  #loggedAt = [];

  /** @param {unknown} error */
  write(error) {
    const now = performance.now();
    this.#loggedAt = this.#loggedAt.filter((time) => now - time < PERIOD);
    if (this.#loggedAt.length >= MAX_LOGGED) return;
    this.#loggedAt.push(now);
    console.error(error);
  }
}
