// @ts-check
// Fetches one page of jobs from a hub, a worker, or the apps behind a gateway.

import { messageOf } from "./format.mjs";
import { isRefusal, read } from "./requests.mjs";
import { STAGES } from "../../js/src/jobs/stages.js";

/** @import { BatchInfo, JobRecord, JobStage, Link, NApp, QueueInfo } from "../../js/nacp.js" */
/** @import { Options } from "./requests.mjs" */

/** @typedef {JobRecord & { link: Link, hasHistory?: boolean, quarantined?: string }} Job */
/** @typedef {{ group: number, at?: number }} Cursor A position within one group of stages. */
/** @typedef {{ app?: string, stages?: JobStage[], name?: string, batch?: string, key?: string, cursor?: Cursor }} Query */

/**
 * @typedef {object} Page
 * @property {Job[]} jobs
 * @property {Cursor} [next] The cursor of the following page.
 * @property {Partial<Record<JobStage, number>>} counts Empty if they are unknown.
 * @property {string[]} names
 * @property {string[]} problems Why the list is incomplete.
 * @property {boolean} [isUnavailable] Whether no app could be read.
 * @property {QueueInfo[]} [queues] Only from a hub.
 * @property {BatchInfo[]} [batches] Only from a hub.
 * @property {Link} [hub] The link to that hub.
 */

/** @type {JobStage[]} */
export const ALL_STAGES = ["succeeded", "failed", "aborted", "running", "paused", "queued", "delayed"];
const PAGE_SIZE = 20;
/** Apps behind a gateway that are polled together. */
const MAX_APPS = 32;
/** Milliseconds for which a poll waits for a new app's link, so that the app does not appear as a problem first. */
const FIRST_WAIT = 1000;

export class JobSource {
  /** @type {string[]} The apps behind the gateway that offer jobs. */
  workers = [];
  /** @type {Map<string, Promise<Link>>} */
  #reached = new Map();
  /** @type {WeakSet<object>} Declarations of apps that are not hubs. Each reconnect brings a new one. */
  #withoutHistory = new WeakSet();
  #app;
  #link;

  /**
   * @param {NApp} app
   * @param {Link} link
   */
  constructor(app, link) {
    this.#app = app;
    this.#link = link;
  }

