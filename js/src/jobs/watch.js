// @ts-check
// Follows a value of another app through a series of downloads, and keeps only the newest item (specification, section 17.9).

import { onAbort } from "./abandon.js";
import { call } from "../base/callback.js";
import { Encoded } from "../wire/cbor.js";
import { RequestError, StreamError } from "../base/error.js";
import { checkFields, copyHeaders } from "../base/fields.js";
import { Reopening } from "./reopening.js";
import { StreamJob } from "./streamjob.js";
import { Deadline, MAX_TIMER } from "../base/timer.js";
import { cooperate, queueTask, rejectCooperatively } from "../base/turn.js";
import { keepUnproxied } from "../base/unproxied.js";
import { LinkWaiter } from "./waiter.js";

/** @typedef {import("./waiter.js").ObservedLink} ObservedLink */
/** @typedef {import("../../nacp.js").WatchOptions} WatchOptions */

export class Watch {
  /** @type {unknown} */
  latest;
  /** @type {unknown} Why the last attempt failed, until a value arrives. */
  lastError;
  /** @type {((isConnected: boolean) => void) | undefined} */
  onstate;
  #isUnread = false;
  #wasConnected = false;
  /** @type {{ error: unknown, isFailure: boolean } | undefined} `recv` rejects with the error, but a loop throws only a failure. */
  #end;
  /** @type {Set<() => void>} The reads that wait for a value, in order. */
  #readers = new Set();
  #isWakeScheduled = false;
  /** @type {StreamJob | undefined} */
  #job;
  #deadline;
  /** @type {Deadline | undefined} */
  #headerDeadline;
  #waiter;
  #unwatchSignal;
  #reopening;
  #keepsTrying;
  #link;

  /**
   * @param {import("./streamjob.js").Link & ObservedLink} link
   * @param {string} name
   * @param {unknown} argument
   * @param {WatchOptions & { convert?: import("../base/error.js").Conversion }} options
   */
  constructor(link, name, argument, { timeout, headers, signal, keepTrying, convert }) {
    this.name = name;
    this.#link = link;
    this.#keepsTrying = keepTrying;
    this.#reopening = new Reopening({ hasHeaderFunction: typeof headers === "function", keepsTrying: keepTrying });
    this.#unwatchSignal = signal && onAbort(signal, () => this.#abort(signal.reason));
    this.#waiter = new LinkWaiter(link, () => this.#handleLinkChange());
    if (Number.isFinite(timeout)) this.#deadline = new Deadline(() => this.#timeOut(), Math.min(Number(timeout), MAX_TIMER));
    if (signal?.aborted) this.#abort(signal.reason);
    this.#handleLinkChange();
    this.#follow(argument, headers, convert).catch((error) => this.#finish(error, true));
  }

  get isConnected() {
    return this.#reopening.hasValue && this.#job?.isFlowing === true && this.#link.state === "online";
  }

  /** @param {{ signal?: AbortSignal }} options */
  async recv(options = {}) {
    checkFields("option", options, ["signal"]);
    const { done, value } = await this.#next(options.signal);
    if (done) throw this.#end?.error;
    return value;
  }

  close() {
    this.#isUnread = false;
    this.#finish(new StreamError("stopped", "the watch has been closed"), false);
  }

