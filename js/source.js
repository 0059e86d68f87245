// @ts-check
// Reads the items that an application sends, from any kind of iterable, and closes that when they are no longer wanted.

/**
 * Returns whether what a handler has returned is its output. An array or a string is a result.
 * @param {any} value
 */
export function isOutput(value) {
  return [Symbol.asyncIterator, "getReader", "next"].some((method) => typeof value?.[method] === "function");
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
      Promise.resolve(this.#iterator.next()).then((step) => {
        this.#isDone = Boolean(step?.done);
        resolve(step);
      }, reject);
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

/**
 * @param {any} items
 * @returns {{ next(): Promise<IteratorResult<unknown>>, return?(): unknown }}
 */
function iterate(items) {
  if (typeof items?.getReader === "function") {
    // Unlike an iterator, a reader exists in every browser, and can cancel a pending read.
    const reader = items.getReader();
    return { next: () => reader.read(), return: () => reader.cancel() };
  }
  if (items?.[Symbol.asyncIterator]) return items.pipe && items.destroy ? iterateNodeStream(items) : items[Symbol.asyncIterator]();
  if (!items?.[Symbol.iterator] || typeof items === "string" || ArrayBuffer.isView(items)) {
    throw new TypeError("a stream's items must be an iterable or a ReadableStream: put a single string or byte array into an array");
  }
  const iterator = items[Symbol.iterator]();
  const next = async () => {
    const { done, value } = iterator.next();
    return { done, value: await value };
  };
  return { next, return: () => iterator.return?.() };
}

/**
 * Before its first read, the iterator of a Node stream neither handles errors nor destroys the stream.
 * @param {AsyncIterable<unknown> & { on(event: string, listener: () => void): void, destroy(): void }} stream
 */
function iterateNodeStream(stream) {
  const iterator = stream[Symbol.asyncIterator]();
  stream.on("error", () => {});
  return { next: () => iterator.next(), return: () => stream.destroy() };
}
