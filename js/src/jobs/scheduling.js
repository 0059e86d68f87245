// @ts-check
// The scheduling options of a job, and how a peer without them is recognised (specification, section 16.7).

import { RequestError, UNSUPPORTED } from "../base/error.js";
import { PROTOCOL } from "../base/limits.js";
import { fits } from "../wire/validation.js";

export const SCHEDULING = ["priority", "delay", "startAt", "concurrencyKey", "batch", "after", "afterAny"];

const MAX_BATCH_BYTES = 128;
const YEAR_10000 = Date.UTC(10_000, 0);

/**
 * Returns the options as they are sent, or `undefined` if none is set. Throws for an invalid one.
 * @param {import("../../nacp.js").SchedulingOptions} options
 */
export function parseScheduling({ priority, delay, startAt, concurrencyKey, batch, after, afterAny }) {
  if ([priority, delay, startAt, concurrencyKey, batch, after, afterAny].every((value) => value === undefined)) return undefined;
  if (delay !== undefined && startAt !== undefined) throw new TypeError("`delay` and `startAt` cannot be combined");
  if (after !== undefined && afterAny !== undefined) throw new TypeError("`after` and `afterAny` cannot be combined");
  if (priority !== undefined) checkPriority(priority);
  if (concurrencyKey !== undefined) checkText("concurrencyKey", concurrencyKey, PROTOCOL.maxKeyBytes);
  for (const [name, text] of Object.entries({ batch, after, afterAny })) {
    if (text !== undefined) checkText(name, text, MAX_BATCH_BYTES);
  }
  return {
    priority,
    delayMs: toMillis(delay, YEAR_10000 - Date.now(), "`delay` must be a number of milliseconds that ends before the year 10000"),
    startAt: toMillis(startAt instanceof Date ? startAt.getTime() : startAt, YEAR_10000, "`startAt` must be a Date or timestamp before the year 10000"),
    concurrencyKey,
    batch,
    after,
    afterAny,
  };
}

/** @param {unknown} priority */
export function checkPriority(priority) {
  if (typeof priority !== "number" || (priority | 0) !== priority) throw new RangeError("`priority` must be a signed 32-bit integer");
}

/**
 * @param {string} name
 * @param {unknown} text
 * @param {number} maxBytes
 */
export function checkText(name, text, maxBytes) {
  if (text === "" || !fits(text, maxBytes)) throw new RangeError(`\`${name}\` must be a string of 1 to ${maxBytes} bytes`);
}

/**
 * Rounds up, so that a job is never early. A time that has passed means at once.
 * @param {unknown} time
 * @param {number} end
 * @param {string} message
 */
function toMillis(time, end, message) {
  if (time === undefined) return undefined;
  if (typeof time !== "number" || !(Math.ceil(time) < end)) throw new RangeError(message);
  return Math.max(Math.ceil(time), 0);
}

export const unsupported = () => new RequestError(UNSUPPORTED.whyNotOk, UNSUPPORTED.payload);

/**
 * Returns the error to report for a refused request of sections 16.7 and 16.8.
 * @param {unknown} error
 */
export function explainRefusal(error) {
  return isUnknownRequest(error) && !error.payload?.isUnderstood ? unsupported() : error;
}

/**
 * Returns whether an error may mean that the peer does not know the request. One with permissions refuses that as forbidden.
 * @param {unknown} error
 * @returns {error is RequestError}
 */
export function isUnknownRequest(error) {
  return error instanceof RequestError && (error.kind === "not-found" || ["no-processor", "forbidden"].includes(error.reason));
}