  [Symbol.asyncIterator]() {
    return {
      next: () => this.#next(),
      return: async () => {
        this.close();
        return { done: true, value: undefined };
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  /**
   * @param {AbortSignal} [signal]
   * @returns {Promise<IteratorResult<unknown>>}
   */
  async #next(signal) {
    while (!this.#isUnread && !this.#end && !signal?.aborted) await this.#changed(signal);
    if (signal?.aborted) return rejectCooperatively(signal.reason);
    if (this.#isUnread) {
      this.#isUnread = false;
      return { done: false, value: this.latest };
    }
    await cooperate();
    if (this.#end?.isFailure) throw this.#end.error;
    return { done: true, value: undefined };
  }

  /**
   * @param {AbortSignal} [signal]
   * @returns {Promise<void>}
   */
  #changed(signal) {
    return new Promise((resolve) => {
      const wake = () => {
        this.#readers.delete(wake);
        unwatch?.();
        resolve();
      };
      const unwatch = signal && onAbort(signal, wake);
      this.#readers.add(wake);
    });
  }

  /** Wakes the readers in a later task, so that they get only the last of the values that have arrived together. */
  #wakeReaders() {
    if (this.#isWakeScheduled || this.#readers.size === 0) return;
    this.#isWakeScheduled = true;
    queueTask(() => {
      this.#isWakeScheduled = false;
      for (const wake of this.#readers) wake();
    });
  }

  /**
   * @param {unknown} givenArgument
   * @param {WatchOptions["headers"]} headers
   * @param {import("../base/error.js").Conversion} [convert]
   */
  async #follow(givenArgument, headers, convert) {
    // The caller may change the argument before a later attempt.
    const argument = new Encoded(convert ? convert.sent(givenArgument) : givenArgument);
    while (!this.#end) {
      try {
        await this.#attempt(argument, headers, convert);
      } catch (error) {
        const delay = this.#reopening.handleFailure(error, performance.now(), Math.random());
        if (this.#end || delay === undefined) throw error;
        if (this.#keepsTrying) this.#reportIfNew(error);
        this.lastError = error;
        this.#job = undefined;
        this.#reportState();
        await this.#waiter.backOff(delay);
      }
    }
  }

  /**
   * Opens one stream, and drains it. Resolves only once the watch has ended.
   * @param {Encoded} argument
   * @param {WatchOptions["headers"]} source
   * @param {import("../base/error.js").Conversion} [convert]
   */
  async #attempt(argument, source, convert) {
    this.#reopening.handleAttempt(performance.now());
    // The link comes first, so that an outage neither ages a token nor causes calls for new ones.
    while (!this.#end && this.#link.state !== "online") await this.#waiter.changed();
    if (this.#end) return;
    this.#waiter.handleAttempt();
    const headers = typeof source === "function" ? await this.#computeHeaders(source) : source;
    if (this.#end) return;
    this.#reopening.handleRequest(performance.now());
    // The argument has been converted already.
    const options = { headers: copyHeaders(headers), convert: convert && { ...convert, sent: (/** @type {unknown} */ value) => value } };
    this.#job = new StreamJob(this.#link, this.name, argument, { ...options, isNeverHeld: true, login: this.#waiter.login });
    this.#job.onstate = () => {
      this.#reopening.handleStatus(performance.now());
      this.#reportState();
    };
    for await (const value of this.#job) {
      if (this.#end) return;
      this.#handleValue(value);
    }
    this.#finish(new StreamError("ended", "the server has ended the watch"), false);
  }

  /**
   * @template T
   * @param {() => T | PromiseLike<T>} source
   * @returns {Promise<T>}
   */
  #computeHeaders(source) {
    return new Promise((resolve, reject) => {
      // A function that hangs would leave the watch stale.
      this.#headerDeadline = new Deadline(() => reject(new Error("the header function timed out")), this.#link.responseWait);
      Promise.resolve(source()).then(resolve, reject);
    }).finally(() => this.#headerDeadline?.cancel());
  }

  /**
   * Such a watch would otherwise wait in silence for ever, as with a misspelt name.
   * @param {unknown} error
   */
  #reportIfNew(error) {
    const last = this.lastError instanceof RequestError ? this.lastError : undefined;
    const isResponse = error instanceof RequestError && error.payload !== undefined;
    if (isResponse && (error.reason !== last?.reason || error.kind !== last.kind)) this.#link.reportReopening(this.name, error);
  }

  /** @param {unknown} value */
  #handleValue(value) {
    this.latest = value;
    this.lastError = undefined;
    this.#isUnread = true;
    this.#deadline?.cancel();
    this.#reopening.handleValue();
    this.#wakeReaders();
    this.#reportState();
  }

  #handleLinkChange() {
    const error = this.#waiter.finalError;
    if (error?.reason === "user-changed" || this.#link.barredBy === "unauthorized") this.#forgetValue();
    if (error) return this.#finish(error, true);
    this.#reportState();
  }

  /** After a logout or another login, the page must not go on showing the user's data. */
  #forgetValue() {
    if (this.latest === undefined) return;
    [this.latest, this.#isUnread] = [undefined, false];
    queueMicrotask(() => call(this.onstate, false));
  }

  #reportState() {
    const { isConnected } = this;
    if (isConnected === this.#wasConnected) return;
    this.#wasConnected = isConnected;
    // Deferred, so that no user code runs while the link changes its state.
    queueMicrotask(() => call(this.onstate, isConnected));
  }

  #timeOut() {
    this.#finish(this.#waiter.timeoutError(this.lastError), true);
  }

  /** @param {unknown} reason */
  #abort(reason) {
    this.#isUnread = false;
    this.#finish(reason, true);
  }

  /**
   * @param {unknown} error
   * @param {boolean} isFailure
   */
  #finish(error, isFailure) {
    if (this.#end) return;
    this.#end = { error, isFailure };
    if (isFailure) this.lastError = error;
    this.#deadline?.cancel();
    this.#headerDeadline?.cancel();
    this.#waiter.close();
    this.#unwatchSignal?.();
    this.#job?.cancel();
    this.#job = undefined;
    this.#wakeReaders();
    this.#reportState();
  }
}

keepUnproxied(Watch, "Watch");
