// @ts-check
// Requests that concern many jobs at a hub (specification, section 16.8). `QueryLink` exposes them, and `nacp.d.ts` documents them.

import { call } from "../base/callback.js";
import { Encoded } from "../wire/cbor.js";
import { RequestError } from "../base/error.js";
import { CALL_OPTIONS, checkFields } from "../base/fields.js";
import { PROTOCOL } from "../base/limits.js";
import { SCHEDULING, checkPriority, checkText, explainRefusal, parseScheduling, unsupported } from "./scheduling.js";
import { keepUnproxied } from "../base/unproxied.js";

/** @import { AddCounts, AddOptions, BatchJob, CallOptions, FilterNotes, JobFilter, JobQuery, JobResult, Link } from "../../nacp.js" */
/** @import { SelectCounts, SelectOptions } from "../../nacp.js" */

/** @typedef {Pick<Link, "request"> & { isForeign: boolean, decode(bytes: Uint8Array): unknown }} Hub */

export const HUB_OPTIONS = ["timeout", "signal"];
const FILTERS = ["stages", "name", "key", "maxAgeMs", "batch", "id"];
export const QUERY_FIELDS = [...FILTERS, "pageSize"];
/** The options that each action of a selection takes. */
const ACTIONS = new Map([["retry", ["fromStart"]], ["abort", []], ["delete", []], ["prioritize", ["priority"]], ["start", []]]);
const MAX_CHUNK_JOBS = 1000;
const MAX_CHUNK_BYTES = 1 << 20;

/**
 * Calls an ability that only a hub has.
 * @param {Hub} hub
 * @param {string} ability
 * @param {unknown} argument
 * @param {CallOptions} [options]
 */
export async function askHub(hub, ability, argument, options) {
  if (hub.isForeign) throw unsupported();
  return hub.request(ability, argument, options).catch((error) => Promise.reject(explainRefusal(error)));
}

/**
 * Returns those options of an operation that apply to each of its requests.
 * @param {CallOptions} options
 */
export function callOptions({ timeout, headers, signal, idempotent }) {
  return { timeout, headers, signal, ...(idempotent !== undefined && { idempotent }) };
}

/**
 * Returns a query as it is sent.
 * @param {JobQuery} query
 */
export function encodeQuery({ stages, name, key, batch, id, pageSize, maxAgeMs: age = Infinity }) {
  // A hub takes only whole numbers.
  const maxAgeMs = age < Number.MAX_SAFE_INTEGER ? Math.max(Math.ceil(age), 0) : undefined;
  return { stages, name, key, batch, id, maxAgeMs, limit: pageSize };
}

/**
 * Copies what a page or step says about mistakes in its query. Only the first one says anything.
 * @param {FilterNotes | undefined} page
 * @param {FilterNotes} notes
 */
export function copyNotes(page, notes) {
  if (page?.isUnknownName === true) notes.isUnknownName = true;
  if (page?.isUnknownBatch === true) notes.isUnknownBatch = true;
}

/**
 * @param {Hub} hub
 * @param {string} name
 * @param {Iterable<BatchJob> | AsyncIterable<BatchJob>} jobs
 * @param {AddOptions} options
 */
export async function add(hub, name, jobs, options) {
  checkFields("option", options, [...CALL_OPTIONS, "onprogress", "allowEmpty", ...SCHEDULING]);
  const { allowEmpty = false } = options;
  if (typeof allowEmpty !== "boolean") throw new TypeError("`allowEmpty` must be a boolean");
  if (allowEmpty && options.batch === undefined) throw new TypeError("`allowEmpty` needs a `batch`");
  const header = { name, options: parseScheduling(options) ?? {} };
  /** @type {AddCounts} */
  const counts = { created: 0, existing: 0, conflicts: [] };
  let isEmpty = true;
  for await (const chunk of chunks(jobs)) {
    isEmpty = false;
    // A response may cover only the first jobs. The next one then gives the reason.
    while (chunk.length > 0) {
      const { created, existing, conflicts } = await askHub(hub, "NApp.add", [header, ...chunk.flat()], callOptions(options));
      const covered = chunk.splice(0, created + existing + conflicts.length);
      if (covered.length === 0) throw new RequestError("malformed", { error: "the hub's response covers none of the jobs" });
      counts.created += created;
      counts.existing += existing;
      for (const index of conflicts) counts.conflicts.push(covered[index][0]);
      call(options.onprogress, { ...counts });
    }
  }
  if (allowEmpty && isEmpty) await askHub(hub, "NApp.add", [{ ...header, allowEmpty }], callOptions(options));
  return counts;
}

/**
 * Groups jobs into requests. A job above the size limit gets a request of its own.
 * @param {Iterable<BatchJob> | AsyncIterable<BatchJob>} jobs
 */
