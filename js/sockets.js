// Connections that carry frames. Each has `send(frame)`, `written` (bytes that it was given), `unsent` (those that wait here),
// `drained(callback)`, `close()`, `limit` (the largest message that may come), and calls `onframe(frame)` and `onclose(reason)`. One that
// was accepted has an `allowance`, too: how many bytes may still come, and a `source` and `onregistered()`. Where single reads are
// visible, `onbytes(length)` precedes them.

import { RequestError } from "./error.js";
import { MAX_MESSAGE } from "./frames.js";

/** How many bytes may wait before more is made. */
export const FULL = 1 << 20;

/** How often a WebSocket is asked whether it has room again: it does not tell by itself. */
const LOOK_AGAIN = 5;

/** Milliseconds that a closing connection waits for its peer before it is aborted. */
export const LONGEST_END = 1000;

const isNode = globalThis.process?.versions?.node !== undefined;

const RESERVED_HEADER = /^(connection|content-length|expect|host|transfer-encoding|upgrade|sec-websocket-.*)$/i;
/** Common servers refuse requests at about these sizes. */
const [MAX_HEADERS, MAX_HEADER_BYTES] = [64, 16 << 10];

/**
 * Returns a copy of the HTTP headers for a WebSocket handshake, or `undefined` if there are none. Throws a `TypeError` for invalid
 * ones, which shows neither a value nor an invalid name, because that may be a whole header line.
 * @param {Record<string, string>} [headers]
 * @returns {Record<string, string> | undefined}
 */
export function checkHttpHeaders(headers = {}) {
  // A `Headers` or a `Map` has no properties, so nothing would be sent.
  if (Object.prototype.toString.call(headers) !== "[object Object]") throw new TypeError("`httpHeaders` must be a plain object");
  const entries = Object.entries(headers);
  if (entries.length === 0) return undefined;
  if (!isNode) throw new TypeError("a browser cannot send HTTP headers with a WebSocket: use `auth` or a cookie");
  const names = new Set();
  for (const [name, value] of entries) {
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw new TypeError("an HTTP header name is invalid: use letters, digits and `-`, without a colon");
    if (RESERVED_HEADER.test(name)) throw new TypeError(`the HTTP header \`${name}\` is reserved for the WebSocket handshake`);
    if (names.has(name.toLowerCase())) throw new TypeError(`the HTTP header \`${name}\` is given twice: join its values`);
    if (typeof value !== "string" || /[^\t -~\x80-\uffff]/.test(value)) {
      throw new TypeError(`the value of the HTTP header \`${name}\` must be a string without line breaks or other control characters`);
    }
    names.add(name.toLowerCase());
  }
  if (entries.length > MAX_HEADERS || new TextEncoder().encode(entries.flat().join("")).length > MAX_HEADER_BYTES) {
    throw new TypeError(`the HTTP headers exceed ${MAX_HEADERS} entries or ${MAX_HEADER_BYTES} bytes`);
  }
  return Object.fromEntries(entries);
}

