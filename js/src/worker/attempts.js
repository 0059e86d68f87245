// @ts-check
// The attempts that this worker runs for hubs, and their outcomes until the hub releases them (specification, section 16).

import { DRAINING, RequestError, TIMED_OUT, failure } from "../base/error.js";
import { Reporter } from "./reporter.js";
import { Run, seal, shownTo } from "../jobs/run.js";
import { MAX_TIMER, backgroundTimer } from "../base/timer.js";
import { isSameUser } from "../link/user.js";

/** @typedef {import("../link/userlink.js").UserLink} Link */

/** Milliseconds between probes of a hub, however short its lease is. */
const MIN_PROBE_INTERVAL = 10;

/**
 * @typedef {object} Attempt
 * @property {string} name
 * @property {string} key The attempt key.
 * @property {Run} run
 * @property {Reporter} reporter
 * @property {boolean} isRunning Whether the handler has yet to return.
 * @property {string} [releasedAs] The kind of interruption with which it was released.
 * @property {boolean} [isTimedOut] Whether the hub has stopped it for its timeout.
 * @property {boolean} [hasResult] Whether the handler has ended by itself, so that the hub would miss its outcome.
 * @property {any} [outcome] The sealed response. Set once all reports are answered.
 * @property {string} [receivedBy] The instance of the hub that has acknowledged the outcome.
 * @property {() => void} [free] Ends the memory charge for the outcome.
 */

export class Attempts {
  /** @type {Map<string, Map<string, Attempt>>} By hub and attempt key. */
  #byHub = new Map();
  /** @type {Map<Link, ReturnType<typeof setTimeout>>} */
  #watchdogs = new Map();
  #napp;
  #onremove;
  size = 0;
  /** How many outcomes were discarded without their hub confirming them. */
  discardedResults = 0;

