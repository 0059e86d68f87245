// @ts-check
// Reads the items that an application sends, from any kind of iterable, and closes that when they are no longer wanted.

import { iterate } from "./iterators.js";

/**
 * Returns whether what a handler has returned is its output. An array or a string is a result.
 * @param {any} value
 */
export function isOutput(value) {
  return [Symbol.asyncIterator, "getReader", "next"].some((method) => typeof value?.[method] === "function");
}

/**
 * Throws for an item or a result whose content is not in its properties, and which would therefore arrive as an empty object.
 * @param {any} value
 */
export function checkSendable(value) {
  const isOpaque = typeof value?.arrayBuffer === "function" || typeof value?.getReader === "function";
  if (!isOpaque || typeof value.toJSON === "function") return;
  throw new TypeError("a Blob, Response or ReadableStream cannot be sent as one value: use `blob.stream()` or `response.body` as the source");
}

export class Source {
  /** @type {Promise<void> | undefined} */
  #closing;
  /** @type {((reason: unknown) => void) | undefined} Rejects the pending `next`. */
  #interrupt;
  /** @type {unknown} */
  #reason;
  #isDone = false;
  #iterator;

  /** @param {unknown} items */
  constructor(items) {
    this.#iterator = iterate(items);
  }

  /**
   * Rejects once the source is closed, because an iterator that was closed reports an ordinary end.
   * @returns {Promise<IteratorResult<unknown>>}
   */
  next() {
    return new Promise((resolve, reject) => {
      if (this.#closing) return reject(this.#reason);
      this.#interrupt = reject;
      this.#iterator.next().then((step) => {
        this.#isDone = Boolean(step.done);
        if (!step.done) checkSendable(step.value);
        resolve(step);
      }).catch(reject);
    });
  }

  /**
   * Resolves when the iterator has cleaned up. A generator that is waiting does so at its next `yield`.
   * @param {unknown} [reason]
   */
  close(reason) {
    this.#reason ??= reason;
    this.#interrupt?.(reason);
    // Deferred, so that no user code runs while the link handles a message. As in `for await`, a failed cleanup does not hide its cause.
    const cleanUp = async () => void (this.#isDone || (await this.#iterator.return?.()));
    return (this.#closing ??= Promise.resolve().then(cleanUp).catch(() => {}));
  }
}
