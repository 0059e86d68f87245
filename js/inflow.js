// @ts-check
// The receiving half of a stream: orders its bytes, splits them into items and detects violations (specification, sections 17.2 and 17.3).

import { Pages } from "./pages.js";
import { END, PREFIX, RESET, parsePrefix } from "./segment.js";

const MAX_GAPS = 4096;

export class Inflow {
  #bytes = new Pages();
  /** The offset of the first missing byte. */
  #received = 0;
  /** @type {{ start: number, end: number }[]} What has arrived beyond it, in order. A gap precedes each range. */
  #ranges = [];
  /** The offset of the first item whose length has not arrived. */
  #checked = 0;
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

  /** The offset after the next item, if its length has arrived. */
  get itemEnd() {
    return this.taken < this.#checked ? this.#endOfItemAt(this.taken) : undefined;
  }

  /** `END` or `RESET`, once that flag and all bytes before it have arrived. */
  get ending() {
    return this.#end?.offset === this.#received ? this.#end.flag : undefined;
  }

  /** Whether the bytes so far have no gap, and end with an item. */
  get isWhole() {
    return this.#ranges.length === 0 && this.#checked === this.#received;
  }

  /**
   * Stores the content of a segment. Returns the violation, if it is one.
   * @param {import("./segment.js").Content} content
   * @param {number} credit
   */
  handleContent({ flags, offset, data }, credit) {
    if (this.ending) return undefined;
    const [end, flag] = [offset + data.length, flags & RESET || flags & END];
    if (data.length > 0 && end > credit) return "data beyond the credit";
    if (flag && end > credit) return "an end beyond the credit";
    if (flag && this.#end && (this.#end.offset !== end || this.#end.flag !== flag)) return "two different ends";
    if (flag) this.#end = { offset: end, flag };
    if (this.#end && Math.max(this.#bytes.end, data.length > 0 ? end : 0) > this.#end.offset) return "data beyond the end";
    const start = Math.max(offset, this.#received);
    if (start < end) {
      this.#bytes.write(start, data.subarray(start - offset));
      this.#addRange(start, end);
    }
    return this.#ranges.length > MAX_GAPS ? "too many gaps" : this.#checkItems();
  }

  /** Removes and returns the next item, if it is complete. */
  poll() {
    const { taken, itemEnd } = this;
    if (itemEnd === undefined || itemEnd > this.#received) return undefined;
    const item = this.#bytes.read(taken + PREFIX, itemEnd - taken - PREFIX);
    this.#bytes.advance(itemEnd - taken);
    return item;
  }

  /**
   * @param {number} start
   * @param {number} end
   */
  #addRange(start, end) {
    const ranges = this.#ranges;
    let [first, count] = [0, 0];
    while (ranges[first]?.end < start) first += 1;
    for (; ranges[first + count]?.start <= end; count++) {
      start = Math.min(start, ranges[first + count].start);
      end = Math.max(end, ranges[first + count].end);
    }
    if (start > this.#received) return void ranges.splice(first, count, { start, end });
    ranges.splice(first, count);
    this.#received = end;
  }

  #checkItems() {
    while (this.#checked + PREFIX <= this.#received) {
      const end = this.#endOfItemAt(this.#checked);
      if (end - this.#checked - PREFIX > this.#maxItemBytes) return "an item above the size limit";
      this.#checked = end;
    }
    return this.ending === END && !this.isWhole ? "an end within an item" : undefined;
  }

  /** @param {number} offset */
  #endOfItemAt(offset) {
    return offset + PREFIX + parsePrefix(this.#bytes.read(offset, PREFIX));
  }
}
