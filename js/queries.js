// @ts-check
// The built-in abilities of workers, gateways and hubs, as methods of `Link`. `nacp.d.ts` documents them.

import { RequestError } from "./error.js";
import { STAGES } from "./stages.js";

/** @typedef {import("./nacp.js").JobRecord} JobRecord */
/** @typedef {{ timeout?: number }} Options */

/** @param {unknown} error */
const isUnsupported = (error) => error instanceof RequestError && (error.kind === "not-found" || error.reason === "no-processor");

/** @typedef {Pick<import("./nacp.js").Link, "request" | "history" | "jobs">} Self */

export class Queries {
  /**
   * @this {Self}
   * @param {Options} [options]
   */
  async members(options) {
    /** @type {Map<string, import("./nacp.js").Member>} */
    const members = new Map();
    for (let cursor = { upTo: 0, began: 0 }; ; ) {
      const page = await this.request("NApp.members", cursor, options);
      if (page.isAnew) members.clear();
      for (const { app, decl } of page.members) {
        if (decl) members.set(app, { app, decl });
        else members.delete(app);
      }
      if (!page.hasMore) return [...members.values()];
      cursor = page.read;
    }
  }

  /**
   * @this {Self}
   * @param {Options} [options]
   */
  jobs(options) {
    return this.request("NApp.jobs", null, options);
  }

  /**
   * @this {Self}
   * @param {{ id: string }} job
   * @param {string} kind
   * @param {Options} [options]
   */
  async steer({ id }, kind, options) {
    await this.request("NApp.steer", { job: id, kind }, options);
  }

  /**
   * @this {Self}
   * @param {string} name
   * @param {string} key
   * @param {Options} [options]
   * @returns {Promise<import("./nacp.js").JobStatus | undefined>}
   */
  async status(name, key, options) {
    if (!name || !key) throw new TypeError("`status` requires the name and the key of a job");
    try {
      for await (const record of this.history({ name, key }, options)) return record;
      return undefined;
    } catch (error) {
      // A worker with permissions refuses an ability that it does not know as forbidden.
      if (!isUnsupported(error) && /** @type {RequestError} */ (error).reason !== "forbidden") throw error;
    }
    const job = (await this.jobs(options)).find((job) => job.name === name && job.key === key);
    if (job) return { id: job.id, name, key, from: job.from, stage: STAGES[job.state], place: job.place, progress: job.progress };
    const { jobs: [stage] } = await this.request("NApp.locate", { name, keys: [key] }, options);
    return stage === "unknown" ? undefined : { name, key, stage };
  }

  /**
   * @this {Self}
   * @param {string} name
   * @param {unknown} argument
   * @param {Options & { key?: string, headers?: Record<string, string> }} options
   */
  async enqueue(name, argument = {}, { key, ...options } = {}) {
    if (!key) throw new TypeError("`enqueue` requires the option `key`");
    return this.request("NApp.enqueue", [{ name, key }, argument], options);
  }

  /**
   * @this {Self}
   * @param {import("./nacp.js").JobQuery} query
   * @param {Options} [options]
   * @returns {AsyncGenerator<JobRecord>}
   */
  async *history({ pageSize, ...filter } = {}, options) {
    /** @type {{ jobs: JobRecord[], next?: number | bigint } | undefined} */
    let page;
    do {
      page = await this.request("NApp.history", { ...filter, limit: pageSize, cursor: page?.next }, options);
      yield* page?.jobs ?? [];
    } while (page?.next !== undefined && page.next !== null);
  }

  /**
   * @this {Self}
   * @param {JobRecord} job
   * @param {Options & { offset?: number }} options
   */
  log({ id, key }, { offset, ...options } = {}) {
    return this.request("NApp.log", { job: id, key, offset }, options);
  }

  /**
   * @this {Self}
   * @param {JobRecord} job
   * @param {Options & { fromStart?: boolean }} options
   */
  retry({ id, key }, { fromStart, ...options } = {}) {
    return this.request("NApp.retry", { job: id, key, fromStart }, options);
  }

  /**
   * @this {Self}
   * @param {Options} [options]
   */
  queues(options) {
    return this.request("NApp.queues", null, options);
  }
}
