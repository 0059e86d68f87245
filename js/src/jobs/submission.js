// @ts-check
// What a caller knows about its keyed job, and how it therefore resubmits it (specification, section 15.3).

import { concat } from "../wire/cbor.js";
import { sha256 } from "../base/sha256.js";

/** @typedef {{ isNative: boolean, instance?: string }} Worker */

/**
 * Returns the key under which a hub stores a job that was submitted without one (specification, section 16.1).
 * @param {string} caller
 * @param {string} id Of the request.
 */
export function derivedKey(caller, id) {
  const encoder = new TextEncoder();
  const hash = sha256(concat([encoder.encode(caller), Uint8Array.of(0xff), encoder.encode(id)]));
  return hash.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, "$1-$2-$3-$4-$5");
}

export class Submission {
  /** @type {string | undefined} The id of the first request that was transmitted. */
  id;
  isAborted = false;
  isStored = false;
  /** @type {string | undefined} The worker instance that accepted the job. */
  #acceptedBy;
  #since = Date.now();

  /**
   * @param {Worker} worker
   * @param {boolean} isStored
   */
  accepted(worker, isStored) {
    this.#acceptedBy = worker.instance;
    this.isStored ||= isStored;
  }

  /** The worker has given the job up before its start, so a join would find it expired. */
  dequeued() {
    this.#acceptedBy = undefined;
  }

  /** The first request never started, so the next one takes its place. */
  givenBack() {
    this.id = this.#acceptedBy = undefined;
  }

  /**
   * Returns the mode of the next request, or `undefined` if it is unmarked.
   * @param {Worker} worker
   * @returns {"abort" | "join" | "reattach" | undefined}
   */
  mode({ isNative, instance }) {
    if (this.isAborted) return "abort";
    if (this.id === undefined || !isNative) return undefined;
    return this.isStored || (instance !== undefined && instance === this.#acceptedBy) ? "join" : "reattach";
  }

  /**
   * Returns the next request.
   * @param {Worker} worker
   * @param {string} name
   * @param {unknown} argument
   * @param {object} [options] Scheduling options, which no other form of request can carry.
   * @returns {{ target: string, payload: unknown }}
   */
  request(worker, name, argument, options) {
    const mode = this.mode(worker);
    const mark = mode && { mode, id: this.id, retry: 0 };
    if (options) return { target: "NApp.submit", payload: [{ name, options, ...mark }, argument] };
    // By the wall clock, which also runs while the device sleeps.
    const age = mode === "join" && { ageMs: Math.max(0, Date.now() - this.#since) };
    return mode ? { target: "NApp.resubmit", payload: [{ name, ...mark, ...age }, argument] } : { target: name, payload: argument };
  }
}
