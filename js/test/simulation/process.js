// A simulated process: an event loop and a wall clock of its own, on a virtual clock that all processes share.
// Import this before the package, which keeps the `setImmediate` that it finds.

import { setImmediate as drainMicrotasks } from "node:timers/promises";

/** The process whose task is running. Its microtasks finish before the next task starts, so they belong to it too. */
let current;

for (const [owner, name, method = name] of [
  [globalThis, "setTimeout"],
  [globalThis, "clearTimeout"],
  [globalThis, "setImmediate"],
  [performance, "now"],
  [Date, "now", "wallTime"],
  [Math, "random"],
  [crypto, "getRandomValues"],
]) {
  const real = owner[name].bind(owner);
  owner[name] = (...values) => (current ? current[method](...values) : real(...values));
}

export class Process {
  /** The tasks that are ready, in the order of Node's phases: overdue timers run before waiting input. */
  #ready = { timers: [], input: [], immediates: [], program: [] };
  #clock;
  #isKilled = false;
  timers = new Set();
  phase;
  wallOffset = Date.UTC(2026, 0);
  /** The end of the latest suspension. */
  resumesAt = -Infinity;

  constructor(clock, random) {
    this.#clock = clock;
    this.random = random;
  }

  get isReady() {
    const { timers, input, immediates, program } = this.#ready;
    return !this.#isKilled && this.now() >= this.resumesAt && timers.length + input.length + immediates.length + program.length > 0;
  }

  get hasUnreadInput() {
    return this.#ready.input.length > 0;
  }

  queue(phase, task) {
    this.#ready[phase].push(task);
  }

  /** Runs one iteration of the event loop. */
  async turn() {
    current = this;
    try {
      for (this.phase in this.#ready) {
        for (const task of this.#ready[this.phase].splice(0)) {
          task();
          await drainMicrotasks();
        }
      }
    } finally {
      current = undefined;
    }
  }

  suspend(time) {
    this.resumesAt = Math.max(this.resumesAt, this.now() + time);
    // The clock stops only at timers.
    this.#clock.setTimeout(() => {}, time);
  }

  kill() {
    this.#isKilled = true;
    for (const timer of this.timers) this.clearTimeout(timer);
  }

  setTimeout(callback, delay, ...values) {
    const fire = () => this.timers.delete(timer) && callback(...values);
    const timer = { delay, id: this.#clock.setTimeout(() => this.queue("timers", fire), delay >= 1 ? Math.ceil(delay) : 1) };
    this.timers.add(timer);
    return timer;
  }

  clearTimeout(timer) {
    if (this.timers.delete(timer)) this.#clock.clearTimeout(timer.id);
  }

  setImmediate(callback) {
    this.queue("immediates", callback);
  }

  now() {
    return this.#clock.now;
  }

  wallTime() {
    return this.now() + this.wallOffset;
  }

  getRandomValues(bytes) {
    for (let at = 0; at < bytes.length; at++) bytes[at] = 256 * this.random();
    return bytes;
  }
}
