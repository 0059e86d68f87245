// @ts-check
// The filter of the job list, which is kept in the URL's fragment. A fragment is never sent to a server, and it can be shared
// without the path, which holds the console's secret.

/** @typedef {{ stage?: string, app?: string, name?: string, batch?: string, key?: string }} Filter */

const FIELDS = /** @type {const} */ (["stage", "app", "name", "batch", "key"]);

/** @returns {Filter} */
export function readFilter() {
  const parameters = new URLSearchParams(location.hash.slice(1));
  return Object.fromEntries(FIELDS.map((field) => [field, parameters.get(field) || undefined]));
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
  const current = readFilter();
  if (hrefOf(filter) === hrefOf(current)) return;
  const isTyping = filter.key && current.key && filter.key !== current.key;
  history[isTyping ? "replaceState" : "pushState"](null, "", hrefOf(filter));
}
