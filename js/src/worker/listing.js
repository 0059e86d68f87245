// @ts-check
// Serves `NApp.jobs` and `NApp.steer` for the unfinished jobs of this app (specification, section 15.6).

import { failure } from "../base/error.js";
import { backgroundTimer } from "../base/timer.js";
import { scopeOf } from "../link/user.js";

/** @typedef {import("../link/userlink.js").UserLink & { user: import("../link/user.js").User }} Link */
/** @typedef {import("../jobs/run.js").Run} Run */

/** Milliseconds that `NApp.steer` waits for the job to pause or end. */
const CONTROL_TIMEOUT = 5000;
const MAX_PROGRESS_BYTES = 1024;
/** Ended jobs whose stage is remembered for a signal that comes too late. */
const MAX_ENDED = 1024;

export class Listing {
  /** @type {Map<Run, { id: string, name: string, slots: import("./slots.js").Slots, startedAt: number, stage?: string }>} Oldest first. */
  #jobs = new Map();
  /** @type {Map<string, Pick<Run, "caller" | "submitter"> & { stage: string }>} By id, oldest first. */
  #ended = new Map();

  /**
   * @param {Run} run
   * @param {{ id: string, name: string, slots: import("./slots.js").Slots }} job
   */
  add(run, job) {
    this.#jobs.set(run, { ...job, startedAt: performance.now() });
  }

  /**
   * @param {Run} run
   * @param {"succeeded" | "failed" | "aborted"} stage
   */
  end(run, stage) {
    const entry = this.#jobs.get(run);
    if (!entry) return;
    entry.stage = stage;
    this.#jobs.delete(run);
    this.#ended.set(entry.id, { caller: run.caller, submitter: run.submitter, stage });
    const [oldest] = this.#ended.keys();
    if (this.#ended.size > MAX_ENDED) this.#ended.delete(oldest);
  }

  /** @param {Link} link */
  list(link) {
    const queues = new Set([...this.#jobs.values()].map(({ slots }) => slots));
    const places = new Map([...queues].flatMap((slots) => [...slots.places()]));
    return [...this.#jobs].flatMap(([run, { id, name, startedAt }]) => {
      const place = places.get(run);
      if (!allows(link, run)) return [];
      const state = run.isPaused ? "paused" : place ? "waits" : "runs";
      const progress = run.latest?.size <= MAX_PROGRESS_BYTES ? run.latest.value : undefined;
      const owner = { ...(run.user && { user: run.user }), ...(run.key && !hasScope(link, run) && { isOfAnotherUser: true }) };
      return [{ id, name, key: run.key, from: run.caller, ageMs: Math.round(performance.now() - startedAt), state, place, progress, ...owner }];
    });
  }

  /**
   * Passes a signal to a job, and resolves with the response.
   * @param {Link} link
   * @param {{ job: string, kind: string, reportsEnd?: boolean, input: unknown, size: number }} signal
   */
  async control(link, { job, kind, reportsEnd, input, size }) {
    const [run, entry] = [...this.#jobs].find(([run, { id }]) => id === job && allows(link, run)) ?? [];
    if (!run) {
      const ended = reportsEnd ? this.#ended.get(job) : undefined;
      const isVisible = ended && (link.isOperator || (hasScope(link, ended) && (link.user.role === "verified" || ended.caller === link.app)));
      return isVisible ? { payload: { stage: ended.stage } } : failure({ error: "no such job is unfinished here", kind: "not-found" });
    }
    run.receive(kind, input, () => link.account.hold(size));
    const isImmediate = kind === "pause" ? run.isPaused || entry?.slots.isWaiting(run) : kind !== "abort";
    if (isImmediate || (await halts(run))) return { payload: reportsEnd && entry?.stage ? { stage: entry.stage } : null };
    return { isOk: false, whyNotOk: "not-yet", payload: { error: "the job has not reached a pause point yet; the signal stays in effect" } };
  }
}

/**
 * Returns whether a link's user may list and control a job (specification, rule 20.2.3).
 * @param {Link} link
 * @param {Run} run
 */
function allows(link, run) {
  const { role } = link.user;
  // Any stranger can take another's id.
  const isOwn = hasScope(link, run) && (role === "verified" || (role === "local" && run.caller === link.app));
  return isOwn || link.isOperator || run.hasCaller(link);
}

/**
 * @param {Link} link
 * @param {Pick<Run, "submitter">} job
 */
function hasScope({ user }, { submitter }) {
  return scopeOf(user) === scopeOf(submitter);
}

/**
 * Resolves with whether a job pauses or ends in time.
 * @param {Run} run
 * @returns {Promise<boolean>}
 */
function halts(run) {
  return new Promise((resolve) => {
    const settle = (hasHalted = true) => {
      clearTimeout(timer);
      run.onhalt.delete(settle);
      resolve(hasHalted);
    };
    const timer = backgroundTimer(() => settle(false), CONTROL_TIMEOUT);
    run.onhalt.add(settle);
  });
}
