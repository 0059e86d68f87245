// @ts-check
// A drain's wait for one peer to acknowledge the responses that it is owed.

import { Deadline } from "../base/timer.js";

/** Milliseconds offline after which the peer is not waited for. It exceeds a hung dial and the longest backoff together. */
const MAX_OUTAGE = 15_000;

export class Delivery {
  /** @type {Deadline | undefined} */
  #timer;
  #resolve = () => {};
  #owed;
  /** @type {Promise<void>} */
  ended = new Promise((resolve) => (this.#resolve = resolve));

  /** @param {string[]} owed The ids of the requests. Later ones do not count, or a busy caller would prolong the drain. */
  constructor(owed) {
    this.#owed = new Set(owed);
    if (owed.length === 0) this.#resolve();
  }

  /** @param {string} id A request whose response was acknowledged or discarded. */
  handleSettled(id) {
    if (!this.#owed.delete(id) || this.#owed.size > 0) return;
    this.#timer?.cancel();
    this.#resolve();
  }

  /** @param {number | undefined} offlineAt When the link went offline, if it is. */
  handleState(offlineAt) {
    this.#timer?.cancel();
    if (offlineAt !== undefined && this.#owed.size > 0) this.#timer = new Deadline(this.#resolve, offlineAt + MAX_OUTAGE - performance.now());
  }
}
