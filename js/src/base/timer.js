// @ts-check

import { queueTask } from "./turn.js";

/** The longest time that a timer takes, in milliseconds. */
export const MAX_TIMER = 2 ** 31 - 1;

const DAY = 86_400_000;

/**
 * Returns a time that grows to the shortest of the options. A day or more counts as disabled, because something that hangs would then
 * never be retried.
 * @param {number} time
 * @param {number[]} options
 */
export function extendedBy(time, ...options) {
  return Math.min(...options.map((option) => (option < DAY ? Math.max(time, option) : time)));
}

/** A timer that fires this many milliseconds late shows that the process was suspended or blocked (specification, rule 4.3.2). */
const LATE = 50;
const MAX_DEFERRAL = 1000;

/** A timeout that lets waiting input cancel it first. An event loop runs its overdue timers before it reads its sockets. */
export class Deadline {
  /** @type {(() => void) | undefined} */
  #onexpired;
  #timer;

  /**
   * @param {() => void} onexpired
   * @param {number} delay In milliseconds.
   * @param {typeof backgroundTimer} startTimer
   */
  constructor(onexpired, delay, startTimer = setTimeout) {
    const dueAt = performance.now() + Math.max(delay, 0);
    const expireAfterPoll = () => queueTask(() => this.#onexpired?.());
    this.#onexpired = onexpired;
    this.#timer = startTimer(() => {
      const lateness = performance.now() - dueAt;
      // What has piled up may take more than one poll to read.
      if (lateness >= LATE) this.#timer = startTimer(expireAfterPoll, Math.min(lateness, MAX_DEFERRAL));
      else expireAfterPoll();
    }, Math.max(delay, 0));
  }

  cancel() {
    clearTimeout(this.#timer);
    this.#onexpired = undefined;
  }
}

/**
 * Like `setTimeout`, but does not keep a Node process alive.
 * @param {() => void} callback
 * @param {number} delay In milliseconds.
 * @returns {ReturnType<typeof setTimeout>}
 */
export function backgroundTimer(callback, delay) {
  const timer = setTimeout(callback, delay);
  /** @type {{ unref?: () => void }} */ (timer).unref?.();
  return timer;
}

/** Waits between retries, which their owner ends when it closes. */
export class Sleeper {
  /** @type {Set<() => void>} */
  #wakers = new Set();
  isClosed = false;

  /**
   * Resolves after `time` milliseconds, or once this is closed.
   * @param {number} time
   * @returns {Promise<void>}
   */
  sleep(time) {
    return new Promise((resolve) => {
      if (this.isClosed) return resolve();
      const wake = () => {
        clearTimeout(timer);
        this.#wakers.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, time);
      this.#wakers.add(wake);
    });
  }

  /** Ends the current sleeps. */
  wake() {
    for (const wake of this.#wakers) wake();
  }

  close() {
    this.isClosed = true;
    this.wake();
  }
}
