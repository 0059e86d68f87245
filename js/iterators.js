// @ts-check
// Adapts each kind of source to one iterator. Most kinds report an ordinary end after they have lost data, so these iterators throw instead.

import { StreamError } from "./error.js";

/** @typedef {{ next(): Promise<IteratorResult<unknown>>, return?(): unknown }} Items */

/** @type {IteratorResult<unknown>} */
const DONE = Object.freeze({ done: true, value: undefined });
const REUSED = "it was already passed to another job; create a source for each job";

/** @type {WeakSet<object>} The Node streams that a job has taken, and the iterators that one has taken items from or closed. */
const used = new WeakSet();

const ignore = () => {};

/**
 * Takes over a source, so that it keeps its items until they are read.
 * @param {any} source
 * @returns {Items}
 */
export function iterate(source) {
  if (typeof source?.getReader === "function") return fromWebStream(source);
  if (source?.[Symbol.asyncIterator]) {
    if (source.pipe && source.destroy) return fromNodeStream(source);
    if (source.getPrompt && source.input) return fromReadline(source);
    return refuseSpent(source[Symbol.asyncIterator]());
  }
  if (!source?.[Symbol.iterator] || typeof source === "string" || ArrayBuffer.isView(source)) {
    throw new TypeError("a stream's items must be an iterable or a ReadableStream: put a single string or byte array into an array");
  }
  return fromIterable(source);
}

/** @param {string} cause */
function incomplete(cause) {
  return new StreamError("incomplete", `the source of the stream has lost data: ${cause}`);
}

/**
 * @param {string} cause
 * @param {() => unknown} [close]
 * @returns {Items}
 */
function failing(cause, close) {
  return { next: () => Promise.reject(incomplete(cause)), return: close };
}

/**
 * Fails an iterator that an earlier job has left empty, as in a retry.
 * @param {Iterator<unknown> | AsyncIterator<unknown>} iterator
 * @returns {Items}
 */
function refuseSpent(iterator) {
  let mayBeSpent = used.has(iterator);
  return {
    async next() {
      const step = await iterator.next();
      if (step.done && mayBeSpent) throw incomplete(REUSED);
      if (!step.done) used.add(iterator);
      mayBeSpent = false;
      return step;
    },
    return() {
      used.add(iterator);
      return iterator.return?.();
    },
  };
}

/**
 * @param {Iterable<unknown>} iterable
 * @returns {Items}
 */
function fromIterable(iterable) {
  const items = refuseSpent(iterable[Symbol.iterator]());
  let unread = Array.isArray(iterable) ? iterable.length : 0;
  const next = async () => {
    const { done, value } = await items.next();
    if (done && unread > 0) throw incomplete("the array was shortened before it was read; pass a copy");
    unread -= 1;
    return { done, value: await value };
  };
  return { ...items, next };
}

/**
 * Unlike an iterator, a reader exists in every browser, and can cancel a pending read.
 * @param {ReadableStream} stream
 * @returns {Items}
 */
function fromWebStream(stream) {
  const reader = stream.getReader();
  // Of two settled promises, the first wins.
  const initialState = Promise.race([reader.closed, "open"]).then((state) => state ?? "closed", () => "errored");
  const next = async () => {
    if (!reader.closed || (await initialState) !== "closed") return reader.read();
    reader.releaseLock();
    if (isDisturbed(stream)) throw incomplete("it was already consumed or cancelled");
    return DONE;
  };
  return { next, return: () => reader.cancel() };
}

/**
 * Returns whether an unlocked stream was ever read or cancelled. Only the Fetch API exposes that.
 * @param {ReadableStream} stream
 */
function isDisturbed(stream) {
  try {
    new Response(stream);
    return false;
  } catch (error) {
    return error instanceof TypeError;
  }
}

/**
 * A readline interface keeps its lines only once it has an iterator, and one that is created after `close` never ends.
 * @param {any} lines
 * @returns {Items}
 */
function fromReadline(lines) {
  const listeners = lines.listenerCount("line");
  const items = refuseSpent(lines[Symbol.asyncIterator]());
  const hadIterator = lines.listenerCount("line") === listeners;
  if (hadIterator) return items;
  const { readableDidRead, readableEnded, isTTY } = lines.input;
  if (readableEnded && !readableDidRead) return { next: async () => DONE };
  const hasLost = lines.closed || (readableDidRead && !isTTY);
  return hasLost ? failing("readline has already read its input, or was closed; pass the interface as soon as it is created", items.return) : items;
}

/**
 * @param {any} stream
 * @returns {Items}
 */
function fromNodeStream(stream) {
  if (used.has(stream)) return failing(REUSED);
  used.add(stream);
  stream.on("error", ignore);
  // The iterator's own `return` would wait for a pending read.
  const close = () => stream.destroy();
  const loss = earlierLoss(stream);
  return loss ? failing(loss, close) : { next: startReading(stream), return: close };
}

/**
 * Returns how a Node stream has lost data, if it has. A paused one from which the program has read a header has lost none.
 * @param {any} stream
 */
function earlierLoss(stream) {
  if (stream.errored) return undefined;
  // No public property shows that a server discards a body, or that a pipe has paused a stream.
  if (stream._dumped && (stream.headers?.["transfer-encoding"] || stream.headers?.["content-length"] > 0)) {
    return "the HTTP server has discarded the body; pass the request before you end its response";
  }
  if (!stream.readableDidRead) return undefined;
  if (stream.readableEnded || stream.destroyed) return "it was already consumed; pass it before you await anything";
  const isFlowing = stream.readableFlowing || stream._readableState?.pipes?.length > 0;
  return isFlowing ? "it was already flowing; pass it before you await anything, or unpipe and pause it to send the rest" : undefined;
}

/**
 * Starts the first read now, because Node discards the data of a stream without a reader, such as when its child process exits.
 * @param {any} stream
 * @returns {Items["next"]}
 */
function startReading(stream) {
  let unclaimed = 0;
  // With a `readable` listener the stream cannot flow, so each `data` event is somebody's read.
  if (hasStandardIterator(stream)) stream.on("readable", ignore).on("data", () => (unclaimed += 1));
  const iterator = stream[Symbol.asyncIterator]();
  const read = async () => {
    const step = await iterator.next();
    if (!step.done) unclaimed -= 1;
    if (unclaimed > 0) throw incomplete("another reader has taken a part of it");
    if (step.done && (stream.rstCode || stream.stream?.rstCode)) throw incomplete("its HTTP/2 stream was reset");
    return step;
  };
  const started = [read()];
  started[0].catch(ignore);
  return () => started.pop() ?? read();
}

/**
 * Returns whether a stream has the iterator of Node's `Readable`, which yields one item for each read.
 * @param {object} stream
 * @returns {boolean}
 */
function hasStandardIterator(stream) {
  let owner = stream;
  while (owner && !Object.hasOwn(owner, Symbol.asyncIterator)) owner = Object.getPrototypeOf(owner);
  return Boolean(owner) && Object.hasOwn(owner, "readableDidRead");
}
