// @ts-check
// What the events panel subscribes to, and how it reports losses.

import { triggersItself } from "../../js/src/base/stream.js";

/** A wildcard matches exactly one segment, so each length needs a pattern of its own. */
const ALL = ["*", "*:*", "*:*:*", "*:*:*:*"];

/** @param {boolean} isNative */
export function defaultPatterns(isNative) {
  return ALL.filter((pattern) => isNative || !triggersItself(pattern));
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
