// @ts-check
// A worker's table of keyed jobs and their retained outcomes (specification, section 15.3).

import { DedupWindow, maxBy } from "../base/collections.js";
import { EvictedKeys } from "./evicted.js";
import { backgroundTimer } from "../base/timer.js";

/** Milliseconds for which an outcome is retained. */
const RETENTION = 86_400_000;
/** Submissions that are remembered after their outcome was discarded. */
const MAX_DISCARDED = 16_384;
/** Submissions that are remembered for one job. Later callers still join it. */
const MAX_SUBMISSIONS = 16;

/** @typedef {"unmarked" | "watch" | "join" | "reattach" | "retry" | "resume" | "abort"} Mode `watch` is a request to `NApp.join`. */
/** @typedef {"start" | "join" | "outcome" | "retain-aborted" | "key-in-use" | "not-found" | "expired" | "unknown-here" | "evicted"} Decision */

/** @typedef {{ isOk?: boolean, whyNotOk?: string, payload: import("../wire/cbor.js").Encoded }} Outcome A sealed response. */

/**
 * @typedef {object} KeyedRequest
 * @property {string} scope Whose key it is.
 * @property {string} name
 * @property {string} key
 * @property {Mode} mode
 * @property {number} [age] Milliseconds since the caller has submitted the job.
 * @property {string} [digest] Of the argument; absent for `watch`.
 * @property {string} submission Identifies a caller's first request and its automatic resubmissions.
 */

/**
 * @typedef {object} KeyedJob
 * @property {string} id
 * @property {JobKey} key
 * @property {"active" | "succeeded" | "failed" | "aborted"} state
 * @property {string} source The consumer that it counts against while it is active.
 * @property {string} share The one that its outcome is charged to.
 * @property {Set<string>} submissions The first one started the job.
 * @property {boolean} isReported Whether a caller knows of the failure or abort.
 * @property {string} [digest]
 * @property {import("../jobs/run.js").Run} [run] While it is active.
 * @property {Outcome} [outcome]
 * @property {number} [until] When the retention of the outcome ends.
 * @property {ReturnType<typeof setTimeout>} [timer]
 */

/** @typedef {Pick<KeyedRequest, "scope" | "name" | "key">} JobKey */

/** @type {(key: JobKey) => string} */
const idOf = ({ scope, name, key }) => `${scope.length}:${scope}${name.length}:${name}${key}`;

/** @type {(count: number) => boolean} The console gets a line whenever a count has doubled. */
const isPowerOfTwo = (count) => Number.isInteger(Math.log2(count));

/**
 * The decision table of the specification.
 * @param {KeyedJob | undefined} job
 * @param {KeyedRequest} request
 * @returns {Decision}
 */
function lookUp(job, { mode, digest }) {
  if (!job) {
    if (mode === "watch") return "not-found";
    if (mode === "join") return "expired";
    return mode === "abort" ? "retain-aborted" : "start";
  }
  const differs = digest !== undefined && digest !== job.digest;
  if (job.state === "active") return differs ? "key-in-use" : "join";
  if (job.state === "succeeded") return differs ? "key-in-use" : "outcome";
  if (mode === "unmarked") return job.isReported || differs ? "start" : "outcome";
  if (job.state === "aborted") return "outcome";
  if (mode === "abort") return "retain-aborted";
  return mode === "retry" || mode === "resume" || (mode === "reattach" && differs) ? "start" : "outcome";
}

export class KeyedJobs {
  /** @type {Map<string, KeyedJob>} */
  #jobs = new Map();
  /** @type {Map<string, { jobs: Set<KeyedJob>, bytes: number }>} Finished jobs by share, oldest first. */
  #retained = new Map();
  /** @type {Map<string, number>} The number of unfinished jobs by source. */
  #active = new Map();
  #count = 0;
  #bytes = 0;
  #isClosed = false;
  #discarded = new DedupWindow(MAX_DISCARDED);
  #evicted = new EvictedKeys(() => this.#reportForgotten());
  #evictions = 0;
  #limits;
  #warn;

  /** How many evicted keys were displaced before their time, and can run again. */
  forgottenKeys = 0;

  /**
   * @param {import("../base/limits.js").Limits} limits
   * @param {(warning: { reason: string, limit?: string }, text?: string) => void} warn
   */
  constructor(limits, warn) {
    this.#limits = limits;
    this.#warn = warn;
  }

  /** Unfinished jobs and retained outcomes. */
  get size() {
    return this.#jobs.size;
  }

