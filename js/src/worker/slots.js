// @ts-check
// Limits how many jobs of one name run at a time.

export class Slots {
  /** @type {Map<object, () => void>} Each waiter's start function, in arrival order. */
  #waiting = new Map();
  /** @type {Set<object>} */
  #running = new Set();
  #limit = Infinity;

  /** Whether a job is running, as one is whenever another waits. */
  get isInUse() {
    return this.#running.size > 0;
  }

  /** @param {number} limit */
  resize(limit) {
    this.#limit = limit;
    this.#admit();
  }

  /**
   * Takes a slot. Returns nothing if one is free, or else a promise that resolves with the slot and rejects on an abort.
   * @param {{ signal: AbortSignal }} run
   * @returns {Promise<void> | undefined}
   */
  acquire(run) {
    if (this.#running.size < this.#limit) return void this.#running.add(run);
    return new Promise((resolve, reject) => {
      this.#waiting.set(run, resolve);
      run.signal.addEventListener("abort", () => reject(run.signal.reason), { once: true });
    });
  }

  /** @param {object} run */
  isWaiting(run) {
    return this.#waiting.has(run);
  }

  /**
   * Frees a slot, or leaves the queue.
   * @param {object} run
   */
  release(run) {
    this.#waiting.delete(run);
    this.#running.delete(run);
    this.#admit();
  }

  #admit() {
    for (const [run, start] of this.#waiting) {
      if (this.#running.size >= this.#limit) return;
      this.#waiting.delete(run);
      this.#running.add(run);
      start();
    }
  }
}
