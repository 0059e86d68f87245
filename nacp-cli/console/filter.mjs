// @ts-check
// The filter of the job list, which is kept in the URL's fragment. A fragment is never sent to a server, and it can be shared
// without the path, which holds the console's secret.

import { ALL_STAGES } from "./job-source.mjs";

/** @typedef {{ stage?: string, app?: string, name?: string, batch?: string, key?: string }} Filter */

const FIELDS = /** @type {const} */ (["stage", "app", "name", "batch", "key"]);

/** Returns the filter of the current URL, and a description of each part of the fragment that it has to ignore. */
export function readFilter() {
  /** @type {Filter} */
  const filter = {};
  const problems = [];
  for (const [name, given] of Array.from(new URLSearchParams(location.hash.slice(1)))) {
    const field = FIELDS.find((known) => known === name);
    const value = field === "stage" ? given.trim().toLowerCase() : given;
    if (!field) problems.push(`The URL's filter "${name}" is ignored: use ${FIELDS.join(", ")}.`);
    else if (field === "stage" && value && !ALL_STAGES.some((stage) => stage === value)) problems.push(`The URL's stage "${given}" is ignored: use ${ALL_STAGES.join(", ")}.`);
    else if (value) filter[field] = value;
  }
  return { filter, problems };
}

/**
 * Returns the relative URL of the list with a filter.
 * @param {Filter} filter
 */
export function hrefOf(filter) {
  const parameters = new URLSearchParams();
  for (const field of FIELDS) if (filter[field]) parameters.set(field, filter[field]);
  return `#${parameters}`;
}

/**
 * Adds a filter to the browser's history. Typing a key makes one entry, not one for each letter.
 * @param {Filter} filter
 */
export function writeFilter(filter) {
  const { filter: current, problems } = readFilter();
  if (hrefOf(filter) === hrefOf(current) && problems.length === 0) return;
  const isTyping = filter.key && current.key && filter.key !== current.key;
  history[isTyping ? "replaceState" : "pushState"](null, "", hrefOf(filter));
}
