// @ts-check
// The subscriptions that one peer holds at this app.

import { fits } from "../wire/validation.js";

/**
 * @typedef {object} Listener
 * @property {string} pattern
 * @property {number} events How many have matched, including dropped ones.
 * @property {() => void} release
 * @property {string} [excess] The id of the newest notify that was queued beyond the cap.
 */

export class Listeners {
  /** @type {Map<string, Listener>} */
  #byId = new Map();
  #limits;

  /** @param {import("../base/limits.js").Limits} limits */
  constructor(limits) {
    this.#limits = limits;
  }

  get ids() {
    return this.#byId.keys();
  }

  [Symbol.iterator]() {
    return this.#byId.entries();
  }

  /**
   * Adds a subscription, or returns the reason for refusing it.
   * @param {string} id
   * @param {unknown} pattern
   * @param {import("../base/memory.js").Account} account
   * @returns {{ reason: string, limit?: string } | undefined}
   */
  add(id, pattern, account) {
    if (typeof pattern !== "string") return { reason: "bad-target-sub-name" };
    if (!fits(pattern, this.#limits.maxPatternBytes)) return { reason: "limit-reached", limit: "maxPatternBytes" };
    if (this.#byId.has(id)) return undefined;
    if (this.#byId.size >= this.#limits.maxSubscriptions) return { reason: "limit-reached", limit: "maxSubscriptions" };
    this.#byId.set(id, { pattern, events: 0, release: account.hold(2 * pattern.length) });
    return undefined;
  }

  /**
   * Removes a subscription. Returns `false` if it is unknown.
   * @param {string} id
   */
  delete(id) {
    this.#byId.get(id)?.release();
    return this.#byId.delete(id);
  }
}
