// @ts-check
// Connections that carry frames. Each has `send(frame)`, `written` (bytes that it was given), `unsent` (those that wait here),
// `drained(callback)`, `close()`, `limit` (the largest message that may come), and calls `onframe(frame)` and `onclose(reason)`. One that
// was accepted has an `allowance`, too: how many bytes may still come, and a `source` and `onregistered()`. Where single reads are
// visible, `onbytes(length)` precedes them. One that was dialled may have `demote()`, after which its IP address is tried last.

import { MAX_MESSAGE } from "./frames.js";
import { backgroundTimer } from "./timer.js";

/** How many bytes may wait before more is made. */
export const FULL = 1 << 20;

/** How often a WebSocket is asked whether it has room again: it does not tell by itself. */
const LOOK_AGAIN = 5;

/** Milliseconds that a closing connection waits for its peer before it is aborted. */
export const LONGEST_END = 1000;

/** One binary message is one frame. Under the package `ws`, the `stream` beneath the socket shows single reads. */
export class WebChannel {
  #socket;
  limit = MAX_MESSAGE;
  written = 0;
  /** @type {((frame: Uint8Array) => void) | null | undefined} */
  onframe;
  /** @type {((length: number) => void) | null | undefined} */
  onbytes;
  /** @type {((reason: string) => void) | null | undefined} */
  onclose;

  /**
   * @param {WebSocket & { terminate?: () => void }} socket
   * @param {{ prependListener(event: "data", listener: (bytes: Uint8Array) => void): void }} [stream]
   */
  constructor(socket, stream) {
    this.#socket = socket;
    stream?.prependListener("data", ({ length }) => this.onbytes?.(length));
    socket.binaryType = "arraybuffer";
    // Whatever the error is, the connection is closed then.
    socket.onerror = () => {};
    socket.onclose = () => this.onclose?.("transport-closed");
    socket.onmessage = ({ data }) => {
      if (typeof data === "string") return this.close("non-binary-frame");
      this.onframe?.(new Uint8Array(data));
    };
  }

  get unsent() {
    return this.#socket.bufferedAmount;
  }

  /** @param {Uint8Array} frame */
  send(frame) {
    this.written += frame.length;
    this.#socket.send(frame);
  }

  /** @param {() => void} callback */
  drained(callback) {
    setTimeout(() => {
      // What a closed one was given stays in `unsent`.
      if (this.#socket.readyState > 1) return;
      if (this.unsent < FULL) callback();
      else this.drained(callback);
    }, LOOK_AGAIN);
  }

  /** Says goodbye; nothing more comes. */
  close(reason = "closed") {
    const tell = this.onclose;
    this.onframe = this.onbytes = this.onclose = null;
    this.#socket.close();
    // The package `ws` would keep the socket and its buffers for 30 seconds.
    if (this.#socket.terminate) backgroundTimer(() => this.#socket.terminate?.(), LONGEST_END);
    tell?.(reason);
  }
}
