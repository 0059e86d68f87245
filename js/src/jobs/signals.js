// @ts-check
// Signals for a keyed job. They address the job, so they outlive any one of its requests (specification, section 15.3).

import { RequestError } from "../base/error.js";

/** Reasons that end a request but not its keyed job. */
export const MAY_COME_BACK = new Set(["peer-gone", "session-lost", "no-route"]);

/**
 * @typedef {object} Pending
 * @property {string} kind
 * @property {unknown} value
 * @property {(error?: Error) => void} settle
 * @property {boolean} isInFlight
 * @property {{ instance?: string }} [sentTo] The last worker that may have received it.
 */

/**
 * What `Signals` needs of a link.
 * @typedef {object} Carrier
 * @property {{ instance?: string }} peer
 * @property {(id: string, kind: string, value: unknown, settle: (reason?: string, sentTo?: Pending["sentTo"]) => void) => void} signal
 */

export class Signals {
  /** @type {Set<Pending>} Unacknowledged signals, in order. */
  #pending = new Set();
  /** @type {{ link: Carrier, id: string } | undefined} The outstanding request. */
  #route;
  #isClosed = false;

  get isEmpty() {
    return this.#pending.size === 0;
  }

  /**
   * Resolves when the worker has acknowledged the signal.
   * @param {string} kind
   * @param {unknown} [value]
   * @returns {Promise<void>}
   */
  send(kind, value) {
    return new Promise((resolve, reject) => {
      /** @param {Error} [error] */
      const settle = (error) => {
        this.#pending.delete(signal);
        if (error) reject(error);
        else resolve();
      };
      const signal = { kind, value, settle, isInFlight: false };
      this.#pending.add(signal);
      this.#transmit(signal);
    });
  }

  /**
   * Sends the waiting signals, and later ones, to a request.
   * @param {Carrier} link
   * @param {string} id
   */
  attach(link, id) {
    if (this.#route) return;
    this.#route = { link, id };
    for (const signal of this.#pending) this.#transmit(signal);
  }

  detach() {
    this.#route = undefined;
  }

  /**
   * Rejects the signals that wait for a request, because there will be none.
   * @param {Error} error
   */
  close(error) {
    this.#isClosed = true;
    for (const signal of this.#pending) if (!signal.isInFlight) signal.settle(error);
  }

  /** @param {Pending} signal */
  #transmit(signal) {
    if (!this.#route || signal.isInFlight) return;
    const { link, id } = this.#route;
    // Input is not idempotent, and the worker's dedup window ended with the session.
    const mayRepeat = signal.kind === "normal" && signal.sentTo && signal.sentTo.instance === link.peer.instance;
    if (mayRepeat) return signal.settle(new RequestError("session-lost"));
    signal.isInFlight = true;
    link.signal(id, signal.kind, signal.value, (reason, sentTo) => {
      signal.isInFlight = false;
      signal.sentTo = sentTo ?? signal.sentTo;
      if (!reason) signal.settle();
      else if (this.#isClosed || !MAY_COME_BACK.has(reason)) signal.settle(new RequestError(reason));
    });
  }
}
