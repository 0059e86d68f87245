// @ts-check
// What the events panel subscribes to, and how it reports losses.

import { matches, triggersItself } from "../../js/src/base/stream.js";

/** A wildcard matches exactly one segment, so each length needs a pattern of its own. */
const ALL = ["*", "*:*", "*:*:*", "*:*:*:*"];

/** What a NASDK app emits when it drops a notify. A subscription that matches one answers each dropped notify with another. */
const DROPPED = ["nacp:internal:backlog:warning", "nacp:internal:route:error"];

/** @param {boolean} isNative */
export function defaultPatterns(isNative) {
  return ALL.filter((pattern) => isNative || !(triggersItself(pattern) || overloadWarning(pattern)));
}

/**
 * Returns the warning for a pattern that could overload a NASDK app, or an empty string.
 * @param {string} pattern
 */
export function overloadWarning(pattern) {
  const event = DROPPED.find((name) => matches(pattern, name));
  return event ? `This pattern matches ${event}. If this page is closed or cut off, that can overload a NASDK app.` : "";
}

/**
 * Returns the suffix of the event count. It is empty only if no event was missed.
 * @param {{ missed?: number }[]} subscriptions
 */
export function missedLabel(subscriptions) {
  const known = subscriptions.reduce((sum, { missed }) => sum + (missed ?? 0), 0);
  if (subscriptions.some(({ missed }) => missed === undefined)) return known > 0 ? `, at least ${known} missed` : ", unknown number missed";
  return known > 0 ? `, ${known} missed` : "";
}
