// @ts-check
// Decides whether and when a watch or a resumed download opens another stream (specification, section 17.9). It has no I/O and no clock.

import { RequestError } from "../base/error.js";

/** Milliseconds before the next attempt: at most the first, doubling up to the last. An attempt that lasts as long starts over. */
const [FIRST_DELAY, LONGEST_DELAY] = [100, 5000];
/** Milliseconds after which the token in the headers of a waiting request may have expired. */
const STALE_AFTER = 1000;
/** Milliseconds of waiting that a slow link cannot explain. They earn a new attempt even directly after another. */
const OUTAGE = 15_000;

/** Rule 17.9.5 also lists `evicted`, `send-failed` and `poisoned`, but no request of this package ends with those. */
const TRANSIENT = new Set(["peer-gone", "session-lost", "no-route", "unreachable", "limit-reached"]);
/** The other reasons for which the request of a watch can end without a response. */
const UNDELIVERABLE = new Set(["too-large", "terminated"]);

export class Reopening {
  /** Whether a value has arrived in the present attempt. */
  hasValue = false;
  #hasHadValue = false;
  #waited = 0;
  #isRetryForHeaders = false;
  #maxDelay = FIRST_DELAY;
  #startedAt = 0;
  /** @type {number | undefined} Unset while the attempt waits for its link or its headers. */
  #requestedAt;
  #hasHeaderFunction;
  #keepsTrying;

  /** @param {{ hasHeaderFunction?: boolean, keepsTrying?: boolean }} options */
  constructor({ hasHeaderFunction = false, keepsTrying = false }) {
    this.#hasHeaderFunction = hasHeaderFunction;
    this.#keepsTrying = keepsTrying;
  }

  /** @param {number} now */
  handleAttempt(now) {
    this.#startedAt = now;
    this.#requestedAt = undefined;
    this.hasValue = false;
    this.#waited = 0;
  }

  /** @param {number} now */
  handleRequest(now) {
    this.#requestedAt = now;
  }

  /**
   * The server has received the request, or moved it in its queue or out of it.
   * @param {number} now
   */
  handleStatus(now) {
    this.#waited = now - (this.#requestedAt ?? now);
  }

  handleValue() {
    this.hasValue = this.#hasHadValue = true;
  }

  /**
   * Returns the milliseconds until the next attempt, or `undefined` if the error ends the watch.
   * @param {unknown} error Before `handleRequest`, it is that of the header function.
   * @param {number} now
   * @param {number} random From 0 to 1.
   */
  handleFailure(error, now, random) {
    const isTransient = this.#requestedAt === undefined || this.#isTransient(error);
    const hasWaitedLong = this.#waited >= (this.#isRetryForHeaders ? OUTAGE : STALE_AFTER);
    const mayBeStale = this.#hasHeaderFunction && hasWaitedLong && !this.hasValue && error instanceof RequestError;
    this.#isRetryForHeaders = !isTransient && mayBeStale;
    if (!isTransient && !this.#isRetryForHeaders) return undefined;
    const max = now - this.#startedAt >= LONGEST_DELAY ? FIRST_DELAY : this.#maxDelay;
    this.#maxDelay = Math.min(2 * max, LONGEST_DELAY);
    return (max * (1 + random)) / 2;
  }

  /** @param {unknown} error */
  #isTransient(error) {
    if (!(error instanceof RequestError)) return false;
    if (TRANSIENT.has(error.reason) || error.payload?.isUnavailable === true || error.kind === "answer-lost") return true;
    // The register was refused, not the request, and a login may follow.
    if (error.reason === "unauthorized" && error.payload === undefined) return true;
    if (this.#keepsTrying) return error.kind !== "permanent" && !UNDELIVERABLE.has(error.reason);
    // A name that has worked before is no typo: the server was rolled back, perhaps to a version without any jobs.
    return this.#hasHadValue && (error.kind === "not-found" || error.reason === "no-processor");
  }
}
