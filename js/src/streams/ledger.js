// @ts-check
// What streams hold and what they have granted, and how much more each may take (specification, sections 17.7 and 17.8).
// Only memory that exists is charged. The other sums cause no eviction or refusal.

import { CEILING, Claims, ItemQueue, MODEST } from "./claims.js";

export const [MIN_WINDOW, FIRST_WINDOW] = [1 << 10, 64 << 10];
/** Estimated bytes of a pair and its job, with a smallest buffer in each direction. A worker also charges the request. */
const PAIR_COST = 8 << 10;

// Fractions of `memoryMax`.
/** The usage up to which buffers grow. It leaves room for the largest item. */
const BUFFERS = 1 / 8;
/** The unused credit that all apps compete for. */
const COMMON_CREDIT = 1 / 16;
/**
 * The unused credit up to which streams get windows ahead of their need, which they keep if they then fall quiet. It is a quarter of what
 * first windows may take.
 */
const SPARE_CREDIT = 1 / 128;
/** The unused credit that all apps divide equally. */
const OWN_CREDIT = 1 / 256;
/** The fixed cost of this app's own pairs. */
const CALLS = 3 / 8;

/** The streams of all links. */
export class Ledger {
  unusedCredit = 0;
  /** The links that have pairs. */
  apps = 0;
  /** The pairs of this app's requests. */
  calls = 0;

  /**
   * @param {import("../base/limits.js").Limits} limits
   * @param {import("../base/memory.js").Memory} memory
   */
  constructor(limits, memory) {
    this.limits = limits;
    this.memory = memory;
    this.claims = new Claims(limits.memoryMax, memory);
  }

  /** Bytes that streams may still add to the usage. */
  get room() {
    return CEILING * this.limits.memoryMax - this.memory.total;
  }

  get hasRoomForCall() {
    return (this.calls + 1) * PAIR_COST <= (PAIR_COST <= this.room ? CALLS : MODEST) * this.limits.memoryMax;
  }
}

/** The streams of one link. */
export class Share {
  pairs = 0;
  buffered = 0;
  unusedCredit = 0;
  /** The largest window that one of them was widened to. */
  widestWindow = 0;

  /** @param {Ledger} ledger */
  constructor(ledger) {
    this.ledger = ledger;
    // They are separate, because reading outputs is what lets the peer's handlers take more input.
    this.inputs = new ItemQueue(ledger.limits.memoryMax);
    this.outputs = new ItemQueue(ledger.limits.memoryMax);
  }
}

/** One pair's part of each sum, and the limits that follow from the rest. */
export class Allowance {
  // The first three are bytes beyond `MIN_WINDOW`, which is part of a pair's cost.
  #incoming = 0;
  #outgoing = 0;
  #unusedCredit = 0;
  #hoard = 0;
  #isWorker;
  #account;
  #ledger;
  #share;
  #max;

  /**
   * @param {Share} share
   * @param {import("../base/memory.js").Account | undefined} account
   * @param {boolean} isWorker
   */
  constructor(share, account, isWorker) {
    this.#share = share;
    this.#ledger = share.ledger;
    this.#max = share.ledger.limits.memoryMax;
    this.#account = account;
    this.#isWorker = isWorker;
    this.#count(1);
  }

  get claims() {
    return this.#ledger.claims;
  }

  get queue() {
    return this.#isWorker ? this.#share.inputs : this.#share.outputs;
  }

  /** The usage without what this pair has received. */
  get otherUsage() {
    return this.#ledger.memory.total - this.#incoming;
  }

