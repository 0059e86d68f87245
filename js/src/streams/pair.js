// @ts-check
// One side of a job's two streams. Each of its segments carries content of one stream, and credit for the other (specification, section 17).

import { Credit } from "./credit.js";
import { StreamError } from "../base/error.js";
import { Inflow } from "./inflow.js";
import { Outflow } from "./outflow.js";
import { CANCEL, END, RESET, STOP, WORKER } from "../wire/segment.js";

/** @typedef {import("../wire/segment.js").Segment} Segment */

/**
 * What a pair needs of its link.
 * @typedef {object} Carrier
 * @property {import("../base/limits.js").Limits} limits
 * @property {(pair: Pair) => void} schedule Gives the pair a turn to send.
 * @property {(pair: Pair) => void} remove
 * @property {() => number} readAhead
 * @property {() => number} maxItemBytes The peer's limit.
 */

export class Pair {
  outflow = new Outflow();
  /** @type {Inflow | undefined} Absent once this side reads no more. */
  inflow;
  isClosed = false;
  /** Whether the peer has sent or acknowledged a segment. */
  isConfirmed = false;
  /** Whether the incoming stream has arrived up to its `END`, without a violation. */
  hasReceivedAll = false;
  /** @type {StreamError | undefined} Why the streams cannot continue. */
  failure;
  /** @type {((error: StreamError) => void) | undefined} */
  onfailure;
  /** @type {(() => void) | undefined} Called when the peer reads no more. */
  onstop;
  /** @type {(() => void) | undefined} */
  oncancel;
  /** @type {number | undefined} The credit in the last segment, unless a segment is due even without content. */
  #announced;
  /** @type {(() => void)[]} */
  #waiters = [];
  #flags;
  #credit;
  #allowance;
  #carrier;

  /**
   * @param {{ id: number, isWorker: boolean, isReading: boolean }} role
   * @param {Carrier} carrier
   * @param {import("./ledger.js").Allowance} allowance
   */
  constructor({ id, isWorker, isReading }, carrier, allowance) {
    this.id = id;
    this.isWorker = isWorker;
    /** Whether the handler is known to have started. */
    this.hasStarted = isWorker;
    this.inflow = new Inflow(carrier.limits.maxMessageBytes);
    this.#flags = isWorker ? WORKER : 0;
    this.#carrier = carrier;
    this.#allowance = allowance;
    this.#credit = new Credit(this.inflow, allowance, () => carrier.schedule(this));
    if (isReading) this.#credit.open();
    // A caller's first grant is in its request.
    if (!isWorker) this.#announced = this.credit;
  }

  get credit() {
    return this.#credit.limit;
  }

  /** Whether there is a segment to send. */
  get isDue() {
    return this.hasStarted && !this.isClosed && (this.#announced !== this.credit || this.outflow.isDue);
  }

  get wantsItem() {
    return this.outflow.wantsItem(Math.min(this.#carrier.readAhead(), this.#allowance.readAhead));
  }

  /**
   * Resolves at the next `wake`, after which a waiter checks its condition again.
   * @returns {Promise<void>}
   */
  changed() {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  wake() {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }

  /** @param {Uint8Array} item */
  write(item) {
    const max = this.#carrier.maxItemBytes();
    if (item.length > max) throw new StreamError("too-large", `an item of ${item.length} bytes exceeds the receiver's limit of ${max}`);
    this.outflow.push(item);
    this.#accountOutflow();
    this.#carrier.schedule(this);
  }

  /** @param {number} ending `END` or `RESET`. */
  finish(ending) {
    this.outflow.finish(ending);
    this.#carrier.schedule(this);
  }

  /** Returns the next item if it has arrived, and grants what the reader needs next. */
  read() {
    const { inflow } = this;
    const item = inflow?.poll();
    if (!inflow || this.isClosed) return item;
    if (item) this.#credit.handleRead();
    else this.#credit.handleWait();
    this.#carrier.schedule(this);
    return item;
  }

  /** Discards the incoming stream, and tells its sender unless that has finished. */
  stopReading() {
    if (this.inflow && !this.inflow.ending) {
      this.#flags |= STOP;
      this.#announced = undefined;
    }
    this.inflow?.discard();
    this.inflow = undefined;
    this.#credit.release();
    this.#carrier.schedule(this);
  }

  /** @param {import("../base/memory.js").Account} account */
  moveTo(account) {
    this.#allowance.moveTo(account);
  }

  /** Ends the exchange of segments. The items that have arrived can still be read. */
  close() {
    if (this.isClosed) return;
    this.isClosed = true;
    this.outflow.stop();
    this.inflow?.close();
    this.#credit.release();
    this.#allowance.close();
    this.#carrier.remove(this);
    this.wake();
  }

  /** @param {StreamError} error */
  fail(error) {
    if (this.isClosed) return;
    this.failure = error;
    this.close();
    this.onfailure?.(error);
  }

  /**
   * @param {number} maxBytes
   * @returns {Segment}
   */
  poll(maxBytes) {
    const { flags, offset, data } = this.outflow.poll(maxBytes);
    this.#accountOutflow();
    this.#announced = this.credit;
    this.wake();
    return { flags: flags | this.#flags, id: this.id, credit: this.credit, offset, data };
  }

  /** @param {Segment} segment */
  handleSegment(segment) {
    if (this.isWorker && segment.flags & CANCEL) {
      this.close();
      return this.oncancel?.();
    }
    this.hasStarted = this.isConfirmed = true;
    // Only the response fails the output. A worker's reset still overrides its end, so that it cannot pass for a success.
    const content = !this.isWorker && segment.flags & RESET ? { ...segment, flags: segment.flags & ~(END | RESET) } : segment;
    const violation = this.inflow?.handleContent(content, this.credit);
    if (violation) return this.fail(new StreamError("violation", `the sender of the stream violated the protocol: ${violation}`));
    this.hasReceivedAll ||= this.inflow?.ending === END;
    if (this.inflow) this.#credit.handleContent();
    this.outflow.handleCredit(segment.credit);
    if (segment.flags & STOP && !this.outflow.isStopped) {
      this.outflow.stop();
      this.#accountOutflow();
      this.onstop?.();
    }
    this.#carrier.schedule(this);
    this.wake();
  }

  /** @param {Segment} segment */
  handleAck(segment) {
    this.isConfirmed = true;
    this.outflow.handleAck(segment);
    this.#accountOutflow();
    this.wake();
  }

  /** @param {Segment} segment */
  handleLoss(segment) {
    this.outflow.handleLoss(segment);
    this.#announced = undefined;
    this.#carrier.schedule(this);
  }

  #accountOutflow() {
    this.#allowance.setOutgoing(this.outflow.allocated, this.outflow.allocatedForLastItem);
  }
}
