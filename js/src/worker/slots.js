// @ts-check
// Limits how many jobs of one name run at a time. The users take turns (specification, 15.6.7).

export class Slots {
  /** @type {Map<unknown, Map<object, () => void>>} The users in the order of their turns, each with its waiters' start functions in arrival order. */
  #ring = new Map();
  /** @type {Map<object, unknown>} Each waiter's user. */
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
   * @param {() => unknown} userOf returns whose turns it takes
   * @returns {Promise<void> | undefined}
   */
  acquire(run, userOf) {
    if (this.#running.size < this.#limit) return void this.#running.add(run);
    return new Promise((resolve, reject) => {
      const user = userOf();
      this.#waiting.set(run, user);
      this.#ring.set(user, (this.#ring.get(user) ?? new Map()).set(run, resolve));
      run.signal.addEventListener("abort", () => reject(run.signal.reason), { once: true });
    });
  }

  /** @param {object} run */
  isWaiting(run) {
    return this.#waiting.has(run);
  }

  /** @returns {Map<object, number>} each waiter's position, from 1 */
  places() {
    const queues = [...this.#ring.values()];
    const ranked = queues.flatMap((runs) => [...runs.keys()].map((run, round) => ({ run, round })));
    return new Map(ranked.sort((a, b) => a.round - b.round).map(({ run }, index) => [run, index + 1]));
  }

  /**
   * Frees a slot, or leaves the queue.
   * @param {object} run
   */
  release(run) {
    this.#leave(run);
    this.#running.delete(run);
    this.#admit();
  }

  /** @param {object} run */
  #leave(run) {
    const user = this.#waiting.get(run);
    const runs = this.#ring.get(user);
    if (this.#waiting.delete(run) && runs?.delete(run) && runs.size === 0) this.#ring.delete(user);
  }

  #admit() {
    // The iteration also visits a user that has gone to the back.
    for (const [user, runs] of this.#ring) {
      if (this.#running.size >= this.#limit) return;
      const [[run, start]] = runs;
      this.#ring.delete(user);
      this.#ring.set(user, runs);
      this.#leave(run);
      this.#running.add(run);
      start();
    }
  }
}