  /**
   * @param {Query} query
   * @returns {Promise<Page>}
   */
  async fetch(query) {
    try {
      if (this.#link.isGateway) await this.#discover();
    } catch (error) {
      return unavailable([`Cannot list the apps at the gateway: ${messageOf(error)}.`]);
    }
    const apps = query.app ? [query.app] : this.#link.isGateway ? this.workers : [this.#link.app];
    if (apps.length === 0) return unavailable(["No app that offers jobs is connected to the gateway."]);
    const problems = apps.length > MAX_APPS ? [`Showing ${MAX_APPS} of ${apps.length} apps. Select an app to see its jobs.`] : [];
    /** @type {Page | undefined} */
    let history;
    const lists = await Promise.all(apps.slice(0, MAX_APPS).map(async (app) => {
      try {
        const link = await this.#reach(app);
        const queues = await this.#queues(link);
        if (!queues && query.batch) throw new Error("only a hub has batches");
        if (!queues) return await unfinished(link);
        if (apps.length === 1) history = await read(link, (options) => historyPage(link, queues, query, options));
        else problems.push(`${app} is a hub. Select it to see its queue and history.`);
      } catch (error) {
        problems.push(`Cannot list the jobs of ${app}: ${messageOf(error)}.`);
      }
      return undefined;
    }));
    problems.sort();
    if (history) return history;
    return lists.some(Boolean) ? { ...paginate(lists.flatMap((jobs) => jobs ?? []), query), problems } : unavailable(problems);
  }

  async #discover() {
    const members = [this.#link, ...(await read(this.#link, (options) => this.#link.members(options)))];
    const workers = new Set(members.filter(({ decl }) => decl.events.length > 0).map(({ app }) => app));
    this.workers = [...workers].sort();
    for (const app of this.#reached.keys()) {
      if (workers.has(app)) continue;
      this.#reached.delete(app);
      this.#app.links.get(app)?.disconnect();
    }
  }

  /** @param {string} app */
  async #reach(app) {
    if (app === this.#link.app) return this.#link;
    if (!this.workers.includes(app)) throw new Error("it is not connected to the gateway");
    const link = await (this.#reached.get(app) ?? this.#openLink(app));
    if (link.connectionError) throw link.connectionError;
    return link;
  }

  /**
   * The link retries by itself, with a backoff after a refusal.
   * @param {string} app
   * @returns {Promise<Link>}
   */
  #openLink(app) {
    const opening = this.#app.reach(app).then((link) => Promise.race([link.online(), new Promise((resolve) => setTimeout(resolve, FIRST_WAIT, link))]));
    this.#reached.set(app, opening);
    return opening;
  }

  /** @param {Link} link */
  async #queues(link) {
    if (this.#withoutHistory.has(link.decl)) return undefined;
    return read(link, (options) => link.queues(options)).catch((error) => {
      if (!isRefusal(error)) throw error;
      this.#withoutHistory.add(link.decl);
      return undefined;
    });
  }
}

/**
 * Fetches the current state of one job. Resolves with `undefined` if its app no longer lists it.
 * @param {Job} job
 * @returns {Promise<Job | undefined>}
 */
export async function findJob({ link, id, name, hasHistory }) {
  if (!hasHistory) return (await unfinished(link)).find((job) => job.id === id);
  return read(link, async (options) => {
    for await (const record of link.history({ id, name }, options)) return { ...record, link, hasHistory };
    return undefined;
  });
}

/**
 * @param {string[]} problems
 * @returns {Page}
 */
const unavailable = (problems) => ({ jobs: [], counts: {}, names: [], problems, isUnavailable: true });

/** @param {Record<JobStage, number>[]} entries */
export function countStages(entries) {
  const sums = ALL_STAGES.map((stage) => [stage, entries.reduce((sum, entry) => sum + entry[stage], 0)]);
  return /** @type {Record<JobStage, number>} */ (Object.fromEntries(sums));
}

/** @param {Job[]} jobs */
const runningFirst = (jobs) => jobs.sort((one, other) => Number(other.stage === "running") - Number(one.stage === "running"));

/**
 * @param {Link} link
 * @returns {Promise<Job[]>}
 */
async function unfinished(link) {
  const jobs = await read(link, (options) => link.jobs(options));
  const now = Date.now();
  return jobs.map(({ state, ageMs, ...job }) => ({ ...job, link, stage: STAGES[state], submittedAt: now - ageMs, attempts: [] }));
}

/**
 * A worker returns all its unfinished jobs at once.
 * @param {Job[]} all
 * @param {Query} query
 * @returns {Page}
 */
function paginate(all, { stages, name, key, cursor }) {
  const named = all.filter((job) => (!name || job.name === name) && (!key || job.key === key));
  /** @type {Page["counts"]} */
  const counts = { queued: 0, running: 0, paused: 0 };
  for (const { stage } of named) counts[stage] = (counts[stage] ?? 0) + 1;
  const matching = named.filter((job) => !stages || stages.includes(job.stage));
  const start = cursor?.at ?? 0;
  const end = start + PAGE_SIZE;
  const names = [...new Set(all.map((job) => job.name))];
  const next = end < matching.length ? { group: 0, at: end } : undefined;
  return { jobs: runningFirst(matching).slice(start, end), next, counts, names, problems: [] };
}

/**
 * @param {Link} link
 * @param {QueueInfo[]} queues
 * @param {Query} query
 * @param {Options} options
 * @returns {Promise<Page>}
 */
async function historyPage(link, queues, query, options) {
  const { name, batch, key } = query;
  const batches = await link.batches({}, options);
  // The list of all batches may lack an old one.
  const entries = batch ? (await link.batches({ batch }, options)).map((entry) => ({ ...entry, name: entry.job })) : queues;
  const { records, next } = await fetchRecords(link, query, options);
  const jobs = records.map((record) => ({ ...record, link, hasHistory: true }));
  const names = link.decl.events.map((entry) => entry.name);
  // A hub does not count by key, nor the queues that this console may only watch.
  const expected = [...(batch ? [] : name ? [name] : names), ...jobs.map((job) => job.name)];
  const isCounted = !key && entries.length > 0 && expected.every((each) => entries.some((entry) => entry.name === each));
  const counts = isCounted ? countStages(entries.filter((entry) => !name || entry.name === name)) : {};
  return { jobs, next, counts, names, queues, batches, hub: link, problems: [] };
}

/**
 * Fetches one page. A hub lists the newest jobs first, which would bury the running ones under its queue, so those are fetched first.
 * @param {Link} link
 * @param {Query} query
 * @param {Options} options
 */
async function fetchRecords(link, { stages, name, batch, key, cursor }, options) {
  const groups = stages || key ? [stages] : [["running"], ALL_STAGES.filter((stage) => stage !== "running")];
  /** @type {Map<string, JobRecord>} By id, because a job can move to the next group between two requests. */
  const records = new Map();
  let { group, at } = cursor ?? { group: 0 };
  // A hub may return a short page before the end.
  while (group < groups.length && records.size < PAGE_SIZE) {
    const query = { stages: groups[group], name, batch, key, cursor: at, limit: PAGE_SIZE - records.size };
    const page = await link.request(batch ? "NApp.find" : "NApp.history", query, options);
    for (const record of page.jobs) records.set(record.id, record);
    at = page.next ?? undefined;
    if (at === undefined) group += 1;
  }
  return { records: [...records.values()], next: group < groups.length ? { group, at } : undefined };
}
