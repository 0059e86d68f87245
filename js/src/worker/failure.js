// @ts-check
// What callers learn of an error that a handler has thrown (specification, sections 8.1 and 20.5).

import { wellFormed } from "../wire/cbor.js";

/** @typedef {{ error: string, kind?: string }} Failure */

/**
 * Returns the payload for what a handler threw. Callers and hubs act on its `kind`, so that must be about this job: the kind of a failed
 * request is not, and only the job's own signal shows that it was aborted.
 * @param {any} error
 * @param {AbortSignal} signal
 * @returns {Failure}
 */
export function describe(error, signal) {
  const interruption = signal.reason?.kind;
  try {
    // By name, because the error may come from another copy of this package.
    const isNested = error?.name === "RequestError";
    const isOwnKind = !isNested && typeof error?.kind === "string" && error.kind !== "aborted";
    // A message such as "the job was aborted" would be taken for this job's, too.
    const isAboutRequest = isNested && !interruption && (error.kind !== undefined || error.reason !== "processor-failed");
    const prefix = isAboutRequest ? "a request of the handler failed: " : "";
    return { error: prefix + wellFormed(String(error?.message ?? error)), kind: isOwnKind ? wellFormed(error.kind) : interruption };
  } catch {
    return { error: "the handler threw a value that cannot be converted to a string", kind: interruption };
  }
}

/**
 * Returns whether a handler has merely passed an error on, so that its text may quote a secret.
 * @param {any} error
 * @param {import("../jobs/run.js").Run} run
 */
export function isInternal(error, run) {
  try {
    if (typeof error === "string" || error.expose === true || error.name === "StreamError") return false;
    // A checkpoint of an interrupted job rejects with a text of this package.
    if (run.signal.aborted && error.name === "RequestError" && error.payload === undefined) return false;
    const reason = error.name === "AbortError" ? (error.cause ?? error) : error;
    return ![run.signal, run.givenUp, run.link.draining].some((signal) => signal.reason === reason);
  } catch {
    return true;
  }
}
