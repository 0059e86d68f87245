// @ts-check
// The receiving half of a stream: orders its bytes, splits them into items and detects violations (specification, sections 17.2 and 17.3).

import { Pages } from "./pages.js";
import { Reorder } from "./reorder.js";
import { BLOCKED, END, PREFIX, RESET, parsePrefix } from "../wire/segment.js";

const MAX_GAPS = 4096;

export class Inflow {
  #bytes = new Pages();
  /** @type {Reorder | undefined} */
  #ahead;
  /** The offset after the last complete item. */
  #complete = 0;
  /** The length of the item that follows, as far as its prefix has arrived. */
  #length = 0;
  /** The offset of the first missing byte. */
  received = 0;
  /** The offset after the last byte that has arrived. */
  #highest = 0;
  /** Whether the sender has reported that those bytes have used up its credit. */
  #isSenderBlocked = false;
  /** @type {{ offset: number, flag: number } | undefined} */
  #end;
  #maxItemBytes;

  /** @param {number} maxItemBytes */
  constructor(maxItemBytes) {
    this.#maxItemBytes = maxItemBytes;
  }

  /** Bytes that the application has taken. */
  get taken() {
    return this.#bytes.start;
  }

  get allocated() {
    return this.#bytes.allocated + (this.#ahead?.allocated ?? 0);
  }

  /** The offset after the incomplete item, if its length has arrived. */
  get itemEnd() {
    return this.received < this.#complete + PREFIX ? undefined : this.#complete + PREFIX + this.#length;
  }

  /** `END` or `RESET`, once that flag and all bytes before it have arrived. */
  get ending() {
    return this.#end?.offset === this.received ? this.#end.flag : undefined;
  }

  /** Whether the bytes so far have no gap, also before an announced end, and end with an item. */
  get isWhole() {
    return this.#complete === Math.max(this.#highest, this.#end?.offset ?? 0);
  }

  /**
   * Stores the content of a segment. Returns the violation, if it is one.
   * @param {import("../wire/segment.js").Content} content
   * @param {number} credit
   */
  handleContent({ flags, offset, data }, credit) {
    if (this.ending) return undefined;
    const [end, flag] = [offset + data.length, flags & RESET || flags & END];
    if (data.length > 0 && end > credit) return "data beyond the credit";
    if (flag && end > credit) return "an end beyond the credit";
    if (flag && this.#end && (this.#end.offset !== end || this.#end.flag !== flag)) return "two different ends";
    if (flag) this.#end = { offset: end, flag };
    if (data.length > 0 && end > this.#highest) [this.#highest, this.#isSenderBlocked] = [end, (flags & BLOCKED) !== 0];
    if (this.#end && this.#highest > this.#end.offset) return "data beyond the end";
    const start = Math.max(offset, this.received);
    if (start < end) this.#insert(start, data.subarray(start - offset), credit);
    if (this.#ahead && this.#ahead.gaps > MAX_GAPS) return "too many gaps";
    if (this.#length > this.#maxItemBytes) return "an item above the size limit";
    return this.ending === END && !this.isWhole ? "an end within an item" : undefined;
  }

  /** Returns whether the last new data had `BLOCKED`, but only once for each such segment. */
  takeBlocked() {
    const isBlocked = this.#isSenderBlocked;
    this.#isSenderBlocked = false;
    return isBlocked;
  }

  /** Removes and returns the next item, if it is complete. */
  poll() {
    return this.taken < this.#complete ? this.#bytes.take(parsePrefix(this.#bytes.take(PREFIX))) : undefined;
  }

  /** Keeps only the complete items, because no more content will be handled. */
  close() {
    this.#ahead = undefined;
    this.#bytes.truncate(this.#complete);
  }

  /** Like `close`, but keeps nothing. */
  discard() {
    this.#complete = this.taken;
    this.close();
  }

  /**
   * @param {number} offset
   * @param {Uint8Array} data
   * @param {number} credit
   */
  #insert(offset, data, credit) {
    if (offset === this.received && !this.#ahead) return this.#append(data, credit);
    (this.#ahead ??= new Reorder()).insert(offset, data);
    for (let piece; (piece = this.#ahead.take(this.received)); ) this.#append(piece, credit);
    if (this.#ahead.gaps === 0) this.#ahead = undefined;
  }

  /**
   * @param {Uint8Array} data
   * @param {number} credit
   */
  #append(data, credit) {
    this.#findItems(data);
    this.received += data.length;
    // Small steps of credit must not divide a large item into small pages.
    const ofItem = Math.min((this.itemEnd ?? 0) - this.received, this.#bytes.length >>> 3);
    this.#bytes.push(data, Math.max(credit - this.received, ofItem));
  }

  /**
   * Advances over the items that the next bytes complete. It stops at one that is too large.
   * @param {Uint8Array} data
   */
  #findItems(data) {
    for (;;) {
      const body = this.#complete + PREFIX - this.received;
      for (let at = Math.max(body - PREFIX, 0); at < Math.min(body, data.length); at++) this.#length = 256 * this.#length + data[at];
      if (body + this.#length > data.length || this.#length > this.#maxItemBytes) return;
      this.#complete += PREFIX + this.#length;
      this.#length = 0;
    }
  }
}
