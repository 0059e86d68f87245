// @ts-check
// Buffers a part of a stream by offset. Bytes are copied into pages, so tiny or repeated segments take no more memory than large ones.

const PAGE = 4096;

export class Pages {
  /** @type {Map<number, Uint8Array>} */
  #pages = new Map();
  /** The offset of the first byte that has not been taken. */
  start = 0;
  /** The offset after the last byte that was written. */
  end = 0;

  /**
   * @param {number} offset At least `start`.
   * @param {Uint8Array} bytes
   */
  write(offset, bytes) {
    this.#visit(offset, bytes.length, (page, at, done, count) => page.set(count === bytes.length ? bytes : bytes.subarray(done, done + count), at));
    this.end = Math.max(this.end, offset + bytes.length);
  }

  /**
   * Returns a copy of written bytes.
   * @param {number} offset
   * @param {number} length
   */
  read(offset, length) {
    const bytes = new Uint8Array(length);
    this.#visit(offset, length, (page, at, done, count) => bytes.set(page.subarray(at, at + count), done));
    return bytes;
  }

  /**
   * Removes the first bytes.
   * @param {number} length
   */
  advance(length) {
    const first = Math.floor(this.start / PAGE);
    this.start += length;
    if (this.start === this.end) return this.#pages.clear();
    for (let index = first; (index + 1) * PAGE <= this.start; index++) this.#pages.delete(index);
  }

  /** Forgets the bytes after `start`. */
  clear() {
    this.#pages.clear();
    this.end = this.start;
  }

  /**
   * @param {number} offset
   * @param {number} length
   * @param {(page: Uint8Array, at: number, done: number, count: number) => void} visit Called for each page of the range.
   */
  #visit(offset, length, visit) {
    for (let done = 0; done < length; ) {
      const index = Math.floor((offset + done) / PAGE);
      const at = (offset + done) % PAGE;
      const count = Math.min(PAGE - at, length - done);
      let page = this.#pages.get(index);
      if (!page) this.#pages.set(index, (page = new Uint8Array(PAGE)));
      visit(page, at, done, count);
      done += count;
    }
  }
}
