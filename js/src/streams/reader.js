// @ts-check
// The async iterator over an incoming stream. It reports an end only if the stream is complete, and otherwise throws on every read.

import { StreamError } from "../base/error.js";
import { cooperate, rejectCooperatively } from "../base/turn.js";
import { keepUnproxied } from "../base/unproxied.js";

/**
 * What differs between a caller and a handler.
 * @typedef {object} Side
 * @property {(bytes: Uint8Array) => unknown} decode
 * @property {() => boolean} hasEnded Called when no item is ready. Throws if the stream was cut short.
 * @property {(cause: StreamError) => void} leave Called when the application reads no more.
 * @property {() => Promise<void>} [pausePoint]
 * @property {AbortSignal} [signal] Fails the reads, even if items have arrived.
 */

/** @type {IteratorResult<unknown>} */
const DONE = Object.freeze({ done: true, value: undefined });

export class Reader {
  /** @type {Promise<unknown>} Keeps concurrent reads in order. */
  #previous = Promise.resolve();
  /** @type {StreamError | undefined} */
  #error;
  #isComplete = false;
  #pair;
  #side;

  /**
   * @param {import("./pair.js").Pair} pair
   * @param {Side} side
   */
  constructor(pair, side) {
    this.#pair = pair;
    this.#side = side;
  }

  next() {
    const step = this.#previous.then(() => this.#read()).catch(rejectCooperatively);
    this.#previous = step.then(() => {}, () => {});
    return step;
  }

  async return() {
    if (!this.#isComplete) this.#leave(new StreamError("stopped", "the stream cannot be read after its reader has left"));
    return DONE;
  }

  [Symbol.asyncIterator]() {
    return this;
  }

  /** @returns {Promise<IteratorResult<unknown>>} */
  async #read() {
    while (!this.#isComplete) {
      if (this.#side.pausePoint) await this.#side.pausePoint();
      if (this.#error) throw this.#error;
      this.#side.signal?.throwIfAborted();
      const item = this.#pair.read();
      if (item) return { done: false, value: this.#decode(item) };
      this.#isComplete = this.#side.hasEnded();
      if (!this.#isComplete) await this.#pair.changed();
    }
    await cooperate();
    return DONE;
  }

  /** @param {Uint8Array} item */
  #decode(item) {
    try {
      return this.#side.decode(item);
    } catch (error) {
      // `for await` does not call `return` after a failed read.
      this.#leave(new StreamError("undecodable", `an item of the stream cannot be decoded: ${/** @type {Error} */ (error).message}`));
      throw this.#error;
    }
  }

  /** @param {StreamError} error */
  #leave(error) {
    if (this.#error) return;
    this.#error = error;
    this.#side.leave(error);
    this.#pair.wake();
  }
}

keepUnproxied(Reader, "Reader");
