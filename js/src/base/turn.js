// @ts-check
// Lets a handler that computes, or a loop that never waits, give way to I/O and timers.

/** Milliseconds that a handler keeps the event loop across pause points. */
const LONGEST_TURN = 1;

/** @type {(callback: () => void) => void} Timers are the last resort: they are slow, and throttled in background tabs. */
export const queueTask = Reflect.get(globalThis, "setImmediate") ?? (typeof MessageChannel === "function" ? postTask : (callback) => setTimeout(callback));

/** @param {() => void} callback */
function postTask(callback) {
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = () => {
    // An open port would keep some runtimes from exiting.
    port1.close();
    callback();
  };
  port2.postMessage(null);
}

/** The time since one handler last gave way. */
export class Turn {
  #startedAt = performance.now();

  get isOver() {
    return performance.now() - this.#startedAt >= LONGEST_TURN;
  }

  /** Resolves after the event loop has polled for I/O and run its timers. */
  async giveWay() {
    // A task that is queued from an I/O callback runs before the next poll, so it takes a second one.
    await new Promise((resolve) => queueTask(() => queueTask(() => resolve(undefined))));
    this.#startedAt = performance.now();
  }
}

/** Operations that may end without waiting in one iteration of the event loop, as in tokio. */
const BUDGET = 128;
let spent = 0;
/** @type {Promise<unknown> | undefined} */
let refilled;

/**
 * Resolves at once, or in a later task if the budget is spent. Awaiting only settled promises would starve the I/O and the timers that
 * could end a loop.
 */
export async function cooperate() {
  if (++spent === 1) refilled = new Promise((resolve) => queueTask(() => resolve((spent = 0))));
  if (spent > BUDGET) await refilled;
}

/**
 * Rejects with `error`, within the budget of `cooperate`.
 * @param {unknown} error
 * @returns {Promise<never>}
 */
export async function rejectCooperatively(error) {
  await cooperate();
  throw error;
}