  /**
   * Returns the limit that one more unfinished job of a source would exceed, if any.
   * @param {string} source
   */
  exceededLimit(source) {
    if (this.#jobs.size - this.#count >= this.#limits.maxJobs) return "maxJobs";
    return (this.#active.get(source) ?? 0) >= this.#limits.maxJobsPerCaller ? "maxJobsPerCaller" : undefined;
  }

  /** @param {JobKey} key */
  get(key) {
    return this.#jobs.get(idOf(key));
  }

  /** The scopes that have a key. This takes a pass over all jobs. */
  get scopes() {
    return new Set([...Array.from(this.#jobs.values(), ({ key }) => key.scope), ...this.#evicted.scopes]);
  }

  /**
   * Returns the state of a key, also if its outcome was evicted.
   * @param {JobKey} key
   */
  stateOf(key) {
    return this.get(key)?.state ?? (this.#evicted.has(key) ? "succeeded" : undefined);
  }

  /**
   * Lets a key that has finished run again.
   * @param {JobKey} key
   */
  delete(key) {
    const job = this.get(key);
    if (job) this.#discard(job);
    else this.#evicted.delete(key);
  }

  /**
   * Decides what a request does, and remembers its submission if it attaches to an existing job.
   * @param {KeyedRequest} request
   * @returns {Decision}
   */
  decide(request) {
    const { mode, submission } = request;
    const job = this.get(request);
    if (!job && this.#evicted.has(request)) return "evicted";
    const decision = lookUp(job, request);
    const isDiscarded = () => this.#discarded.has(`${submission}\n${idOf(request)}`);
    if (decision === "expired" && (request.age ?? Infinity) < RETENTION && !isDiscarded()) return "unknown-here";
    // Behind a gateway, even the first request of a submission can arrive after a later one.
    if (decision === "start") {
      if (job?.submissions.has(submission)) return "outcome";
      if (isDiscarded()) return "expired";
    }
    const attaches = mode !== "watch" && (decision === "join" || decision === "outcome");
    if (job && attaches && job.submissions.size < MAX_SUBMISSIONS) job.submissions.add(submission);
    return decision;
  }

  /**
   * Adds an active job in place of any outcome with its key.
   * @param {KeyedRequest} request
   * @param {Pick<KeyedJob, "source" | "share">} payer
   * @param {KeyedJob["run"]} run
   */
  add(request, { source, share }, run) {
    const { scope, name, digest, submission } = request;
    const key = { scope, name, key: request.key };
    const previous = this.get(request);
    if (previous) this.#discard(previous);
    /** @type {KeyedJob} */
    const job = { id: idOf(key), key, state: "active", source, share, submissions: new Set([submission]), isReported: false, digest, run };
    this.#jobs.set(job.id, job);
    this.#active.set(source, (this.#active.get(source) ?? 0) + 1);
    return job;
  }

  /**
   * Forgets an active job. Its outcome will not be retained.
   * @param {KeyedJob} job
   */
  supersede(job) {
    this.#jobs.delete(job.id);
    this.#deactivate(job);
  }

  /** @param {KeyedJob} job */
  #deactivate({ source }) {
    const left = (this.#active.get(source) ?? 0) - 1;
    if (left > 0) this.#active.set(source, left);
    else this.#active.delete(source);
  }

  /**
   * Retains an outcome. A single one may exceed `maxResultBytes`.
   * @param {KeyedJob} job
   * @param {"succeeded" | "failed" | "aborted"} state
   * @param {Outcome} outcome
   */
  finish(job, state, outcome) {
    if (this.#jobs.get(job.id) !== job) return;
    this.#deactivate(job);
    const timer = this.#isClosed ? undefined : backgroundTimer(() => this.#discard(job), RETENTION);
    Object.assign(job, { state, outcome, timer, until: performance.now() + RETENTION, run: undefined, isReported: state === "aborted" });
    this.#account(job, 1);
    while (this.#count > this.#limits.maxResults) this.#evict("maxResults", ({ jobs }) => jobs.size);
    while (this.#count > 1 && this.#bytes > this.#limits.maxResultBytes) this.#evict("maxResultBytes", ({ bytes }) => bytes);
  }

  /** Cancels the retention timers, which would keep a closed app and its outcomes in memory. */
  close() {
    this.#isClosed = true;
    for (const { timer } of this.#jobs.values()) clearTimeout(timer);
    this.#evicted.close();
  }

  /**
   * @param {string} limit
   * @param {(share: { jobs: Set<KeyedJob>, bytes: number }) => number} usage
   */
  #evict(limit, usage) {
    const [oldest] = maxBy(this.#retained.values(), usage)?.jobs ?? [];
    this.#discard(oldest);
    if (oldest.state === "succeeded") this.#evicted.add(oldest.key, oldest.share, Number(oldest.until));
    if (this.#isClosed) this.#evicted.close();
    const text = `${++this.#evictions} outcomes were evicted so far, and a repeat of such a success gets \`expired\`: raise \`limits.${limit}\``;
    this.#warn({ reason: "result-evicted", limit }, isPowerOfTwo(this.#evictions) ? text : undefined);
  }

  #reportForgotten() {
    const text = `${++this.forgottenKeys} keys of evicted outcomes were forgotten so far, and can run again: use a hub for so many jobs`;
    this.#warn({ reason: "key-forgotten" }, isPowerOfTwo(this.forgottenKeys) ? text : undefined);
  }

  /** @param {KeyedJob} job */
  #discard(job) {
    clearTimeout(job.timer);
    this.#jobs.delete(job.id);
    this.#account(job, -1);
    for (const submission of job.submissions) this.#discarded.insert(`${submission}\n${job.id}`);
  }

  /**
   * @param {KeyedJob} job
   * @param {1 | -1} sign
   */
  #account(job, sign) {
    const share = this.#retained.get(job.share) ?? { jobs: new Set(), bytes: 0 };
    const bytes = sign * (job.outcome?.payload.length ?? 0);
    this.#count += sign;
    this.#bytes += bytes;
    share.bytes += bytes;
    if (sign > 0) share.jobs.add(job);
    else share.jobs.delete(job);
    if (share.jobs.size > 0) this.#retained.set(job.share, share);
    else this.#retained.delete(job.share);
  }
}
