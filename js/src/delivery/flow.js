// @ts-check
// Tracks the progress of transfers on each connection.

export const MIB = 1 << 20;
/** Bytes from which a single read or frame counts as a part of a transfer. ACKs and heartbeats are far smaller. */
export const MIN_BULK = 4096;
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
  /** When anything last arrived. */
  heardAt = -Infinity;
  /** Bytes sent so far whose arrival neither an ACK nor a receipt reports, such as those of events. */
  unreported = 0;
  #sentAt = -Infinity;
  /** The bytes that the socket had taken at the last look, if more were waiting then. */
  #taken = Infinity;
  /** Written bytes that an ACK has shown to have arrived. */
  #confirmed = 0;
  #confirmedAt = -Infinity;
  /** The part of `unreported` that the ACK of a later message has shown to have arrived. */
  #confirmedUnreported = 0;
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
    this.heardAt = performance.now();
    if (isPartial || length >= MIN_BULK) this.receivedAt = this.heardAt;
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

  /** @param {{ end: number, unreported: number }} message The values of `written` and `unreported` behind a message that has been acknowledged. */
  confirm({ end, unreported }) {
    if (end > this.#confirmed) [this.#confirmed, this.#confirmedAt] = [end, this.heardAt];
    this.#confirmedUnreported = Math.max(this.#confirmedUnreported, unreported);
  }

  /**
   * Returns whether the bytes before a position are known to have left this side's connection.
   * @param {number} position
   */
  hasPassed(position) {
    return this.#confirmed > position;
  }

  /**
   * Returns when an ACK last showed that the backlog before a position drains.
   * @param {number} position
   */
  approachedAt(position) {
    return this.hasPassed(position) ? -Infinity : this.#confirmedAt;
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
    return hidden(position - this.#confirmed);
  }

  /**
   * Like `hiddenBefore`, but counts only what causes no keepalive ACK as it drains.
   * @param {number} unreported An earlier value of `unreported`.
   */
  unreportedBefore(unreported) {
    return hidden(unreported - this.#confirmedUnreported);
  }
}

/** @param {number} bytes */
function hidden(bytes) {
  return Math.min(Math.max(Math.ceil(bytes / MIB), 1), MAX_HIDDEN);
}
