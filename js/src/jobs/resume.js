// @ts-check
// Reads a series of downloads as one (specification, section 17.10). `nacp.d.ts` documents it.

import { onAbort } from "./abandon.js";
import { RequestError, StreamError } from "../base/error.js";
import { checkFields, checkSignal } from "../base/fields.js";
import { intercepting } from "./intercept.js";
import { LEAVE } from "./leave.js";
import { Reopening } from "./reopening.js";
import { Deadline, MAX_TIMER } from "../base/timer.js";
import { cooperate, rejectCooperatively } from "../base/turn.js";
import { keepUnproxied } from "../base/unproxied.js";
import { LinkWaiter } from "./waiter.js";
import { Watch } from "./watch.js";

/** @typedef {import("./streamjob.js").StreamJob} StreamJob */
/** @typedef {import("./waiter.js").ObservedLink} Link */
/** @typedef {import("./intercept.js").Options} Options */

/** @type {IteratorResult<unknown>} */
const DONE = Object.freeze({ done: true, value: undefined });

const ignore = () => {};

/**
 * @param {(last?: any) => unknown} open
 * @param {{ signal?: AbortSignal }} options
 */
export function resume(open, options = {}) {
  if (typeof open !== "function") throw new TypeError("`resume` needs a function that opens a download, as in `(last) => chat.answer({ after: last?.cursor })`");
  checkFields("option", options, ["signal"]);
  checkSignal(options.signal);
  return new ResumedDownload(open, options.signal);
}

class ResumedDownload {
  /** @type {Promise<unknown>} Keeps concurrent reads in order. */
  #previous = Promise.resolve();
  /** @type {unknown} The last item that the application has taken. */
  #last;
  /** @type {unknown} Why the latest download failed, until an item arrives. */
  #lastError;
  #isComplete = false;
  /** @type {{ error: unknown } | undefined} Set once no download can follow. The items that have arrived may still be read. */
  #stop;
  /** @type {{ error: unknown } | undefined} What every read throws. */
  #failure;
  /** Whether the user is logged out or in doubt, so that the items which have arrived must wait. */
  #isWithheld = false;
  /** @type {StreamJob | undefined} */
  #download;
  /** @type {{ link: Link, waiter: LinkWaiter, until: number } | undefined} What the first download has fixed for all. */
  #terms;
  /** @type {Deadline | undefined} */
  #deadline;
  /** @type {(() => void) | undefined} */
  #unwatchSignal;
  /** @type {(() => void) | undefined} */
  #unwatchDownloadSignal;
  #reopening = new Reopening({});
  #open;

