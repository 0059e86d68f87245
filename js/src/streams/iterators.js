// @ts-check
// Adapts each kind of source to one iterator. Most kinds report an ordinary end after they have lost data, so these iterators throw instead.

import { StreamError } from "../base/error.js";

/** @typedef {{ next(): Promise<IteratorResult<unknown>>, return?(): unknown }} Items */

/** @type {IteratorResult<unknown>} */
const DONE = Object.freeze({ done: true, value: undefined });
const REUSED = "it was already passed to another job; create a source for each job";
const DISCARDED = "the HTTP server has discarded the body; pass the request before you end its response";
const BUILT_IN_TAG = /^((Async)?Generator|(Array|Map|Set|String|RegExp String) Iterator|Iterator Helper)$/;

/** @type {WeakSet<object>} The Node streams that a job has taken, and the iterators that one has taken items from. */
const used = new WeakSet();
/** @type {WeakSet<object>} The iterators that a job has closed, or left partly read. */
const abandoned = new WeakSet();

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
    const iterator = source[Symbol.asyncIterator]();
    return isNodeIterator(iterator) ? fromNodeIterator(iterator) : fromIterator(iterator);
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

/** @param {any} iterator */
function isBuiltIn(iterator) {
  return BUILT_IN_TAG.test(iterator[Symbol.toStringTag]);
}

/**
 * Returns whether this is `stream.iterator()` of a Node stream. Node's own has no tag, and that of `readable-stream` is a generator.
 * @param {any} iterator
 */
function isNodeIterator(iterator) {
  if (!iterator.stream?.pipe) return false;
  if (isBuiltIn(iterator)) return true;
  // An iterator that never starts leaves its stream alone.
  const sample = iterator.stream.iterator?.();
  return Boolean(sample) && Object.getPrototypeOf(iterator) === Object.getPrototypeOf(sample);
}

/**
 * Only a built-in iterator is known to be good for one pass. Another may be a queue that is refilled for each job.
 * @param {Iterator<unknown> | AsyncIterator<unknown>} iterator
 * @returns {Items}
 */
function fromIterator(iterator) {
  return isBuiltIn(iterator) ? refuseSpent(iterator) : { next: async () => iterator.next(), return: () => iterator.return?.() };
}

/**
 * Fails an iterator that an earlier job has left empty or partly read, as in a retry.
 * @param {Iterator<unknown> | AsyncIterator<unknown>} iterator
 * @returns {Items}
 */
function refuseSpent(iterator) {
  const wasUsed = used.has(iterator);
  let isFirst = true;
  return {
    async next() {
      if (isFirst && abandoned.has(iterator)) throw incomplete(REUSED);
      const step = await iterator.next();
      if (isFirst && wasUsed && step.done) throw incomplete(REUSED);
      if (!step.done) used.add(iterator);
      isFirst = false;
      return step;
    },
    return() {
      if (iterator.return || !isFirst) abandoned.add(iterator);
      return iterator.return?.();
    },
  };
}

/**
 * @param {Iterable<unknown>} iterable
 * @returns {Items}
 */
function fromIterable(iterable) {
  const items = fromIterator(iterable[Symbol.iterator]());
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
  // A new interface resumes its input on the next tick, so any earlier read was the program's.
  const isNew = lines.input._readableState?.resumeScheduled;
  const hasLost = lines.closed || (readableDidRead && !isTTY && !isNew);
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
 * Keeps the stream behind `stream.iterator()` from flowing. It takes nothing early, since the stream may outlive the job.
 * @param {any} iterator
 * @returns {Items}
 */
function fromNodeIterator(iterator) {
  const { stream } = iterator;
  const items = refuseSpent(iterator);
  // An iterator that has started holds its stream itself.
  if (stream.listenerCount("readable") > 0 && !stream.destroyed) return items;
  const loss = earlierLoss(stream);
  if (loss) return failing(loss, items.return);
  let wasResumed = false;
  const noteResume = () => (wasResumed = true);
  // Not the shared `ignore`, of which a minifier may put a copy at each use.
  const hold = () => void stream;
  stream.on("error", ignore).on("readable", hold).on("resume", noteResume);
  return {
    next: () => (isDiscarded(stream) ? Promise.reject(incomplete(DISCARDED)) : items.next()),
    return() {
      stream.off("readable", hold).off("resume", noteResume);
      // A child process closes only when its output has drained.
      if (wasResumed) stream.resume();
      return items.return?.();
    },
  };
}

/**
 * Returns whether an HTTP server discards the body of a request. No public property shows that.
 * @param {any} stream
 */
function isDiscarded({ _dumped, headers }) {
  return _dumped && (headers?.["transfer-encoding"] || headers?.["content-length"] > 0);
}

/**
 * Returns how a Node stream has lost data, if it has. A paused one from which the program has read a header has lost none.
 * @param {any} stream
 */
function earlierLoss(stream) {
  if (stream.errored) return undefined;
  if (isDiscarded(stream)) return DISCARDED;
  if (!stream.readableDidRead) return undefined;
  if (stream.readableEnded || stream.destroyed) return "it was already consumed; pass it before you await anything";
  // No public property shows that a pipe has paused a stream.
  const isFlowing = stream.readableFlowing || stream._readableState?.pipes?.length > 0;
  return isFlowing ? "it was already flowing; pass it before you await anything, or unpipe and pause it to send the rest" : undefined;
}

/**
 * Holds a stream and starts its first read, because Node discards the data of a stream without a reader, such as when its child process exits.
 * @param {any} stream
 * @returns {Items["next"]}
 */
function startReading(stream) {
  const isStandard = hasStandardIterator(stream);
  let unclaimed = 0;
  // With a `readable` listener the stream cannot flow, so each `data` event is somebody's read.
  if (isStandard) stream.on("readable", ignore).on("data", () => (unclaimed += 1));
  const iterator = stream[Symbol.asyncIterator]();
  const read = async () => {
    if (isDiscarded(stream)) throw incomplete(DISCARDED);
    const step = await iterator.next();
    if (!step.done) unclaimed -= 1;
    if (unclaimed > 0) throw incomplete("another reader has taken a part of it");
    if (step.done && (stream.rstCode || stream.stream?.rstCode)) throw incomplete("its HTTP/2 stream was reset");
    return step;
  };
  // The program may still set an encoding or add a listener. A microtask could run after an HTTP server has discarded the body.
  const defer = /** @type {any} */ (globalThis).process?.nextTick ?? queueMicrotask;
  // Another kind of iterator may be all that holds its stream.
  const started = [isStandard ? new Promise((resolve) => void defer(() => resolve(read()))) : read()];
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
