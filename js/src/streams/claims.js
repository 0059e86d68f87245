// @ts-check
// Decides when an item that exceeds its stream's window may arrive (specification, sections 17.7 and 17.8).
//
// Granting it whole would let a length alone take the memory of others, so it is granted in steps. But steps alone could fill the memory
// with items of which none can finish. So once memory is short, an item needs a reservation. Unlike credit, that can be taken back.

import { partitionPoint } from "../base/collections.js";
import { backgroundTimer } from "../base/timer.js";

// Fractions of `memoryMax`. An item may have half of it, and eviction starts at three quarters.
/** The usage up to which an item needs no reservation. */
const AMPLE = 1 / 4;
/** The usage up to which several items have reservations. */
const CONCURRENT = 5 / 8;
/** The usage that no grant may exceed. */
export const CEILING = 23 / 32;
/** A link that uses so little is exempt from the ceiling, since peers can keep the usage just below their eviction. */
export const MODEST = 1 / 64;
/** The items of one queue that may be under way. */
const UNDER_WAY = 3 / 4;
/** The bytes from which a stalled item needs a margin. Few items can have so many. */
const SUBSTANTIAL = 1 / 256;

/** A reservation lasts so many milliseconds, and each such part of its item renews it. */
const [LEASE, RENEWAL] = [1000, 1 / 256];
/** Milliseconds before the waiting items are reviewed. With many it takes longer, so that they use a small part of a core. */
const [REVIEW_DELAY, DELAY_PER_ITEM] = [20, 0.01];

/**
 * @typedef {object} LargeItem
 * @property {number} size
 * @property {number} received
 * @property {boolean} isAdmitted Whether it has left its queue.
 * @property {{ otherUsage: number, otherUsageOfLink: number }} allowance
 * @property {() => void} resume Asks for the next step again.
 */

/** Limits the large items that one peer is sending, so that it cannot fill the wait for memory. */
export class ItemQueue {
  /** @type {{ item: LargeItem, rank: number }[]} The next one is last. */
  #queued = [];
  #underWay = 0;
  #admittedBytes = 0;
  /** Uncharged bytes that the handlers of these streams have yet to send. */
  hoard = 0;
  #max;

  /** @param {number} memoryMax */
  constructor(memoryMax) {
    this.#max = memoryMax;
  }

  /** @param {LargeItem} item */
  add(item) {
    // A smaller item may overtake it, but only for a while.
    const rank = this.#admittedBytes + item.size;
    this.#queued.splice(partitionPoint(this.#queued, (other) => other.rank > rank), 0, { item, rank });
    this.#admit();
  }

  /** @param {LargeItem} item */
  delete(item) {
    if (item.isAdmitted) this.#underWay -= item.size;
    else this.#queued.splice(this.#queued.findIndex((queued) => queued.item === item), 1);
    this.#admit();
  }

  /** @param {number} bytes Negative to release. */
  addHoard(bytes) {
    this.hoard += bytes;
    this.#admit();
  }

  #admit() {
    for (let item; (item = this.#queued.at(-1)?.item); ) {
      if (this.hoard > this.#max || this.#underWay + item.size > UNDER_WAY * this.#max) return;
      this.#queued.pop();
      this.#underWay += item.size;
      this.#admittedBytes += item.size;
      item.isAdmitted = true;
      item.resume();
    }
  }
}

/** The large items that are under way on all links. */
export class Claims {
  /** @type {Set<LargeItem>} Oldest first. */
  #waiting = new Set();
  /** @type {Set<LargeItem>} */
  #substantial = new Set();
  /** @type {Map<LargeItem, { rest: number, expiresAt: number }>} Each as of its last renewal. */
  #reservations = new Map();
  #reserved = 0;
  /** The size of the first item that waits for reservations to end, or 0. No later one may overtake it. */
  #contender = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #max;

  /**
   * @param {number} memoryMax
   * @param {import("../base/memory.js").Memory} memory
   */
  constructor(memoryMax, memory) {
    this.#max = memoryMax;
    memory.onrelease = () => this.#reviewSoon();
  }

