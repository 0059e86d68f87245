// @ts-check
// The caller's side of a job with streams (specification, sections 17.1 and 17.5).

import { isBlob, piecesOf } from "../streams/blob.js";
import { encode } from "../wire/cbor.js";
import { RequestError, StreamError, unsupportedStreams } from "../base/error.js";
import { intercept } from "./intercept.js";
import { Job } from "./job.js";
import { LEAVE } from "./leave.js";
import { Meter } from "../streams/meter.js";
import { Reader } from "../streams/reader.js";
import { isUnknownRequest } from "./scheduling.js";
import { END, OPEN, RESET } from "../wire/segment.js";
import { Source } from "../streams/source.js";
import { Turn } from "../base/turn.js";
import { keepUnproxied } from "../base/unproxied.js";

/**
 * @typedef {object} Link
 * @property {import("../streams/multiplexer.js").Multiplexer} multiplexer
 * @property {boolean} isForeign
 * @property {(bytes: Uint8Array) => unknown} decode
 * @property {(id: string, error: unknown) => void} dropCall
 * @property {(name: string, key: undefined, error: unknown) => void} reportUnaccepted
 */

/**
 * @typedef {object} InternalOptions
 * @property {import("../base/error.js").Conversion} [convert]
 * @property {boolean} [isNeverHeld] A watch or a resumed download repeats its requests itself.
 * @property {number} [login]
 */

export class StreamJob {
  /** @type {{ error: unknown } | undefined} The first cause. That of a failed source precedes the handler's report of the reset. */
  #failure;
  #hasSourceFailed = false;
  #hasEnded = false;
  #hasLeft = false;
  /** Whether the application will learn of a refusal, or has no use for the job. */
  #isObserved = false;
  /** @type {((state: unknown) => void) | undefined} */
  onstate;
  #response;
  #convert;
  #signal;
  #source;
  #meter;
  #output;
  #pair;
  #link;
  #job;