  /**
   * @param {(last?: any) => unknown} open
   * @param {AbortSignal} [signal]
   */
  constructor(open, signal) {
    this.#open = open;
    this.#unwatchSignal = this.#failOnAbort(signal);
    if (!this.#failure) this.#attempt();
  }

  next() {
    const step = this.#previous.then(() => this.#read());
    this.#previous = step.then(ignore, ignore);
    return step;
  }

  async return() {
    this.#fail(new StreamError("stopped", "the stream cannot be read after its reader has left"));
    return DONE;
  }

  [Symbol.asyncIterator]() {
    return this;
  }

  /** @returns {Promise<IteratorResult<unknown>>} */
  async #read() {
    while (!this.#isComplete && !this.#failure) {
      let step;
      try {
        step = await /** @type {StreamJob} */ (this.#download)[Symbol.asyncIterator]().next();
      } catch (error) {
        await this.#reopen(error);
        continue;
      }
      while (this.#isWithheld && !this.#stop) await this.#terms?.waiter.changed();
      if (this.#stop) this.#checkUser(this.#stop.error);
      if (this.#failure) break;
      if (!step.done) return this.#take(step);
      this.#isComplete = true;
      this.#release();
    }
    if (this.#failure) return rejectCooperatively(this.#failure.error);
    await cooperate();
    return DONE;
  }

  /** @param {IteratorResult<unknown>} step */
  #take(step) {
    this.#last = step.value;
    this.#lastError = undefined;
    this.#reopening.handleValue();
    return step;
  }

  /**
   * Replaces a download that has failed, or fails the whole.
   * @param {unknown} error
   */
  async #reopen(error) {
    const { link, waiter } = /** @type {{ link: Link, waiter: LinkWaiter }} */ (this.#terms);
    const delay = this.#reopening.handleFailure(error, performance.now(), Math.random());
    if (delay === undefined) return this.#fail(this.#stop && isCutShort(error) ? this.#stop.error : error);
    this.#lastError = error;
    await waiter.backOff(delay);
    while (!this.#stop && link.state !== "online") await waiter.changed();
    if (this.#stop) this.#fail(this.#stop.error);
    else this.#attempt();
  }

  /** Calls the application's function for the next download. */
  #attempt() {
    const now = performance.now();
    this.#reopening.handleAttempt(now);
    this.#reopening.handleRequest(now);
    /** @type {{ download: StreamJob, signal?: AbortSignal } | undefined} */
    let created;
    /** @type {import("./intercept.js").Interceptor} */
    const adopt = (download, link, options) => {
      if (created) throw new TypeError("the function of `resume` must open only one download in each call");
      const terms = this.#termsFor(link, options);
      created = { download, signal: options.signal };
      return terms;
    };
    try {
      checkReturned(intercepting(adopt, () => this.#open.call(undefined, this.#last)), created?.download);
    } catch (error) {
      this.#fail(error);
    }
    if (created) this.#follow(created.download, created.signal);
  }

  /**
   * Returns the options that bind a new download to the first.
   * @param {Link} link
   * @param {Options} options
   * @returns {Options}
   */
  #termsFor(link, { input, timeout }) {
    if (input !== undefined) throw new TypeError("the function of `resume` must open a download: a stream with input cannot be resumed");
    const isFirst = !this.#terms;
    const terms = (this.#terms ??= this.#begin(link, timeout));
    if (link !== terms.link) throw new TypeError("the function of `resume` must open all downloads on the same connection or link");
    terms.waiter.handleAttempt();
    return { isNeverHeld: true, login: terms.waiter.login, timeout: isFirst ? timeout : terms.until - performance.now() };
  }

  /**
   * @param {Link} link
   * @param {number} [timeout]
   */
  #begin(link, timeout) {
    const waiter = new LinkWaiter(link, () => this.#handleLinkChange());
    const limit = Number.isFinite(timeout) ? Math.min(Number(timeout), MAX_TIMER) : Infinity;
    if (limit < Infinity) this.#deadline = new Deadline(() => this.#stopDownloading(waiter.timeoutError(this.#lastError)), limit);
    return { link, waiter, until: performance.now() + limit };
  }

  /**
   * @param {StreamJob} download
   * @param {AbortSignal} [signal]
   */
  #follow(download, signal) {
    this.#download = download;
    this.#unwatchDownloadSignal?.();
    this.#unwatchDownloadSignal = this.#failOnAbort(signal);
    this.#handleLinkChange();
    // The function itself may have ended the whole.
    if (this.#failure) this.#release();
    if (this.#stop) download[LEAVE]();
    // Without a reader, the download would report its refusal as lost work.
    download[Symbol.asyncIterator]();
  }

  #handleLinkChange() {
    if (!this.#terms || this.#stop) return;
    const { link, waiter } = this.#terms;
    const error = waiter.finalError;
    if (error?.reason === "user-changed" || error?.reason === "unauthorized") this.#fail(error);
    else if (error) this.#stopDownloading(error);
    else this.#isWithheld = link.awaitsUser || link.barredBy === "unauthorized";
  }

  /**
   * Fails the whole unless its remaining items are the present user's. The link is not observed after a stop.
   * @param {unknown} error The cause of the stop.
   */
  #checkUser(error) {
    const { link, waiter } = /** @type {{ link: Link, waiter: LinkWaiter }} */ (this.#terms);
    if (!link.allows(waiter.login)) this.#fail(new RequestError("user-changed"));
    else if (this.#isWithheld || link.awaitsUser || link.barredBy === "unauthorized") this.#fail(error);
  }

  /** @param {AbortSignal} [signal] */
  #failOnAbort(signal) {
    if (signal?.aborted) return void this.#fail(signal.reason);
    return signal && onAbort(signal, () => this.#fail(signal.reason));
  }

  /**
   * Cancels the download, and opens no other. The error follows the items that have arrived, unless those are all.
   * @param {unknown} error
   */
  #stopDownloading(error) {
    if (this.#stop) return;
    this.#stop = { error };
    this.#deadline?.cancel();
    this.#terms?.waiter.close();
    this.#download?.[LEAVE]();
  }

  /**
   * Like `#stopDownloading`, but discards the items that have arrived.
   * @param {unknown} error
   */
  #fail(error) {
    if (this.#failure || this.#isComplete) return;
    this.#failure = { error };
    this.#stopDownloading(error);
    this.#release();
  }

  #release() {
    this.#deadline?.cancel();
    this.#terms?.waiter.close();
    this.#unwatchSignal?.();
    this.#unwatchDownloadSignal?.();
    this.#download = this.#last = undefined;
  }
}

keepUnproxied(ResumedDownload, "ResumedDownload");

/**
 * Returns whether a download has failed only because its reader has left it.
 * @param {unknown} error
 */
function isCutShort(error) {
  return error instanceof RequestError && error.reason === "detached";
}

/**
 * Throws unless the application's function has returned the download that it has created.
 * @param {unknown} returned
 * @param {StreamJob | undefined} download
 */
function checkReturned(returned, download) {
  if (download && returned === download) return;
  if (returned instanceof Watch) {
    returned.close();
    throw new TypeError("the function of `resume` must return a download, not a watch: a watch reopens by itself");
  }
  if (returned instanceof Promise) {
    // An async function may still open a download, which nobody would read.
    returned.then((late) => late?.[LEAVE]?.(), ignore);
    throw new TypeError("the function of `resume` must return a download, not a promise: it cannot be `async`");
  }
  throw new TypeError("the function of `resume` must open a new download in each call, and return it");
}
