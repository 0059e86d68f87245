// @ts-check
// The jobs that an app's `close` must not lose in silence: nobody awaits them, and no peer has accepted them (specification, rule 12.2).

import { queueTask } from "../base/turn.js";

/** Milliseconds that `close` waits for them, and between its looks. */
const [MAX_WAIT, POLL_INTERVAL] = [2000, 10];

/** @typedef {{ name: string, isUnconfirmed: boolean }} Job */
/** @typedef {{ name: string, error: import("../base/error.js").RequestError }} Loss */

export class Unconfirmed {
  /** @type {Set<Job>} All unfinished jobs, since one that is detached can become unconfirmed again. */
  #jobs = new Set();
  /** @type {Set<Loss[]>} One list for each shutdown that is under way. */
  #watchers = new Set();

  /** @param {Job} job */
  add(job) {
    this.#jobs.add(job);
  }

  /**
   * @param {Job} job
   * @param {Loss["error"]} [error] Set if it was lost unnoticed.
   */
  delete(job, error) {
    this.#jobs.delete(job);
    if (error) for (const losses of this.#watchers) losses.push({ name: job.name, error });
  }

  /**
   * Waits for the unconfirmed jobs, and calls `terminate`: at once if there are none. Resolves with its result, and the jobs lost meanwhile.
   * @param {() => Promise<boolean>} terminate
   */
  async guard(terminate) {
    /** @type {Loss[]} */
    const losses = [];
    this.#watchers.add(losses);
    const until = performance.now() + MAX_WAIT;
    while (this.#hasAny && performance.now() < until) await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL));
    const isDelivered = await terminate();
    // A job learns of its link's end through a chain of promises.
    if (this.#hasAny) await new Promise((resolve) => queueTask(() => resolve(undefined)));
    this.#watchers.delete(losses);
    return { isDelivered, losses };
  }

  get #hasAny() {
    for (const job of this.#jobs) if (job.isUnconfirmed) return true;
    return false;
  }
}
