// @ts-check
// Decides when a dialler leaves a draining app, to look for its successor (specification, section 4.10).

import { queueTask } from "../base/turn.js";

/** Milliseconds from one departure to the next: the first, doubling up to the last. */
const [FIRST_WAIT, LONGEST_WAIT] = [250, 4000];
/** Milliseconds without a departure after which the wait starts over. */
const RESET_AFTER = 10_000;

export class Departure {
  /** Whether the app has said on the present connection that it drains. */
  #isMarked = false;
  #isScheduled = false;
  #leftAt = -Infinity;
  #wait = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} Runs while a marked connection waits out the previous departure. */
  #timer;
  #link;

  /** @param {{ isIdle(): boolean, leave(): void }} link */
  constructor(link) {
    this.#link = link;
  }

  mark() {
    if (this.#isMarked) return;
    this.#isMarked = true;
    const left = this.#leftAt + this.#wait - performance.now();
    if (left > 0) this.#timer = setTimeout(() => this.#endWait(), left);
    this.review();
  }

  /** The link may have become idle. That is checked in a later task, once the ACKs are sent and the refused requests are held. */
  review() {
    if (!this.#isDue || this.#isScheduled) return;
    this.#isScheduled = true;
    queueTask(() => {
      this.#isScheduled = false;
      if (this.#isDue && this.#link.isIdle()) this.#leave();
    });
  }

  handleDisconnect() {
    clearTimeout(this.#timer);
    [this.#isMarked, this.#timer] = [false, undefined];
  }

  get #isDue() {
    return this.#isMarked && this.#timer === undefined;
  }

  #endWait() {
    this.#timer = undefined;
    this.review();
  }

  #leave() {
    const now = performance.now();
    this.#wait = now - this.#leftAt >= RESET_AFTER ? FIRST_WAIT : Math.min(2 * this.#wait, LONGEST_WAIT);
    this.#leftAt = now;
    this.#link.leave();
  }
}
