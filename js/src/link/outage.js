// @ts-check
// Tells a drain when one peer has been offline for too long to be waited for (specification, rule 12.4).

import { Deadline } from "../base/timer.js";

/** Milliseconds offline after which the peer is not waited for. It exceeds a hung dial and the longest backoff together. */
const MAX_OUTAGE = 15_000;

export class Outage {
  /** @type {Set<() => void>} */
  #watchers = new Set();
  /** @type {number | undefined} When the link went offline, if it is. */
  #since;
  /** @type {Deadline | undefined} */
  #timer;

  /**
   * Calls `onlong` once, when the present outage or a later one has lasted too long. Returns the function that stops watching.
   * @param {() => void} onlong
   */
  watch(onlong) {
    this.#watchers.add(onlong);
    this.#schedule();
    return () => {
      if (this.#watchers.delete(onlong) && this.#watchers.size === 0) this.#timer?.cancel();
    };
  }

  /** @param {string} state The link's new state. */
  handleState(state) {
    this.#since = state === "offline" ? performance.now() : undefined;
    this.#schedule();
  }

  #schedule() {
    this.#timer?.cancel();
    if (this.#since === undefined || this.#watchers.size === 0) return;
    this.#timer = new Deadline(() => this.#expire(), this.#since + MAX_OUTAGE - performance.now());
  }

  #expire() {
    for (const onlong of this.#watchers) {
      this.#watchers.delete(onlong);
      onlong();
    }
  }
}