/** Connects to `ws://…` or `wss://…`, and under Node also to `HOST:PORT` and `tls://HOST:PORT`. The signal ends that. */
export async function dial(address, signal, security = {}) {
  if (/^https?:\/\//i.test(address)) throw new TypeError(`cannot dial \`${address}\`: the HTTP transport is not supported, use ws:// or wss://`);
  if (isNode && address.startsWith("tls://")) return (await import("./node.js")).dialTls(address, signal, security);
  const isWeb = /^wss?:\/\//.test(address);
  if (!isWeb && (!isNode || address.includes("://"))) {
    throw new TypeError(`\`${address}\` is not a valid address: expected ${isNode ? "HOST:PORT, tls://HOST:PORT, " : ""}ws://… or wss://…`);
  }
  if (!isWeb) return (await import("./node.js")).dialTcp(address, signal);
  // The standard WebSocket takes neither TLS options nor headers.
  const isStandard = globalThis.WebSocket && !security.headers && !(isNode && security.tls && address.startsWith("wss:"));
  const socket = isStandard ? new WebSocket(address) : (await import("./node.js")).dialWeb(address, security);
  let stream;
  if (!isStandard) socket.once("upgrade", (response) => (stream = response.socket));
  signal.addEventListener("abort", () => socket.close());
  await new Promise((resolve, reject) => {
    socket.onopen = resolve;
    // A browser does not tell a page which of the two it was.
    const why = isNode ? "" : `: the server is unreachable, or does not allow the origin ${location.origin}`;
    socket.onerror = socket.onclose = ({ message }) => reject(unreachable(address, message ? `: ${message}` : why));
  });
  return new WebChannel(socket, stream);
}

export function unreachable(address, why) {
  return new RequestError("unreachable", { error: `cannot connect to ${address}${why}` });
}

/** Whether an address is one of this machine, or a page was served by it. */
export function isLocal(url) {
  return /^(\w+:\/\/)?(localhost|127(\.\d{1,3}){3}|\[::1\])(:\d+)?(\/.*)?$/.test(url);
}

/** Listens under Node: `ws://HOST:PORT` or `HOST:PORT`. Port 0 is a free one. */
export async function listen(address, napp) {
  return (await import("./node.js")).listen(address, napp);
}

/** One binary message is one frame. Under the package `ws`, the `stream` beneath the socket shows single reads. */
export class WebChannel {
  #socket;
  limit = MAX_MESSAGE;
  written = 0;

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

  send(frame) {
    this.written += frame.length;
    this.#socket.send(frame);
  }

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
    if (this.#socket.terminate) setTimeout(() => this.#socket.terminate(), LONGEST_END).unref?.();
    tell?.(reason);
  }
}

export const MIB = 1 << 20;
/** Bytes from which a single read or frame counts as a part of a transfer. ACKs and heartbeats are far smaller. */
const MIN_BULK = 4096;
/** MiB that the socket buffers of both ends may hold together. No platform shows how those drain. */
const MAX_HIDDEN = 8;
/** Milliseconds after which an incomplete message is a slow transfer, and between its receipts. */
const SLOW = 500;

/** @type {WeakMap<object, Flow>} */
const flows = new WeakMap();

/** @typedef {{ written?: number, unsent: number, buffered?: number, gateway?: { channel: Connection } }} Connection */

/**
 * Returns the flow of a connection, or of the gateway's connection that carries a relay.
 * @param {Connection} channel
 */
export function flowOf(channel) {
  const connection = channel.gateway?.channel ?? channel;
  const flow = flows.get(connection) ?? new Flow(connection);
  flows.set(connection, flow);
  return flow;
}

/** Distinguishes a slow connection from a dead one, by its socket and by receipts (specification, section 4.8). */
class Flow {
  /** When a part of a transfer last arrived. */
  receivedAt = -Infinity;
  #sentAt = -Infinity;
  /** The bytes that the socket had taken at the last look, if more were waiting then. */
  #taken = Infinity;
  /** Written bytes that an ACK has shown to have arrived. */
  #confirmed = 0;
  /** @type {number | undefined} When the incomplete message is next due a receipt. */
  #receiptDue;
  #connection;

  /** @param {Connection} connection */
  constructor(connection) {
    this.#connection = connection;
  }

  get written() {
    return this.#connection.written ?? 0;
  }

  /** Written bytes that may still be on their way. */
  get unconfirmed() {
    return this.written - this.#confirmed;
  }

  /** Whether a message has begun to arrive and is not whole yet. */
  get isReceiving() {
    return (this.#connection.buffered ?? 0) > 0;
  }

  /**
   * Notes a read or a frame.
   * @param {number} length
   * @param {boolean} isPartial Whether it continues something that is incomplete.
   */
  received(length, isPartial) {
    if (isPartial || length >= MIN_BULK) this.receivedAt = performance.now();
  }

  /** Notes bytes that may leave a message incomplete. Returns whether its sender is due a receipt. */
  progressed() {
    const now = performance.now();
    const isDue = now >= (this.#receiptDue ??= now + SLOW);
    if (isDue) this.#receiptDue = now + SLOW;
    return isDue;
  }

  /** Notes that no message is incomplete. */
  completed() {
    this.#receiptDue = undefined;
  }

  /** Notes a receipt, which shows that the socket buffers drain. */
  handleReceipt() {
    this.#sentAt = performance.now();
  }

  /** @param {number} position The value of `written` behind a message that has been acknowledged. */
  confirm(position) {
    this.#confirmed = Math.max(this.#confirmed, position);
  }

  /** Returns when sending last advanced. Only bytes that had to wait count, since a socket with room takes them even if its peer is gone. */
  lookAtSending() {
    const { unsent } = this.#connection;
    if (this.written - unsent > this.#taken) this.#sentAt = performance.now();
    this.#taken = unsent >= MIN_BULK ? this.written - unsent : Infinity;
    return this.#sentAt;
  }

  /**
   * Returns how many MiB, rounded up and at least 1, may be draining unseen up to a position.
   * @param {number} position
   */
  hiddenBefore(position) {
    return Math.min(Math.max(Math.ceil((position - this.#confirmed) / MIB), 1), MAX_HIDDEN);
  }
}
