// @ts-check
// A queue of a stream's bytes. They are copied into pages, so tiny segments take no more memory than large ones.

import { Queue } from "../base/collections.js";
import { NO_DATA } from "../wire/segment.js";

const [MIN_PAGE, MAX_PAGE] = [256, 64 << 10];
/** Estimated bytes of a `Uint8Array` and its place in a collection, without the content. */
export const ARRAY_COST = 256;

/** @type {Uint8Array<ArrayBuffer>[]} Pages of the largest size that have been read. Each new one would hasten a full garbage collection. */
const unused = [];
const MAX_UNUSED = 16;

export class Pages {
  /** @type {Queue<Uint8Array<ArrayBuffer>>} */
  #pages = new Queue();
  #last = NO_DATA;
  /** Bytes of the first page that have been taken. */
  #head = 0;
  /** Bytes of the last page that are free. */
  #spare = 0;
  /** The offset of the first byte that has not been taken. */
  start = 0;
  /** The offset after the last byte. */
  end = 0;

  get length() {
    return this.end - this.start;
  }

  get allocated() {
    return this.#head + this.length + this.#spare + ARRAY_COST * this.#pages.length;
  }

  /**
   * @param {Uint8Array} bytes
   * @param {number} expected Bytes that are likely to follow. It allocates ahead at most as many as it holds.
   */
  push(bytes, expected) {
    for (let done = 0; done < bytes.length; ) {
      if (this.#spare === 0) this.#addPage(bytes.length - done + Math.min(expected, this.length));
      const count = Math.min(this.#spare, bytes.length - done);
      this.#last.set(count === bytes.length ? bytes : bytes.subarray(done, done + count), this.#last.length - this.#spare);
      this.#spare -= count;
      done += count;
    }
    this.end += bytes.length;
  }

  /**
   * Removes and returns the first bytes.
   * @param {number} length
   */
  take(length) {
    const bytes = new Uint8Array(length);
    for (let done = 0; done < length; ) {
      const page = /** @type {Uint8Array} */ (this.#pages.first);
      const count = Math.min(page.length - this.#head, length - done);
      bytes.set(page.subarray(this.#head, this.#head + count), done);
      this.#head = (this.#head + count) % page.length;
      if (this.#head === 0) this.#removePage();
      done += count;
    }
    this.start += length;
    if (this.length === 0) this.clear();
    return bytes;
  }

  /**
   * Forgets the bytes from an offset on.
   * @param {number} end
   */
  truncate(end) {
    if (end >= this.end) return;
    const kept = this.take(end - this.start);
    this.start -= kept.length;
    this.clear();
    this.push(kept, 0);
  }

  clear() {
    while (this.#pages.length > 0) this.#removePage();
    this.#last = NO_DATA;
    this.#head = this.#spare = 0;
    this.end = this.start;
  }

  /** @param {number} length */
  #addPage(length) {
    this.#spare = Math.min(Math.max(length, MIN_PAGE), MAX_PAGE);
    this.#last = (this.#spare === MAX_PAGE && unused.pop()) || new Uint8Array(this.#spare);
    this.#pages.push(this.#last);
  }

  #removePage() {
    const page = this.#pages.shift();
    if (page?.length === MAX_PAGE && unused.length < MAX_UNUSED) unused.push(page);
  }
}
