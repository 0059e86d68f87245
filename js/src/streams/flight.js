// @ts-check
// Limits the unacknowledged segments of a link, so that a call waits behind little data (specification, section 17.4).

import { PROTOCOL } from "../base/limits.js";

const [MIN_LIMIT, FIRST_LIMIT, MAX_SEGMENT] = [8 << 10, 64 << 10, 64 << 10];
/** Milliseconds of jitter that are tolerated while the limit is small. */
const [SLACK, SMALL_LIMIT] = [50, 512 << 10];
/** Estimated bytes of bookkeeping for one segment. */
const SEGMENT_COST = 1024;

/** @typedef {{ bytes: number, sentAt: number, isLimitInUse: boolean }} Ticket One unacknowledged segment. */

export class Flight {
  limit = FIRST_LIMIT;
  #bytes = 0;
  #count = 0;
  #shortestRoundTrip = Infinity;
  #maxBytes;
  #maxCount;

  /** @param {import("../base/limits.js").Limits} limits */
  constructor({ queueMaxCount, queueMaxBytes, memoryMax }) {
    this.#maxBytes = Math.min(queueMaxBytes / 4, memoryMax / 32);
    // Calls also need room in the outbox's window, however large the cap is.
    this.#maxCount = Math.min(queueMaxCount / 4, PROTOCOL.sendWindow / 2);
  }

  /** The most data that one segment may carry. */
  get segmentBytes() {
    return Math.min(Math.floor(this.limit / 8), MAX_SEGMENT);
  }

  get allocated() {
    return this.#bytes + SEGMENT_COST * this.#count;
  }

  /**
   * @param {number} bytes The size of another message.
   * @param {number} freeMemory A link takes a small part of it, since many may leave their segments unacknowledged.
   */
  hasRoom(bytes, freeMemory) {
    if (this.#count === 0) return true;
    const isWithinLimits = this.#count + 1 <= this.#maxCount && this.#bytes + bytes <= Math.min(this.limit, this.#maxBytes);
    return isWithinLimits && this.allocated + bytes <= freeMemory / 24;
  }

  /**
   * @param {number} bytes
   * @param {number} now
   * @returns {Ticket}
   */
  add(bytes, now) {
    this.#bytes += bytes;
    this.#count += 1;
    return { bytes, sentAt: now, isLimitInUse: this.#isLimitInUse };
  }

  /** @param {Ticket} ticket */
  remove({ bytes }) {
    this.#bytes -= bytes;
    this.#count -= 1;
  }

  /**
   * @param {Ticket} ticket
   * @param {number} now
   */
  handleAck(ticket, now) {
    const roundTrip = now - ticket.sentAt;
    this.#shortestRoundTrip = Math.min(this.#shortestRoundTrip, roundTrip);
    const isTimely = roundTrip <= 2 * this.#shortestRoundTrip + (this.limit < SMALL_LIMIT ? SLACK : 0);
    if (!isTimely) this.limit = Math.max(this.limit - ticket.bytes / 2, MIN_LIMIT);
    else if (ticket.isLimitInUse || this.#isLimitInUse) this.limit += ticket.bytes;
    this.remove(ticket);
  }

  handleDisconnect() {
    this.limit = Math.max(Math.min(this.limit / 2, FIRST_LIMIT), MIN_LIMIT);
    // The next connection may take a longer route.
    this.#shortestRoundTrip = Infinity;
  }

  get #isLimitInUse() {
    return 2 * this.#bytes >= this.limit;
  }
}
