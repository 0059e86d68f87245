// @ts-check
// The queues and workers of a hub, and the order in which links are listed.

import { RowActions } from "./actions.mjs";
import { h, setText } from "./dom.mjs";
import { age, number, plural } from "./format.mjs";

/** @import { Link, QueueInfo } from "../../js/nacp.js" */

/** Links, batches, schedules, and workers of one job name, that are rendered. */
export const MAX_ROWS = 50;

/** The queue of one job name, with its workers. */
export class QueueRow {
  #name = h("span", { className: "name" });
  #paused = h("span", { data: { state: "paused" } }, "paused");
  #toggle = h("button", { type: "button", className: "action" });
  #backlog = h("div", { className: "soft small" });
  #workers = h("div");
  #actions;

  /** @param {() => Promise<void>} onchange Called after the user has paused or resumed the queue. */
  constructor(onchange) {
    this.#actions = new RowActions(onchange);
    this.element = h("li", { tabIndex: -1 },
      h("div", { className: "head" }, this.#name, this.#paused, h("span", { className: "buttons" }, this.#toggle)),
      this.#backlog, this.#actions.alert, this.#workers);
  }

  /** @param {QueueInfo & { hub?: Link }} queue `hub` is absent if it cannot pause a queue. */
  show({ name, queued, delayed, oldestAgeMs, workers, isPaused, concurrency, concurrencyPerKey, rate, ratePerKey, hub }) {
    setText(this.#name, name);
    this.#paused.hidden = !isPaused;
    this.#toggle.hidden = !hub;
    setText(this.#toggle, isPaused ? "Resume queue" : "Pause queue");
    this.#toggle.onclick = hub ? () => this.#actions.run(this.#toggle, hub, (options) => hub[isPaused ? "resumeQueue" : "pauseQueue"](name, options)) : null;
    this.#actions.observe(String(isPaused));
    setText(this.#backlog, [
      queued > 0 ? `${number(queued)} queued, oldest ${age(oldestAgeMs)}` : "none queued",
      delayed > 0 && `${number(delayed)} delayed`,
      concurrency && `at most ${number(concurrency)} at a time`,
      concurrencyPerKey && `at most ${number(concurrencyPerKey)} for each key`,
      rate && `rate ${rate}`,
      ratePerKey && `rate ${ratePerKey} for each key`,
    ].filter(Boolean).join(" · "));
    const rows = workers.slice(0, MAX_ROWS).map(({ app, running, slots, isUnreachable }) =>
      h("div", { className: "pair" }, h("span", {}, app), isUnreachable
        ? h("span", { className: "problems" }, `unreachable, holds ${plural(running, "job")}`)
        : h("span", { className: "soft" }, `${running} of ${slots} slots in use`)));
    if (workers.length > MAX_ROWS) rows.push(h("div", { className: "soft" }, `and ${number(workers.length - MAX_ROWS)} more`));
    if (workers.length === 0) rows.push(h("div", { className: queued > 0 ? "problems" : "soft" }, "No worker is connected."));
    this.#workers.replaceChildren(...rows);
  }
}

/**
 * Sorts links: online workers, other online apps, this page, and then offline links, which are often closed pages.
 * @template {{ app: string, state: string }} Peer
 * @param {Peer[]} links
 * @param {Set<string>} workers
 * @param {string} own
 */
export function sortLinks(links, workers, own) {
  /** @param {Peer} link */
  const rank = ({ app, state }) => (state !== "online" ? 3 : app === own ? 2 : workers.has(app) ? 0 : 1);
  return links.sort((one, other) => rank(one) - rank(other) || one.app.localeCompare(other.app));
}