  /**
   * @param {import("../../internal.js").App} napp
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
    const attempt = { name, key, run, reporter, isRunning: true };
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
    if (attempt?.outcome) hub.respond(id, { ...shownTo(hub, attempt.outcome), kind: "event", isJoined: true });
    else attempt?.run.join(hub, id, { isJoined: true });
    return attempt !== undefined;
  }

  /**
   * Responds once the reports are answered. Throws if the outcome cannot be encoded.
   * @param {Attempt} attempt
   * @param {{ isOk?: boolean }} outcome
   */
  finish(attempt, outcome) {
    const { run, reporter } = attempt;
    const isHandedOver = outcome.isOk === false && ["terminated", "cancelled"].includes(run.signal.reason?.kind);
    const sealed = seal(attempt.isTimedOut ? failure(TIMED_OUT) : isHandedOver ? DRAINING : outcome);
    attempt.isRunning = false;
    attempt.hasResult = !attempt.isTimedOut && (outcome.isOk !== false || !run.signal.aborted);
    attempt.free = run.link.account.hold(sealed.payload.length);
    if (attempt.releasedAs) this.#remove(attempt);
    if (attempt.releasedAs && attempt.releasedAs !== "superseded") this.#reportDiscarded(attempt);
    Promise.resolve(reporter.flush()).then(() => {
      reporter.close(new Error("cannot store a checkpoint after the handler has returned"));
      attempt.outcome = { ...sealed, onacked: () => (attempt.receivedBy = this.#hubOf(attempt).peer.instance) };
      run.answer(attempt.outcome);
    });
  }

  /**
   * Handles `NApp.lease`, and returns the attempts to list.
   * @param {Link} hub
   * @param {{ leaseMs: number, release?: string[], stop?: string[], list?: boolean }} lease
   */
  renew(hub, { leaseMs, release = [], stop = [], list }) {
    hub.isLessor = true;
    this.#watch(hub, Math.min(Math.max(leaseMs / 4, MIN_PROBE_INTERVAL), MAX_TIMER), true);
    const attempts = this.#byHub.get(hub.app) ?? new Map();
    for (const key of release) if (attempts.has(key)) this.#release(attempts.get(key), "superseded");
    for (const key of stop) if (attempts.has(key)) timeOut(attempts.get(key));
    return list ? Array.from(attempts.values(), ({ name, key, isRunning }) => ({ name, key, isRunning })) : [];
  }

  /**
   * Probes a hub whose leases have stopped. A frozen one keeps its connection open, so only an unacknowledged message reveals it. If the
   * leases are stuck behind a transfer instead, the repeated probes renew the lease.
   * @param {Link} hub
   * @param {number} interval
   * @param {boolean} isFirst
   */
  #watch(hub, interval, isFirst) {
    clearTimeout(this.#watchdogs.get(hub));
    this.#watchdogs.set(hub, backgroundTimer(() => {
      if (hub.state === "dropped") return void this.#watchdogs.delete(hub);
      if (hub.isTransferring(interval)) hub.showLife();
      else if (isFirst) hub.probe();
      this.#watch(hub, interval, false);
    }, interval));
  }

  /**
   * Asks handlers to stop. They can still store a checkpoint.
   * @param {(attempt: Attempt) => boolean} isSelected
   */
  interrupt(isSelected = () => true) {
    for (const attempt of this.#all) if (attempt.isRunning && isSelected(attempt)) attempt.run.stop("terminated");
  }

  /**
   * Stops and forgets the attempts of hubs that this app will not get back to. Those hubs give the jobs to others.
   * @param {(hub: Link) => boolean} isLost
   * @param {string} reason
   */
  cancel(isLost, reason) {
    const error = new RequestError(reason);
    const lost = this.#all.filter((attempt) => !attempt.releasedAs && isLost(this.#hubOf(attempt)));
    for (const { run, isRunning } of lost) if (isRunning) run.stop("cancelled", `this worker has lost its hub: ${error.message}`);
    return this.#leave(lost, "cancelled", error);
  }

  /** Returns a function to call after the goodbyes. Until then, the watchdogs renew the leases of outcomes that are in transfer. */
  close() {
    const reportDiscarded = this.#leave(this.#all, "terminated");
    return () => {
      for (const timer of this.#watchdogs.values()) clearTimeout(timer);
      this.#watchdogs.clear();
      reportDiscarded();
    };
  }

  /**
   * Releases attempts without their hubs. Returns a function that reports the outcomes which have not reached a hub by then.
   * @param {Attempt[]} attempts
   * @param {"terminated" | "cancelled"} kind
   * @param {Error} [error]
   */
  #leave(attempts, kind, error) {
    const finished = attempts.filter(({ isRunning }) => !isRunning).map((attempt) => {
      // A hub that has gone since its ACK may not have committed the outcome.
      const hub = this.#hubOf(attempt);
      return { attempt, instance: hub.state === "online" ? hub.peer.instance : undefined };
    });
    for (const attempt of attempts) {
      attempt.reporter.flush();
      this.#release(attempt, kind, error);
    }
    return () => {
      for (const { attempt, instance } of finished) if (!instance || attempt.receivedBy !== instance) this.#reportDiscarded(attempt);
    };
  }

  /** @param {Attempt} attempt */
  #reportDiscarded({ name, run: { caller, key }, hasResult }) {
    if (!hasResult) return;
    this.discardedResults += 1;
    const text = `discarding the outcome of the job ${JSON.stringify(name)} with the key ${JSON.stringify(key)}, which its hub has not confirmed`;
    this.#napp.warn({ name: "napp:internal:job:warning", reason: "result-discarded", app: caller, key }, text);
  }

  /**
   * The link that started the attempt may have been replaced.
   * @param {Attempt} attempt
   * @returns {Link}
   */
  #hubOf({ run }) {
    return this.#napp.links.get(run.caller) ?? run.link;
  }

  get #all() {
    return [...this.#byHub.values()].flatMap((attempts) => [...attempts.values()]);
  }

  /**
   * @param {Attempt} attempt
   * @param {unknown[]} payload
   */
  async #report(attempt, payload) {
    const hub = this.#hubOf(attempt);
    // Another user may have taken the hub's id.
    if (hub.user && !hub.isHub && !isSameUser(hub.user, attempt.run.submitter)) throw new RequestError("no-route");
    return hub.requestOnce("NApp.report", payload).catch((error) => {
      if (error.reason === "superseded") this.#release(attempt, "superseded");
      throw error;
    });
  }

  /**
   * A handler that is still running stays listed, because it occupies a slot.
   * @param {Attempt} attempt
   * @param {"superseded" | "terminated" | "cancelled"} kind
   * @param {Error} error Rejects its checkpoints.
   */
  #release(attempt, kind, error = new RequestError(kind)) {
    if (attempt.releasedAs) return;
    attempt.releasedAs = kind;
    attempt.reporter.close(error);
    if (attempt.isRunning) attempt.run.stop(kind);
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

/**
 * Stops a handler that has exceeded its timeout. Unlike a released one, it can still log and store checkpoints.
 * @param {Attempt} attempt
 */
function timeOut(attempt) {
  if (!attempt.isRunning || attempt.releasedAs || attempt.run.signal.reason?.kind === "aborted") return;
  attempt.isTimedOut = true;
  attempt.run.stop("superseded", TIMED_OUT.error);
}
