// @ts-check
// The subscriptions that this app holds at one peer. They are made again when the peer has lost them.

import { onAbort } from "../jobs/abandon.js";
import { UNLINKED } from "./calls.js";
import { RequestError } from "../base/error.js";
import { Subscription, triggersItself } from "../base/stream.js";

/** @typedef {Omit<Subscription, "missed"> & { id: string, login: number, missed?: number }} Held `id` is that of its latest subscribe. */

export class Subscriptions {
  /** @type {Map<string, Held>} */
  #byId = new Map();
  /** @type {Set<Held>} Those that are made again when the peer is back. Both a drop and a failed subscribe can add the same one. */
  #lost = new Set();
  #link;
  #calls;
  #isKept;

  /**
   * @param {import("../delivery/sender.js").LinkState} link
   * @param {import("./calls.js").Calls} calls
   * @param {() => boolean} isKept Returns whether the link is restored whenever it is lost.
   */
  constructor(link, calls, isKept) {
    this.#link = link;
    this.#calls = calls;
    this.#isKept = isKept;
  }

  /** Those that the peer has. One that waits for its response is on its way, or asks again by itself. */
  get established() {
    return [...this.#byId.values()].filter(({ id }) => !this.#calls.has(id));
  }

  /** @param {string} id */
  get(id) {
    return this.#byId.get(id);
  }

  /**
   * @param {string} pattern
   * @param {object} options
   * @param {number} options.login
   * @param {number} options.timeout In milliseconds.
   * @param {() => void} [options.giveBack] Called if it fails for lack of a link. A subscription ends with its link, so it is safe to repeat.
   * @param {AbortSignal} [options.signal] Ends the subscribe, and later the subscription.
   */
  async add(pattern, { login, timeout, giveBack, signal }) {
    signal?.throwIfAborted();
    const subscription = /** @type {Held} */ (/** @type {unknown} */ (new Subscription(this.#link, pattern)));
    subscription.login = login;
    try {
      await this.#subscribe(subscription, timeout, signal);
    } catch (error) {
      // A drop in the same turn as the failure has kept it for `resume`.
      subscription.end();
      if (error instanceof RequestError && UNLINKED.has(error.reason)) giveBack?.();
      throw error;
    }
    if (!this.#link.isNative) subscription.missed = undefined;
    if (signal) this.#endOnAbort(subscription, signal);
    return subscription;
  }

  /** @param {Held} subscription */
  async remove(subscription) {
    subscription.end();
    if (this.#byId.delete(subscription.id)) await this.#unsubscribe(subscription.id);
  }

  /**
   * Subscribes again under new ids, after the peer has forgotten the session.
   * @param {Held[]} subscriptions
   */
  replace(subscriptions) {
    for (const { id } of subscriptions) this.#byId.delete(id);
    this.#subscribeAgain(subscriptions);
  }

  /** Keeps the subscriptions of a dropped link for `resume`, or ends them if it will not be restored. */
  suspend() {
    this.failOtherUsers();
    this.#keep(this.established);
    for (const subscription of this.#lost) subscription.restart();
    if (!this.#isKept()) this.endSuspended();
  }

  resume() {
    this.#subscribeAgain(this.#takeLost());
  }

  endSuspended() {
    for (const subscription of this.#takeLost()) subscription.end();
  }

  failOtherUsers() {
    for (const subscription of [...this.#byId.values(), ...this.#lost]) {
      if (!this.#link.allows(subscription.login)) subscription.fail(new RequestError("user-changed"));
    }
  }

  /** Forgets the ids of the session. Suspended subscriptions stay. */
  forget() {
    this.#byId.clear();
  }

  /**
   * @param {Held} subscription
   * @param {AbortSignal} signal
   */
  #endOnAbort(subscription, signal) {
    const abort = () => {
      subscription.fail(signal.reason);
      subscription.discard();
      this.remove(subscription);
    };
    if (signal.aborted) abort();
    else if (!subscription.hasEnded) subscription.onend = onAbort(signal, abort);
  }

  /** @param {Held[]} subscriptions */
  #keep(subscriptions) {
    for (const subscription of subscriptions) this.#lost.add(subscription);
  }

  #takeLost() {
    const lost = [...this.#lost];
    this.#lost.clear();
    return lost;
  }

  /** @param {Held[]} subscriptions */
  #subscribeAgain(subscriptions) {
    if (this.#link.state === "dropped") return this.#keep(subscriptions);
    for (const subscription of subscriptions.filter(({ hasEnded }) => !hasEnded)) {
      subscription.restart();
      this.#subscribe(subscription).catch(({ reason }) => {
        // A subscribe that is repeated after `session-lost` gets `no-route` if the link was dropped meanwhile.
        const isUnlinked = reason === "peer-gone" || (["no-route", "unauthorized"].includes(reason) && this.#link.state === "dropped");
        if (isUnlinked && this.#isKept()) this.#subscribeAgain([subscription]);
        else if (reason === "user-changed") subscription.fail(new RequestError(reason));
        else subscription.end();
      });
    }
  }

  /**
   * @param {Held} subscription
   * @param {number} [timeout]
   * @param {AbortSignal} [signal]
   */
  async #subscribe(subscription, timeout, signal) {
    const payload = { targetSubName: subscription.pattern };
    const needsNative = triggersItself(subscription.pattern);
    // Events may come before the response.
    const sent = (/** @type {string} */ id) => this.#byId.set((subscription.id = id), subscription);
    for (;;) {
      try {
        return await this.#calls.start("subscribe", {}, { payload, timeout, sent, signal, needsNative, login: subscription.login });
      } catch (error) {
        const reason = error instanceof RequestError ? error.reason : undefined;
        this.#byId.delete(subscription.id);
        if (reason === "timeout" || signal?.aborted) this.#unsubscribe(subscription.id);
        signal?.throwIfAborted();
        if (reason !== "session-lost" || subscription.hasEnded) throw error;
      }
    }
  }

  /**
   * Has no timeout, because the peer sends events until it has handled this or is forgotten.
   * @param {string} targetSubId
   */
  #unsubscribe(targetSubId) {
    return this.#calls.start("unsubscribe", {}, { payload: { targetSubId } }).catch(() => {});
  }
}
