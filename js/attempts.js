// @ts-check
// The attempts that this worker runs for hubs, and their outcomes until the hub releases them (specification, section 16).

import { decode, encode } from "./cbor.js";
import { DRAINING, RequestError } from "./error.js";
import { MAX_TIMER } from "./job.js";
import { Reporter } from "./reporter.js";
import { Run } from "./run.js";
import { backgroundTimer } from "./timer.js";

/** @typedef {import("./link.js").Link} Link */

/**
 * @typedef {object} Attempt
 * @property {string} name
 * @property {string} key The attempt key.
 * @property {Run} run
 * @property {Reporter} reporter
 * @property {boolean} isRunning Whether the handler has yet to return.
 * @property {boolean} isReleased
 * @property {Uint8Array} [outcome] Set once all reports are answered.
 * @property {() => void} [free] Ends the memory charge for the outcome.
 */

export class Attempts {
  /** @type {Map<string, Map<string, Attempt>>} By hub and attempt key. */
  #byHub = new Map();
  /** @type {WeakMap<Link, ReturnType<typeof setTimeout>>} */
  #watchdogs = new WeakMap();
  #napp;
  #onremove;
  size = 0;

  /**
   * @param {import("./internal.js").App} napp
   * @param {() => void} onremove
   */
  constructor(napp, onremove) {
    this.#napp = napp;
    this.#onremove = onremove;
  }

  /**
   * Returns the limit that one more attempt would exceed, if any.
   * @param {Link} hub
   */
  exceededLimit(hub) {
    if (this.size >= this.#napp.limits.maxJobs) return "maxJobs";
    return (this.#byHub.get(hub.app)?.size ?? 0) >= this.#napp.limits.maxJobsPerCaller ? "maxJobsPerCaller" : undefined;
  }

  /**
   * @param {Link} hub
   * @param {{ id: string, key: string }} request
   * @param {{ name: string, key?: string, number: number, parts?: number }} job
   * @param {unknown} checkpoint
   */
  add(hub, request, { name, key: jobKey, number, parts = 0 }, checkpoint) {
    const { key } = request;
    const reporter = new Reporter((header, values) => {
      return this.#report(attempt, [{ ...header, key, parts: values.length > 0 ? parts : undefined }, ...values]);
    });
    const run = new Run({ ...request, key: jobKey || key }, hub, { number, checkpoint, reporter });
    /** @type {Attempt} */
    const attempt = { name, key, run, reporter, isRunning: true, isReleased: false };
    this.#byHub.set(hub.app, (this.#byHub.get(hub.app) ?? new Map()).set(key, attempt));
    this.size += 1;
    return attempt;
  }

  /**
   * Attaches a request to an attempt. Returns `false` if the key is not one of this hub's attempts.
   * @param {Link} hub
   * @param {{ id: string, key: string }} request
   */
  join(hub, { id, key }) {
    const attempt = this.#byHub.get(hub.app)?.get(key);
    if (attempt?.outcome) hub.respond(id, { ...decode(attempt.outcome), kind: "event", isJoined: true });
    else attempt?.run.join(hub, id, true);
    return attempt !== undefined;
  }

  /**
   * Responds once the reports are answered. Throws if the outcome cannot be encoded.
   * @param {Attempt} attempt
   * @param {{ isOk?: boolean }} outcome
   */
  finish(attempt, outcome) {
    const { run, reporter } = attempt;
    const isHandedOver = outcome.isOk === false && run.signal.reason?.kind === "terminated";
    const encoded = encode(isHandedOver ? DRAINING : outcome).slice();
    attempt.isRunning = false;
    attempt.free = run.link.account.hold(encoded.length);
    if (attempt.isReleased) this.#remove(attempt);
    Promise.resolve(reporter.flush()).then(() => {
      reporter.close(new Error("cannot store a checkpoint after the handler has returned"));
      attempt.outcome = encoded;
      run.answer(decode(encoded));
    });
  }

  /**
   * Handles `NApp.lease`, and returns the attempts to list.
   * @param {Link} hub
   * @param {{ leaseMs: number, release?: string[], list?: boolean }} lease
   */
  renew(hub, { leaseMs, release = [], list }) {
    clearTimeout(this.#watchdogs.get(hub));
    // A frozen hub keeps its connection open. Only an unacknowledged message reveals it.
    this.#watchdogs.set(hub, backgroundTimer(() => hub.probe(), Math.min(leaseMs / 4, MAX_TIMER)));
    const attempts = this.#byHub.get(hub.app) ?? new Map();
    for (const key of release) if (attempts.has(key)) this.#release(attempts.get(key), "superseded");
    return list ? Array.from(attempts.values(), ({ name, key, isRunning }) => ({ name, key, isRunning })) : [];
  }

  /** Asks all handlers to stop. They can still store a checkpoint. */
  interrupt() {
    for (const { run, isRunning } of this.#all) if (isRunning) run.stop("terminated");
  }

  close() {
    for (const attempt of this.#all) this.#release(attempt, "terminated");
  }

  get #all() {
    return [...this.#byHub.values()].flatMap((attempts) => [...attempts.values()]);
  }

  /**
   * @param {Attempt} attempt
   * @param {unknown[]} payload
   */
  async #report(attempt, payload) {
    // The link that started the attempt may have been replaced.
    const hub = this.#napp.links.get(attempt.run.caller);
    if (!hub) throw new RequestError("no-route");
    return hub.request("NApp.report", payload).catch((error) => {
      if (error.reason === "superseded") this.#release(attempt, "superseded");
      throw error;
    });
  }

  /**
   * A handler that is still running stays listed, because it occupies a slot.
   * @param {Attempt} attempt
   * @param {"superseded" | "terminated"} reason
   */
  #release(attempt, reason) {
    if (attempt.isReleased) return;
    attempt.isReleased = true;
    attempt.reporter.close(new RequestError(reason));
    if (attempt.isRunning) attempt.run.stop(reason);
    else this.#remove(attempt);
  }

  /** @param {Attempt} attempt */
  #remove({ run, key, free }) {
    const attempts = this.#byHub.get(run.caller);
    attempts?.delete(key);
    if (attempts?.size === 0) this.#byHub.delete(run.caller);
    this.size -= 1;
    free?.();
    this.#onremove();
  }
}
