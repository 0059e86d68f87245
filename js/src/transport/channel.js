// @ts-check
// Connections that carry frames. Each has `send(frame)`, `written` (bytes that it was given), `unsent` (those that wait here),
// `drained(callback)`, `close()`, `limit` (the largest message that may come), and calls `onframe(frame)` and `onclose(reason)`. One that
// was accepted has an `allowance`, too: how many bytes may still come, a `source`, `onregistered()`, and a page's `origin`.
// Where single reads are visible, `onbytes(length)` precedes them. One that was dialled may have `demote()`, after which its IP address
// is tried last. One that belongs to a link may call `solicit()`, which makes the peer send a message. With `skipsLarger`, a
// message beyond `limit` does not close it.

import { MAX_MESSAGE } from "../wire/frames.js";
import { backgroundTimer } from "../base/timer.js";

/** How many bytes may wait before more is made. */
export const FULL = 1 << 20;

/** Milliseconds between polls of a full WebSocket, which has no event for having drained. */
const POLL_INTERVAL = 5;

/** Milliseconds that a closing connection waits for its peer before it is aborted. */
export const LONGEST_END = 1000;

/** Bytes that are worth a system call of their own. Holding back more would keep the receiver idle, and could make a WebSocket look full. */
const MAX_JOINED = 16 << 10;

/** @typedef {{ writableCorked: number, writableLength: number, cork(): void, uncork(): void }} NodeStream */
/** @typedef {{ onbytes?: ((length: number) => void) | null, stream?: NodeStream }} Reader */

/**
 * Lets the next write share a system call with the others of this turn.
 * @param {NodeStream} stream
 */
export function joinWrites(stream) {
  if (stream.writableCorked > 0) return;
  stream.cork();
  globalThis.process.nextTick(() => stream.uncork());
}

/** One binary message is one frame. Under Node, a `reader` shows single reads, and has the stream beneath the WebSocket. */
export class WebChannel {
  #socket;
  #stream;
  /** @type {(() => void)[]} */
  #waiters = [];
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #pollTimer;
  /** The value of `written` at the last `solicit`. */
  #solicitedAt = 0;
  /** Bytes from the first failed `send` on. They stay in `unsent`, as those given to a closed socket do. */
  #discarded = 0;
  limit = MAX_MESSAGE;
  written = 0;
  /** @type {((frame: Uint8Array) => void) | null | undefined} */
  onframe;
  /** @type {((length: number) => void) | null | undefined} */
  onbytes;
  /** @type {((reason: string) => void) | null | undefined} */
  onclose;
  /** @type {(() => void) | undefined} */
  solicit;

  /**
   * @param {WebSocket & { terminate?: () => void }} socket
   * @param {Reader} [reader]
   */
  constructor(socket, reader) {
    this.#socket = socket;
    this.#stream = reader?.stream;
    if (reader) reader.onbytes = (length) => this.onbytes?.(length);
    socket.binaryType = "arraybuffer";
    // Whatever the error is, the connection is closed then.
    socket.onerror = () => {};
    socket.onclose = () => this.onclose?.("transport-closed");
    socket.onmessage = ({ data }) => {
      if (typeof data === "string") return this.close("non-binary-frame");
      this.onframe?.(new Uint8Array(data));
      if (this.#waiters.length > 0 && this.unsent < FULL) this.#poll();
    };
  }

  get unsent() {
    return this.#socket.bufferedAmount + this.#discarded;
  }

  get isOpen() {
    return this.#socket.readyState <= 1;
  }

  /** @param {Uint8Array<ArrayBuffer>} frame */
  send(frame) {
    this.written += frame.length;
    if (this.#discarded > 0) return void (this.#discarded += frame.length);
    // A browser would log an error. The close event follows.
    if (!this.isOpen) return void (this.#discarded = frame.length);
    try {
      if (this.#stream) joinWrites(this.#stream);
      this.#socket.send(frame);
      if (this.#stream && this.#stream.writableLength >= MAX_JOINED) this.#stream.uncork();
    } catch {
      this.#discarded = frame.length;
      // The caller may be in the middle of a message. Its link replays that on the next connection.
      queueMicrotask(() => this.close("transport-closed"));
    }
  }

  /** @param {() => void} callback */
  drained(callback) {
    if (this.#waiters.push(callback) === 1) this.#schedulePoll();
  }

  #poll() {
    clearTimeout(this.#pollTimer);
    // What a closed one was given stays in `unsent`.
    if (!this.isOpen) return;
    if (this.unsent >= FULL) return this.#schedulePoll();
    for (const callback of this.#waiters.splice(0)) callback();
  }

  /** A browser throttles the timers of a hidden page, but not its messages. So such a page asks for one, behind the buffered bytes. */
  #schedulePoll() {
    this.#pollTimer = setTimeout(() => this.#poll(), POLL_INTERVAL);
    const isRequestBuffered = this.written - this.#solicitedAt < FULL / 2;
    if (isRequestBuffered || !Reflect.get(globalThis, "document")?.hidden) return;
    this.#solicitedAt = this.written;
    this.solicit?.();
  }

  /** Says goodbye; nothing more comes. */
  close(reason = "closed") {
    const tell = this.onclose;
    this.onframe = this.onbytes = this.onclose = null;
    this.#socket.close();
    // The package `ws` would keep the socket and its buffers for 30 seconds, and Node's own WebSocket for ever.
    if (this.#socket.terminate) backgroundTimer(() => this.#socket.terminate?.(), LONGEST_END);
    tell?.(reason);
  }
}