  /**
   * @param {Link} link
   * @param {string} name
   * @param {unknown} argument
   * @param {import("../../nacp.js").StreamOptions & InternalOptions} given
   */
  constructor(link, name, argument, given) {
    const { input, onuploaded, timeout, headers, signal, convert, isNeverHeld, login } = intercept(this, link, given);
    this.name = name;
    this.#link = link;
    this.#convert = convert;
    this.#signal = signal;
    this.#source = new Source(input === undefined ? missingInput(name) : itemsOf(input, link));
    const pair = (this.#pair = link.multiplexer.open());
    this.#meter = onuploaded ? new Meter(pair.outflow, onuploaded, signal) : undefined;
    const refusal = pair.isClosed ? noMemory() : undefined;
    const options = { name, timeout, headers, signal, convert, refusal, isNeverHeld, login, isAtMostOnce: true, hasStarted: () => pair.hasStarted };
    this.#job = new Job(link, OPEN, [{ name, id: pair.id, credit: pair.credit }, argument], options);
    this.#job.onstate = (/** @type {unknown} */ state) => this.onstate?.(state);
    // The error of a source must reach an application that only reads the output.
    const hasEnded = () => (pair.hasReceivedAll && !this.#hasSourceFailed) || this.#checkEnd();
    const decode = (/** @type {Uint8Array} */ item) => (convert ? convert.received(link.decode(item)) : link.decode(item));
    this.#output = new Reader(pair, { decode, hasEnded, signal, leave: () => pair.stopReading() });
    pair.onfailure = (error) => link.dropCall(this.id, error);
    pair.onstop = () => this.#source.close();
    this.#response = this.#follow();
    this.#response.catch(() => {});
    this.#sendInput(this.#source);
    if (this.#meter) this.#reportUpload(this.#meter);
  }

  get id() {
    return this.#job.id;
  }

  get state() {
    return this.#job.state;
  }

  get progress() {
    return { [Symbol.asyncIterator]: () => this.#job[Symbol.asyncIterator]() };
  }

  response() {
    this.#isObserved = true;
    return this.#response;
  }

  /** @param {unknown} value */
  signal(value) {
    return this.#job.signal(value);
  }

  pause() {
    return this.#job.pause();
  }

  resume() {
    return this.#job.resume();
  }

  abort() {
    this.#isObserved = true;
    return this.#job.abort();
  }

  [Symbol.asyncIterator]() {
    this.#isObserved = true;
    return this.#output;
  }

  /** Unlike `abort` or leaving the loop, this also withdraws a request that has not been transmitted. */
  [LEAVE]() {
    this.#hasLeft = true;
    this.#job[LEAVE]();
  }

  // A watch uses the following two members.

  /** Whether the streams are open and not paused. A lost session shows here before the output reports it. */
  get isFlowing() {
    return !this.#pair.isClosed && !(/** @type {{ isPaused?: boolean }} */ (this.state).isPaused);
  }

  /** Aborts a job that is never held, and frees its streams without waiting for the worker. */
  cancel() {
    // Its handler has succeeded, and only the response is missing.
    if (this.#pair.hasReceivedAll) return;
    // A queued job has no streams yet, so no segment can reach it.
    if (!this.#pair.isClosed && !this.#pair.hasStarted) this.abort().catch(() => {});
    this.#pair.fail(new StreamError("stopped", "the caller has cancelled the job"));
  }

  /** @param {Source} source */
  async #sendInput(source) {
    const [pair, turn] = [this.#pair, new Turn()];
    try {
      for (;;) {
        if (turn.isOver) await turn.giveWay();
        while (!pair.wantsItem && !pair.outflow.isStopped) await pair.changed();
        if (pair.outflow.isStopped) return;
        const { done, value } = await source.next();
        if (done) return pair.finish(END);
        const item = encode(this.#convert ? this.#convert.sent(value) : value);
        pair.write(item);
        this.#meter?.handleItem(value, item.length);
      }
    } catch (error) {
      // A handler that has succeeded reads no more, even if its `stop` has not arrived.
      if (pair.outflow.isStopped || pair.hasReceivedAll) return;
      this.#failure ??= { error };
      this.#hasSourceFailed = true;
      pair.finish(RESET);
      source.close();
    }
  }

  /** @param {Meter} meter Updated from here, so that no user code runs while the link handles a message. */
  async #reportUpload(meter) {
    while (!this.#pair.isClosed) {
      await this.#pair.changed();
      meter.update();
    }
  }

  async #follow() {
    const pair = this.#pair;
    const result = await this.#job.response().catch((/** @type {unknown} */ error) => this.#handleError(error));
    // A foreign app may have one handler for all names, whose success would pass for an empty output.
    if (this.#link.isForeign && !pair.hasStarted) this.#failure ??= { error: noStreams() };
    if (pair.inflow?.isWhole === false) this.#failure ??= { error: new StreamError("violation", "the job succeeded, but its output is incomplete") };
    this.#hasEnded = true;
    pair.close();
    pair.wake();
    this.#source.close();
    this.#checkEnd();
    this.#meter?.handleSuccess();
    return result;
  }

  /** @param {any} cause */
  #handleError(cause) {
    const { id, hasStarted, failure } = this.#pair;
    const isCancelled = this.#hasLeft || (this.#signal?.aborted && cause === this.#signal.reason);
    const error = hasStarted || isCancelled ? cause : this.#explain(cause);
    this.#failure ??= { error };
    // A job that has not started is cancelled in reply to its first segment.
    if (hasStarted && (failure || isCancelled || cause.reason === "timeout")) this.#link.multiplexer.cancel(id);
    const hasRun = hasStarted || (error?.reason === "processor-failed" && error.kind !== "not-found");
    if (!hasRun && !isCancelled && !this.#isObserved) this.#link.reportUnaccepted(this.name, undefined, error);
  }

  /** @param {any} error */
  #explain(error) {
    // A foreign app words its refusal freely.
    const isForeignRefusal = this.#link.isForeign && error?.reason?.startsWith("processor-");
    if (!isForeignRefusal && (!isUnknownRequest(error) || error.payload?.isUnderstood)) return error;
    return noStreams();
  }

  /** Returns whether the job has succeeded, and throws if it has ended otherwise. */
  #checkEnd() {
    if (this.#hasEnded && this.#failure) throw this.#failure.error;
    return this.#hasEnded;
  }
}

keepUnproxied(StreamJob, "StreamJob");

/**
 * @param {unknown} input
 * @param {Link} link
 */
function itemsOf(input, link) {
  return isBlob(input) ? piecesOf(input, () => link.multiplexer.maxItemBytes()) : input;
}

/**
 * A source that fails when it is read. That happens only if the handler takes input.
 * @param {string} name
 */
function missingInput(name) {
  const next = () => Promise.reject(new TypeError(`the job '${name}' reads a stream: pass the option \`input\`, or \`input: []\` for no items`));
  return { [Symbol.asyncIterator]: () => ({ next }) };
}

function noMemory() {
  const error = "this app has no memory for another stream: wait until some have ended, or raise `limits.memoryMax`";
  return new RequestError("processor-rejected", { error, isUnavailable: true });
}

/** @returns {RequestError} */
function noStreams() {
  const { whyNotOk, payload } = unsupportedStreams("the app does not support streams");
  return new RequestError(whyNotOk, payload);
}
