// @ts-check
// How much the receiver of a stream grants, within the memory of its app (specification, section 17.3).

const [MIN_WINDOW, FIRST_WINDOW] = [1 << 10, 64 << 10];

/**
 * @typedef {object} Budget
 * @property {{ memoryMax: number, streamWindow: number }} limits
 * @property {() => number} usage Returns the bytes that the app holds for all peers.
 * @property {(bytes: number) => void} charge Negative to release.
 */

export class Credit {
  /** The offset up to which the peer may send. */
  limit = 0;
  #window = FIRST_WINDOW;
  #charged = 0;
  #hasWaited = false;
  #budget;

  /** @param {Budget} budget */
  constructor(budget) {
    this.#budget = budget;
  }

  /**
   * Grants a window if half of the last is free.
   * @param {number} taken Bytes that the application has taken.
   */
  handleRead(taken) {
    if (this.limit - taken > this.#window / 2) return;
    const { memoryMax, streamWindow } = this.#budget.limits;
    // A stream takes only a share of what is left, so later ones get a useful window too.
    const share = Math.floor((memoryMax / 4 - this.#usageOfOthers) / 4);
    this.#window = Math.max(Math.min(this.#window * (this.#hasWaited ? 2 : 1), streamWindow, share), MIN_WINDOW);
    this.#hasWaited = false;
    this.#grant(taken, this.#window);
  }

  /**
   * Grants the rest of the item that the reader waits for. Returns `false` if that has to wait for memory.
   * @param {number} taken
   * @param {number} [itemEnd] The offset after that item, if it is known.
   */
  handleWait(taken, itemEnd = 0) {
    this.#hasWaited = true;
    if (itemEnd <= this.limit) return true;
    const [size, { memoryMax }] = [itemEnd - taken, this.#budget.limits];
    // This package accepts items of up to half of `memoryMax`, which three eighths would never admit. Eviction starts at three quarters.
    const ceiling = memoryMax * (size > memoryMax / 8 ? 11 / 16 : 3 / 8);
    if (size > this.#window && this.#usageOfOthers + size > ceiling) return false;
    this.#grant(taken, size);
    return true;
  }

  release() {
    this.#charge(0);
  }

  get #usageOfOthers() {
    return this.#budget.usage() - this.#charged;
  }

  /**
   * @param {number} taken
   * @param {number} bytes
   */
  #grant(taken, bytes) {
    this.limit = Math.max(this.limit, taken + bytes);
    this.#charge(this.limit - taken);
  }

  /** @param {number} bytes */
  #charge(bytes) {
    this.#budget.charge(bytes - this.#charged);
    this.#charged = bytes;
  }
}