async function* chunks(jobs) {
  /** @type {[string, Encoded][]} */
  const chunk = [];
  let bytes = 0;
  for await (const job of jobs) {
    checkFields("job field", job, ["key", "argument"]);
    const { key, argument = {} } = job;
    checkText("key", key, PROTOCOL.maxKeyBytes);
    const encoded = new Encoded(argument);
    const size = key.length + encoded.length;
    if (chunk.length === MAX_CHUNK_JOBS || (chunk.length > 0 && bytes + size > MAX_CHUNK_BYTES)) {
      yield chunk.splice(0);
      bytes = 0;
    }
    chunk.push([key, encoded]);
    bytes += size;
  }
  if (chunk.length > 0) yield chunk;
}

export class Results {
  denied = 0;
  lost = 0;
  /** @type {boolean | undefined} */
  isUnknownName;
  /** @type {boolean | undefined} */
  isUnknownBatch;
  #hub;
  #query;
  #options;

  /**
   * @param {Hub} hub
   * @param {JobQuery} query
   * @param {CallOptions} options
   */
  constructor(hub, query, options) {
    checkFields("query field", query, QUERY_FIELDS);
    checkFields("option", options, HUB_OPTIONS);
    this.#hub = hub;
    this.#query = encodeQuery(query);
    this.#options = options;
  }

  async *[Symbol.asyncIterator]() {
    this.denied = this.lost = 0;
    this.isUnknownName = this.isUnknownBatch = undefined;
    let cursor;
    do {
      const page = await askHub(this.#hub, "NApp.results", { ...this.#query, cursor }, this.#options);
      this.denied += page.denied;
      // Each page has the batch's total, unless the hub has forgotten the batch meanwhile.
      this.lost = Math.max(this.lost, page.lost ?? 0);
      copyNotes(page, this);
      for (const job of page.jobs) yield this.#decode(job);
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);
  }

  /** @param {{ record: JobResult["record"], argument?: Uint8Array, result?: Uint8Array, why?: string }} job */
  #decode({ record, argument, result, why }) {
    /** @type {JobResult} */
    const job = { record };
    if (argument) job.argument = this.#hub.decode(argument);
    if (why) job.error = new RequestError(why, result && this.#hub.decode(result));
    else if (result) job.result = this.#hub.decode(result);
    return job;
  }
}

keepUnproxied(Results, "Results");

/**
 * @param {Hub} hub
 * @param {JobFilter} filter
 * @param {string} action
 * @param {SelectOptions} options
 */
export async function select(hub, filter, action, options) {
  checkSelection(filter);
  const specific = ACTIONS.get(action);
  if (!specific) throw new TypeError(`unknown action \`${action}\`: expected one of ${[...ACTIONS.keys()].join(", ")}`);
  checkFields("option", options, [...HUB_OPTIONS, "dryRun", "onprogress", ...specific]);
  const { priority, fromStart, dryRun = false } = options;
  if (action === "prioritize") checkPriority(priority);
  if (typeof dryRun !== "boolean") throw new TypeError("`dryRun` must be a boolean");
  const request = { query: encodeQuery(filter), action, priority, fromStart, isDryRun: dryRun };
  /** @type {SelectCounts} */
  const counts = { applied: 0, skipped: 0, denied: 0 };
  const counted = await takeSteps(hub, request, counts, options);
  // A hub that does not list what it has counted cannot restrict an action to it.
  if (!dryRun || (counts.applied > 0 && counted.length === 0)) return counts;
  const { denied } = counts;
  const total = counts.applied + counts.skipped + denied;
  /** @type {SelectCounts["confirm"]} */
  const confirm = async (options = {}) => {
    checkFields("option", options, [...HUB_OPTIONS, "onprogress"]);
    const done = { applied: 0, skipped: 0, denied };
    for (const part of counted) await takeSteps(hub, { ...request, isDryRun: false, counted: part }, done, options);
    return { ...done, skipped: total - done.applied - done.denied };
  };
  // Not enumerable, so that the counts stay plain data.
  return Object.defineProperty(counts, "confirm", { value: confirm });
}

/**
 * Repeats a selection's request until it is complete, and adds to `counts`. Returns what each step of a dry run has counted.
 * @param {Hub} hub
 * @param {object} request
 * @param {SelectCounts} counts
 * @param {SelectOptions} options
 */
async function takeSteps(hub, request, counts, options) {
  /** @type {unknown[]} */
  const counted = [];
  let range;
  do {
    const step = await askHub(hub, "NApp.select", { ...request, range }, callOptions(options));
    counts.applied += step.applied;
    counts.skipped += step.skipped;
    counts.denied += step.denied;
    if (step.shared) counts.shared = (counts.shared ?? 0) + step.shared;
    if (step.counted) counted.push(step.counted);
    copyNotes(step, counts);
    call(options.onprogress, { ...counts });
    range = step.range ?? undefined;
  } while (range !== undefined);
  return counted;
}

/**
 * Throws for a field that would select everything by accident, such as an unset variable.
 * @param {JobFilter} filter
 */
function checkSelection(filter) {
  checkFields("filter field", filter, FILTERS);
  for (const [name, value] of Object.entries(filter)) {
    const isValid = name === "maxAgeMs" ? typeof value === "number" && !Number.isNaN(value) : value?.length > 0;
    if (!isValid) throw new TypeError(`the filter field \`${name}\` is empty or invalid: omit it to match every job`);
  }
}