  /** @param {LargeItem} item */
  handleProgress(item) {
    if (item.received >= SUBSTANTIAL * this.#max) this.#substantial.add(item);
    const reservation = this.#reservations.get(item);
    // A trickle that suits a small item must not keep a large one waiting.
    if (reservation && reservation.rest - restOf(item) >= RENEWAL * Math.max(item.size, this.#contender)) this.#reserve(item);
  }

  /**
   * Returns whether an item may have its next step. If not, it is resumed later.
   * @param {LargeItem} item
   * @param {boolean} isLast
   */
  requestStep(item, isLast) {
    if (this.#fits(item, isLast ? CONCURRENT : AMPLE) || this.#keepReservation(item) || this.#tryReserve(item)) {
      this.#stopWaiting(item);
      return true;
    }
    this.#waiting.add(item);
    if (this.#reservations.size > 0) this.#reviewSoon();
    return false;
  }

  /** @param {LargeItem} item */
  delete(item) {
    this.#substantial.delete(item);
    this.#unreserve(item);
    this.#stopWaiting(item);
    this.#reviewSoon();
  }

  /**
   * @param {LargeItem} item
   * @param {number} fraction
   */
  #fits({ allowance, size }, fraction, extra = 0) {
    return allowance.otherUsage + size + extra <= fraction * this.#max;
  }

  /** @param {LargeItem} item */
  #isModest({ allowance, size }) {
    return allowance.otherUsageOfLink + size <= MODEST * this.#max;
  }

  /**
   * Returns whether an item could have the only reservation. To overtake items that lack less, it must leave a margin: they keep their
   * credit, and could otherwise grow until neither they nor it can finish.
   * @param {LargeItem} item
   */
  #fitsAlone(item) {
    if (this.#fits(item, CONCURRENT) || this.#isModest(item)) return true;
    let margin = 0;
    for (const other of this.#substantial) if (restOf(other) < restOf(item)) margin += other.received;
    return this.#fits(item, CEILING, margin);
  }

  /**
   * Ends the reservation of an item that no longer fits. Returns whether it still has one.
   * @param {LargeItem} item
   */
  #keepReservation(item) {
    if (!this.#fits(item, CEILING) && !this.#isModest(item)) this.#unreserve(item);
    return this.#reservations.has(item);
  }

  /** @param {LargeItem} item */
  #tryReserve(item) {
    const isAlone = this.#reservations.size === 0;
    const fits = this.#contender === 0 && (isAlone ? this.#fitsAlone(item) : this.#fits(item, CONCURRENT, this.#reserved));
    if (fits) this.#reserve(item);
    else if (!isAlone) this.#contender ||= item.size;
    return fits;
  }

  /** @param {LargeItem} item */
  #reserve(item) {
    this.#unreserve(item);
    this.#reservations.set(item, { rest: restOf(item), expiresAt: performance.now() + LEASE });
    this.#reserved += restOf(item);
  }

  /** @param {LargeItem} item */
  #unreserve(item) {
    this.#reserved -= this.#reservations.get(item)?.rest ?? 0;
    this.#reservations.delete(item);
  }

  /** @param {LargeItem} item */
  #stopWaiting(item) {
    if (!this.#waiting.delete(item) || this.#waiting.size > 0) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#contender = 0;
  }

  #reviewSoon() {
    if (this.#waiting.size === 0) return;
    this.#timer ??= backgroundTimer(() => this.#review(), Math.max(REVIEW_DELAY, DELAY_PER_ITEM * this.#waiting.size));
  }

  #review() {
    const now = performance.now();
    this.#timer = undefined;
    this.#contender = 0;
    for (const [item, { expiresAt }] of this.#reservations) if (expiresAt <= now) this.#unreserve(item);
    for (const item of this.#waiting) item.resume();
  }
}

/** @param {LargeItem} item */
const restOf = ({ size, received }) => size - received;
