// @ts-check
// Limits the unacknowledged segments of a link, so that a call waits behind little data (specification, section 17.4).

import { FlightLimit, MIN_LIMIT } from "./limit.js";
import { PROTOCOL } from "../base/limits.js";

const MAX_SEGMENT = 64 << 10;
/** Estimated bytes of bookkeeping for one segment. */
const SEGMENT_COST = 1024;
/** The waits of so many markers add up to a minute. */
const MAX_MARKERS = 8;

/**
 * One unacknowledged segment: the bytes of its data, of its message, and of all data in flight once it had been sent.
 * @typedef {{ bytes: number, size: number, flight: number, sentAt: number }} Ticket
 */

export class Flight {
  #limit = new FlightLimit();
  #bytes = 0;
  #size = 0;
  #count = 0;
  #maxBytes;
  #maxCount;
  /** The places that other segments leave to markers. Without any, nothing would reveal the loss of a full flight. */
  #markerPlaces = 0;

  /** @param {import("../base/limits.js").Limits} limits */
  constructor({ queueMaxCount, queueMaxBytes, memoryMax }) {
    this.#maxBytes = Math.min(queueMaxBytes / 4, memoryMax / 32);
    // Calls also need room in the outbox's window, however large the cap is.
    this.#maxCount = Math.min(queueMaxCount / 4, PROTOCOL.sendWindow / 2);
  }

  get hasFreePlace() {
    return this.#count + 1 <= this.#maxCount;
  }

  get allocated() {
    return this.#size + SEGMENT_COST * this.#count;
  }

  /**
   * Returns the most data that one segment may carry.
   * @param {number} relayWindow
   */
  segmentBytes(relayWindow) {
    const limit = Math.min(this.#limit.bytes, Math.max(relayWindow, MIN_LIMIT));
    return Math.min(Math.floor(limit / Math.min(Math.max(Math.floor(this.#maxCount), 1), 8)), MAX_SEGMENT);
  }

  /**
   * @param {{ bytes: number, size: number }} segment
   * @param {number} freeMemory A link takes a small part of it, since many may leave their segments unacknowledged.
   * @param {number} relayWindow
   */
  hasRoom({ bytes, size }, freeMemory, relayWindow) {
    if (this.#count === 0) return true;
    // Without the envelopes, a first window leaves in one flight.
    if (this.#count + 1 > this.#maxCount - this.#markerPlaces || this.#bytes + bytes > this.#limit.bytes) return false;
    return this.#size + size <= Math.min(this.#maxBytes, relayWindow) && this.allocated + size <= freeMemory / 24;
  }

  /**
   * @param {{ bytes: number, size: number }} segment
   * @param {number} now
   * @returns {Ticket}
   */
  add({ bytes, size }, now) {
    this.#bytes += bytes;
    this.#size += size;
    this.#count += 1;
    return { bytes, size, flight: this.#bytes, sentAt: now };
  }

  /** @param {Ticket} ticket */
  remove({ bytes, size }) {
    this.#bytes -= bytes;
    this.#size -= size;
    this.#count -= 1;
  }

  /**
   * @param {Ticket} ticket
   * @param {number} now
   */
  handleAck(ticket, now) {
    this.#limit.handleAck(ticket, now, this.#bytes);
    this.remove(ticket);
  }

  /**
   * @param {Ticket} ticket
   * @param {number} now
   */
  handleLoss(ticket, now) {
    this.#limit.handleLoss(ticket, now, ticket.flight);
    this.remove(ticket);
  }

  /** @param {{ isRelayed: boolean, largestPayload: number }} route */
  follow({ isRelayed, largestPayload }) {
    this.#markerPlaces = isRelayed ? Math.min(Math.floor(this.#maxCount / 8), MAX_MARKERS) : 0;
    if (isRelayed) this.#limit.handleRelayed(largestPayload);
    else this.#limit.handleDirect();
  }

  handleDisconnect() {
    this.#limit.handleDisconnect();
  }
}
