// @ts-check
// The workers of a hub, and the order in which links are listed.

import { h } from "./dom.mjs";
import { age, number } from "./format.mjs";

/** Links, and workers of one job name, that are rendered. */
export const MAX_ROWS = 50;

/**
 * Returns the row for one job name.
 * @param {import("../../js/nacp.js").QueueInfo} queue
 */
export function queueRow({ name, queued, oldestAgeMs, workers }) {
  const backlog = queued > 0 ? `${number(queued)} queued, oldest ${age(oldestAgeMs)}` : "none queued";
  const rows = workers.slice(0, MAX_ROWS).map(({ app, running, slots }) =>
    h("div", { className: "pair" }, h("span", {}, app), h("span", { className: "soft" }, `${running} of ${slots} slots in use`)));
  return h("li", {},
    h("div", { className: "pair" }, h("span", { className: "name" }, name), h("span", { className: "soft" }, backlog)),
    ...rows,
    workers.length > MAX_ROWS && h("p", { className: "soft" }, `and ${number(workers.length - MAX_ROWS)} more`),
    workers.length === 0 && h("p", { className: queued > 0 ? "problems" : "soft" }, "No worker is connected."));
}

/**
 * Sorts links: online workers, other online apps, this page, and then offline links, which are often closed pages.
 * @template {{ app: string, state: string }} Link
 * @param {Link[]} links
 * @param {Set<string>} workers
 * @param {string} own
 */
export function sortLinks(links, workers, own) {
  /** @param {Link} link */
  const rank = ({ app, state }) => (state !== "online" ? 3 : app === own ? 2 : workers.has(app) ? 0 : 1);
  return links.sort((one, other) => rank(one) - rank(other) || one.app.localeCompare(other.app));
}
