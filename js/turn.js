// @ts-check
// Lets a handler that computes give way to I/O and timers.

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
