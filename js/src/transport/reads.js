// @ts-check
/// <reference types="node" />
// Shows the progress of a transfer beneath TLS and WebSocket, which deliver only whole records and messages (specification, section 4.8).

/** @typedef {import("node:net").Socket} Socket */
/** @typedef {import("./channel.js").Reader} Reader */

/** Milliseconds between looks at the TLS connections. A receipt is sent at the second look that sees a record grow. */
const POLL_INTERVAL = 1000;

/** @type {Set<() => void>} The look at each TLS connection. They share a timer, so that idle connections cost little. */
const looks = new Set();
/** @type {ReturnType<typeof setInterval> | undefined} */
let pollTimer;

/**
 * Reports the growth of an incomplete TLS record, as a read without bytes. Node has no event for it, but the socket beneath still counts.
 * @param {Socket} socket
 * @param {Socket} secure The TLS socket that wraps it.
 * @param {Reader} reader
 */
export function watchRecords(socket, secure, reader) {
  let seen = socket.bytesRead;
  const look = () => {
    if (socket.bytesRead <= seen) return;
    seen = socket.bytesRead;
    reader.onbytes?.(0);
  };
  // A whole record is judged by its content, which may be a ping. Unlike `on`, this does not start the flow.
  secure.prependListener("data", () => (seen = socket.bytesRead));
  secure.once("close", () => {
    if (looks.delete(look) && looks.size === 0) clearInterval(pollTimer);
  });
  if (looks.add(look).size === 1) pollTimer = setInterval(() => looks.forEach((each) => each()), POLL_INTERVAL).unref();
}

/**
 * Reports the reads of a WebSocket's data frames. Control frames do not count, since a proxy can send pings for a dead peer.
 * @param {Socket} stream Before its first frame is read.
 * @param {Reader} reader
 */
export function watchFrames(stream, reader) {
  reader.stream = stream;
  const scanner = new FrameScanner();
  stream.prependListener("data", (/** @type {Uint8Array} */ bytes) => {
    const length = scanner.countData(bytes);
    if (length > 0) reader.onbytes?.(length);
  });
}

/** Follows the boundaries of WebSocket frames (RFC 6455, section 5.2). The WebSocket itself validates them. */
class FrameScanner {
  /** @type {number[]} What has arrived of an incomplete header, without its masking key. */
  #header = [];
  /** The bytes that remain of the frame after that header. */
  #left = 0;
  #isData = false;

  /**
   * Returns how many bytes of a read belong to data frames.
   * @param {Uint8Array} bytes
   */
  countData(bytes) {
    let count = 0;
    for (let at = 0; at < bytes.length; ) {
      const length = Math.min(this.#left, bytes.length - at) || 1;
      if (this.#left > 0) this.#left -= length;
      else this.#readHeader(bytes[at]);
      if (this.#isData) count += length;
      at += length;
    }
    return count;
  }

  /** @param {number} byte */
  #readHeader(byte) {
    const header = this.#header;
    if (header.push(byte) === 1) return void (this.#isData = (byte & 0x08) === 0);
    const short = header[1] & 0x7f;
    if (header.length < (short === 127 ? 10 : short === 126 ? 4 : 2)) return;
    const length = short < 126 ? short : header.slice(2).reduce((sum, digit) => 256 * sum + digit);
    this.#left = length + (header[1] & 0x80 ? 4 : 0);
    this.#header = [];
  }
}
