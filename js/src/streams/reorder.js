// @ts-check
// The bytes that have overtaken a lost segment (specification, rule 17.2.3). A gap takes no memory.

import { partitionPoint } from "../base/collections.js";
import { ARRAY_COST } from "./pages.js";

const RANGE_COST = 96;

export class Reorder {
  /** @type {Map<number, Uint8Array>} By their offsets. They may touch, but do not overlap. */
  #pieces = new Map();
  /** @type {{ start: number, end: number }[]} What the pieces cover, in order. A gap precedes each range. */
  #ranges = [];
  #bytes = 0;

  get gaps() {
    return this.#ranges.length;
  }

  get allocated() {
    return this.#bytes + ARRAY_COST * this.#pieces.size + RANGE_COST * this.gaps;
  }

  /**
   * Copies the bytes that it does not have yet.
   * @param {number} offset
   * @param {Uint8Array} data Not empty.
   */
  insert(offset, data) {
    const [ranges, end] = [this.#ranges, offset + data.length];
    const first = partitionPoint(ranges, (range) => range.end < offset);
    let [at, next] = [offset, first];
    for (; ranges[next]?.start <= end; at = ranges[next++].end) {
      if (at < ranges[next].start) this.#add(at, data.subarray(at - offset, ranges[next].start - offset));
    }
    if (at < end) this.#add(at, data.subarray(at - offset));
    ranges.splice(first, next - first, { start: Math.min(offset, ranges[first]?.start ?? offset), end: Math.max(at, end) });
  }

  /**
   * Removes and returns the first piece, if it begins at this offset.
   * @param {number} offset
   */
  take(offset) {
    const piece = this.#pieces.get(offset);
    if (!piece) return undefined;
    this.#pieces.delete(offset);
    this.#bytes -= piece.length;
    if ((this.#ranges[0].start += piece.length) === this.#ranges[0].end) this.#ranges.shift();
    return piece;
  }

  /**
   * @param {number} offset
   * @param {Uint8Array} data
   */
  #add(offset, data) {
    this.#pieces.set(offset, new Uint8Array(data));
    this.#bytes += data.length;
  }
}