  /** The link's part of that. */
  get otherUsageOfLink() {
    return (this.#account?.bytes ?? 0) - this.#incoming;
  }

  /** Credit cannot be taken back, so streams that may never be used get only half of each limit. */
  get firstWindow() {
    // Remembered windows leave half of the spare credit to the streams that turn out to need it.
    const remembered = Math.min(this.#share.widestWindow, Math.floor(this.#spareCredit(1 / 2) / 4));
    return Math.min(this.#window(1 / 2), Math.max(remembered, FIRST_WINDOW));
  }

  get window() {
    return this.#window(1);
  }

  get widenedWindow() {
    return Math.min(this.window, Math.floor(this.#spareCredit(1) / 2));
  }

  /** How far the credit for a large item may be ahead of its bytes. */
  get step() {
    return Math.max(portion(COMMON_CREDIT * this.#max, this.#competingCredit), Math.floor(this.#ownCredit / 2), MIN_WINDOW);
  }

  /** Unsent bytes below which the pair may take another item. */
  get readAhead() {
    const used = this.#ledger.memory.total + this.#share.buffered;
    return Math.max(portion(BUFFERS * this.#max, used), this.#ownBuffer(this.#ownShare), MIN_WINDOW);
  }

  /** @param {number} window A widened one, with which the link's later streams start. */
  rememberWindow(window) {
    this.#share.widestWindow = Math.max(this.#share.widestWindow, window);
  }

  /**
   * @param {number} allocated
   * @param {number} unusedCredit
   */
  setIncoming(allocated, unusedCredit) {
    const moreCredit = excess(unusedCredit) - this.#unusedCredit;
    this.#unusedCredit += moreCredit;
    this.#share.unusedCredit += moreCredit;
    this.#ledger.unusedCredit += moreCredit;
    this.#addBuffered(excess(allocated) - this.#incoming);
    this.#incoming = excess(allocated);
  }

  /**
   * @param {number} allocated
   * @param {number} ofLastItem The part that counts as the application's memory, since only the peer limits the size of an item.
   */
  setOutgoing(allocated, ofLastItem) {
    this.#addBuffered(excess(allocated - ofLastItem) - this.#outgoing);
    this.#outgoing = excess(allocated - ofLastItem);
    const moreHoard = this.#isWorker ? ofLastItem - this.#hoard : 0;
    this.#hoard += moreHoard;
    if (moreHoard !== 0) this.queue.addHoard(moreHoard);
  }

  /** @param {import("../base/memory.js").Account} account */
  moveTo(account) {
    const bytes = PAIR_COST + this.#incoming + this.#outgoing;
    const previous = this.#account;
    this.#account = account;
    this.#charge(bytes);
    if (previous) this.#ledger.memory.charge(previous, -bytes);
  }

  close() {
    this.setIncoming(0, 0);
    this.setOutgoing(0, 0);
    this.#count(-1);
  }

  /** The link's own credit counts twice, so that it leaves half to the others. */
  get #competingCredit() {
    return this.#ledger.unusedCredit + this.#share.unusedCredit - 2 * this.#unusedCredit;
  }

  get #ownShare() {
    return (OWN_CREDIT * this.#max) / Math.max(this.#ledger.apps, 1);
  }

  get #ownCredit() {
    return this.#ownShare - this.#share.unusedCredit + this.#unusedCredit;
  }

  get #heldByLink() {
    return this.#share.buffered - this.#incoming + this.queue.hoard;
  }

  /** @param {number} scale The part of the limit that it may use. */
  #spareCredit(scale) {
    return scale * SPARE_CREDIT * this.#max - this.#competingCredit;
  }

  /** @param {number} share */
  #ownBuffer(share) {
    return Math.floor(Math.min(share - this.#heldByLink, this.#ledger.room) / 2);
  }

  /** @param {number} scale The part of each limit that it may use. */
  #window(scale) {
    const [max, credit] = [scale * this.#max, this.#competingCredit];
    const common = Math.min(portion(BUFFERS * max, this.otherUsage + this.#heldByLink + credit), portion(COMMON_CREDIT * max, credit));
    return Math.max(Math.min(Math.max(common, this.#ownBuffer(scale * this.#ownCredit)), this.#ledger.limits.streamWindow), MIN_WINDOW);
  }

  /** @param {1 | -1} change */
  #count(change) {
    this.#ledger.apps += Math.sign(this.#share.pairs + change) - Math.sign(this.#share.pairs);
    this.#share.pairs += change;
    if (!this.#isWorker) this.#ledger.calls += change;
    this.#charge(change * PAIR_COST);
  }

  /** @param {number} bytes */
  #addBuffered(bytes) {
    this.#share.buffered += bytes;
    this.#charge(bytes);
  }

  /** @param {number} bytes */
  #charge(bytes) {
    if (this.#account) this.#ledger.memory.charge(this.#account, bytes);
  }
}

/** @param {number} bytes */
const excess = (bytes) => Math.max(bytes - MIN_WINDOW, 0);

/**
 * Returns what one stream may take of a limit. With a fixed part of what is free, twenty idle streams would leave nothing.
 * @param {number} limit
 * @param {number} used
 */
function portion(limit, used) {
  const free = Math.max(1 - used / limit, 0);
  return Math.floor((limit * free * free) / 4);
}
