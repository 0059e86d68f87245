// @ts-check
// Dropped calls (specification, section 8.4): how a caller reports them, and how a handler learns that nobody waits for it.

import { PROTOCOL } from "../base/limits.js";
import { MAX_TIMER, backgroundTimer } from "../base/timer.js";

export const ABANDON = "NApp.abandon";

/** Estimated bytes of one id that waits for its notice. */
const ID_BYTES = 128;

/** @type {WeakMap<AbortSignal, { callbacks: Set<() => void>, listener: () => void }>} */
const watched = new WeakMap();

/**
 * Calls `callback` when `signal` fires, and returns the function that cancels this. All callbacks of a signal share one listener,
 * because Node warns about more than ten, and adds each in linear time.
 * @param {AbortSignal} signal
 * @param {() => void} callback
 */
export function onAbort(signal, callback) {
  const callbacks = watched.get(signal)?.callbacks ?? new Set();
  const listener = watched.get(signal)?.listener ?? (() => callbacks.forEach((notify) => notify()));
  if (callbacks.size === 0) {
    watched.set(signal, { callbacks, listener });
    signal.addEventListener("abort", listener);
  }
  callbacks.add(callback);
  return () => {
    if (callbacks.delete(callback) && callbacks.size === 0) signal.removeEventListener("abort", listener);
  };
}

/**
 * Returns the ids that a notice names, or `undefined` if it is malformed.
 * @param {unknown} payload
 * @returns {string[] | undefined}
 */
export function parseNotice(payload) {
  const ids = Array.isArray(payload) ? payload.slice(0, PROTOCOL.maxAbandonedIds) : undefined;
  return ids?.every((id) => typeof id === "string") ? ids : undefined;
}

/**
 * What `Notices` needs of its link.
 * @typedef {object} Carrier
 * @property {(ids: string[]) => { id: string, bytes: Uint8Array }} encode
 * @property {(notice: { id: string, bytes: Uint8Array }, settle: (reason?: string) => void) => void} send
 * @property {(id: string) => void} remove Takes a notice out of the outbox.
 * @property {(bytes: number) => void} charge Sets the memory that the waiting ids take.
 */

/** Tells one peer of dropped calls, with at most one `NApp.abandon` request unanswered. */
export class Notices {
  /** @type {Set<string>} */
  #waiting = new Set();
  /** @type {string | undefined} The id of the unanswered notice. */
  #unanswered;
  #link;

  /** @param {Carrier} link */
  constructor(link) {
    this.#link = link;
  }

  get isIdle() {
    return this.#unanswered === undefined;
  }

  /** @param {string} id A dropped request that was transmitted. */
  add(id) {
    this.#waiting.add(id);
    this.#flush();
  }

  /**
   * Handles a response that no call waits for. It answers the notice, or a dropped call that now needs none.
   * @param {string} id
   */
  answered(id) {
    if (id === this.#unanswered) this.#remove();
    else if (!this.#waiting.delete(id)) return;
    this.#flush();
  }

  /** Forgets all dropped calls. The notice is not replayed either, since the peer's next session may not know the extension. */
  discard() {
    if (this.#unanswered === undefined) return;
    this.#waiting.clear();
    this.#link.charge(0);
    this.#remove();
  }

  #remove() {
    const id = /** @type {string} */ (this.#unanswered);
    this.#unanswered = undefined;
    this.#link.remove(id);
  }

  #flush() {
    if (this.#unanswered === undefined && this.#waiting.size > 0) {
      const ids = [];
      for (const id of this.#waiting) {
        this.#waiting.delete(id);
        if (ids.push(id) === PROTOCOL.maxAbandonedIds) break;
      }
      const notice = this.#link.encode(ids);
      this.#unanswered = notice.id;
      this.#link.send(notice, (reason) => reason && this.discard());
    }
    this.#link.charge(ID_BYTES * this.#waiting.size);
  }
}

/** The source of a handler's `givenUp`. It creates the signal and the deadline's timer only if the handler asks for the signal. */
export class GivenUp {
  /** @type {AbortController | undefined} */
  #controller;
  /** @type {Error & { kind?: string } | undefined} The first cause. */
  #reason;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #expiresAt;

  /** @param {number} [limit] Milliseconds until the caller's timeout. */
  constructor(limit) {
    this.#expiresAt = limit === undefined ? Infinity : performance.now() + limit;
  }

  /** Whether the deadline has passed before any other cause, and before `close`. */
  get hasExpired() {
    return this.#reason?.kind === "timed-out" || performance.now() >= this.#expiresAt;
  }

  get signal() {
    if (!this.#controller) {
      this.#controller = new AbortController();
      if (this.#reason) this.#controller.abort(this.#reason);
      else this.#watchDeadline();
    }
    return this.#controller.signal;
  }

  /** @param {Error} reason */
  fire(reason) {
    this.#reason ??= reason;
    this.close();
    this.#controller?.abort(this.#reason);
  }

  /** The caller has dropped the call. */
  drop() {
    this.fire(Object.assign(new Error("the caller has dropped the call"), { kind: "dropped" }));
  }

  /** Stops watching the deadline. */
  close() {
    clearTimeout(this.#timer);
    this.#expiresAt = Infinity;
  }

  #watchDeadline() {
    if (this.#expiresAt === Infinity) return;
    const left = this.#expiresAt - performance.now();
    if (left > 0) this.#timer = backgroundTimer(() => this.#watchDeadline(), Math.min(Math.ceil(left), MAX_TIMER));
    else this.fire(Object.assign(new Error("the caller's timeout has expired"), { kind: "timed-out" }));
  }
}
