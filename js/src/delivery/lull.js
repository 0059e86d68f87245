// @ts-check
// Notices when a transfer pauses. Its receiver awaits no ACK, so only a heartbeat shows whether the connection has gone silent
// (specification, rules 4.7.6 and 17.4.6).

import { backgroundTimer } from "../base/timer.js";

/** Milliseconds without progress. With the default ACK timeout, a silent connection is noticed after 12.5 s. */
export const LULL = 2500;

export class Lull {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #steps = 0;
  #movedAt = 0;
  #onlull;

  /** @param {(steps: number) => void} onlull Receives the number of steps since the previous lull. */
  constructor(onlull) {
    this.#onlull = onlull;
  }

  handleStep() {
    this.#movedAt = performance.now();
    if (this.#steps++ === 0) this.#look();
  }

  reset() {
    clearTimeout(this.#timer);
    this.#steps = 0;
  }

  #look() {
    const [left, steps] = [this.#movedAt + LULL - performance.now(), this.#steps];
    if (left > 0) return void (this.#timer = backgroundTimer(() => this.#look(), Math.ceil(left)));
    this.reset();
    this.#onlull(steps);
  }
}
