// @ts-check
// A foreign app does not tell whether it still knows this one. It is asked to end a subscription that it should have.

import { Deadline } from "../base/timer.js";

/** @typedef {Set<string>} Served The ids of the peer's requests and subscriptions that had state here at some moment. */

/**
 * @typedef {object} Marker One subscription to an event that nobody emits.
 * @property {string} [id] Known once the peer has confirmed it.
 * @property {boolean} [isRenewing]
 * @property {Served} [confirmed] What was served when the renewal that made it began.
 * @property {import("../delivery/sender.js").Outgoing} [check] The unsubscribe that tests it after a reconnection.
 * @property {Served} [served] What was served when the check began.
 * @property {(knowsUs: boolean) => void} [answered]
 */

export class Sentinel {
  /** @type {Marker | undefined} */
  #marker;
  /** @type {Deadline | undefined} */
  #timer;
  #napp;
  #sender;
  #calls;
  #served;

  /**
   * @param {{ options: { responseTimeout: number }, sentinel(): string | undefined }} napp
   * @param {{ sender: import("../delivery/sender.js").Sender, calls: import("./calls.js").Calls, served: () => Served }} parts
   */
  constructor(napp, { sender, calls, served }) {
    this.#napp = napp;
    this.#sender = sender;
    this.#calls = calls;
    this.#served = served;
  }

  /** Whether the peer has confirmed the subscription, which can therefore be checked. */
  get isSet() {
    return this.#marker?.id !== undefined;
  }

  set() {
    const pattern = this.#napp.sentinel();
    if (!pattern || this.#marker) return;
    /** @type {Marker} */
    const marker = (this.#marker = {});
    const forget = () => {
      if (this.#marker === marker) this.forget();
    };
    this.#calls.start("subscribe", {}, { payload: { targetSubName: pattern } }).then(({ id }) => (marker.id = id), forget);
  }

  /**
   * Replaces the subscription. Behind a gateway, a foreign app can restart while the link stays online.
   * @param {(served: Served) => void} onforgotten Called if the peer did not know the previous one.
   */
  async renew(onforgotten) {
    const previous = this.#marker;
    if (!previous?.id || previous.check || previous.isRenewing) return;
    previous.isRenewing = true;
    // Later requests may come from a new process, so only these end if the next check fails.
    const confirmed = this.#served();
    try {
      const { id } = await this.#calls.start("subscribe", {}, { payload: { targetSubName: this.#napp.sentinel() } });
      if (this.#marker !== previous || previous.check) return void this.#unsubscribe(id).catch(() => {});
      this.#marker = { id, confirmed };
      await this.#unsubscribe(previous.id);
    } catch (error) {
      previous.isRenewing = false;
      const { reason } = /** @type {import("../base/error.js").RequestError} */ (error);
      if (reason === "unknown-subscription") onforgotten(previous.confirmed ?? new Set());
    }
  }

  /**
   * Asks over a new connection whether the peer still has the subscription, which uses it up. Requires `isSet`.
   * @param {import("../delivery/sender.js").Channel} channel
   * @param {(knowsUs: boolean, served: Served) => void} onchecked Not called if the connection is lost first.
   */
  check(channel, onchecked) {
    const marker = /** @type {Marker} */ (this.#marker);
    // The same question until it is answered: another one would find the subscription ended.
    marker.check ??= this.#sender.encode("unsubscribe", {}, { targetSubId: marker.id });
    // What arrives before the answer belongs to the current session in either case.
    const served = (marker.served ??= this.#served());
    marker.answered = (knowsUs) => {
      if (this.#sender.channel !== channel) return;
      this.stopWaiting();
      this.forget();
      onchecked(knowsUs, served);
    };
    this.#timer = new Deadline(() => marker.answered?.(false), this.#napp.options.responseTimeout);
    this.#sender.writeControl(marker.check.bytes);
  }

  /**
   * Returns whether a response answers the check.
   * @param {{ parentId: string, isOk: boolean }} meta
   */
  takeResponse({ parentId, isOk }) {
    if (parentId !== this.#marker?.check?.id) return false;
    this.#marker.answered?.(isOk);
    return true;
  }

  /** Cancels the timeout of the check, which the next connection repeats. */
  stopWaiting() {
    this.#timer?.cancel();
  }

  forget() {
    this.#marker = undefined;
  }

  /** @param {string} targetSubId */
  #unsubscribe(targetSubId) {
    return this.#calls.start("unsubscribe", {}, { payload: { targetSubId } });
  }
}
