// @ts-check
// The batches of a hub, each with its progress and a link to its jobs.

import { h, setText } from "./dom.mjs";
import { hrefOf } from "./filter.mjs";
import { age, number, plural } from "./format.mjs";
import { ALL_STAGES, countStages } from "./job-source.mjs";

/** @import { BatchInfo } from "../../js/nacp.js" */

/** @typedef {{ name: string, app?: string, parts: BatchInfo[] }} Batch `parts` has an entry for each job name. */

/** The counts that fill the bar, from the left. */
const SEGMENTS = /** @type {const} */ (["lost", "succeeded", "failed", "aborted", "running"]);
const LOSSES = /** @type {const} */ (["lost", "lostUnsuccessful"]);

/**
 * Groups the entries of a hub by batch, newest first.
 * @param {BatchInfo[]} entries
 * @param {string} [app] The hub, if the list is filtered by app.
 */
export function groupBatches(entries, app) {
  /** @type {Map<string, Batch>} */
  const batches = new Map();
  for (const entry of [...entries].sort((one, other) => other.submittedAt - one.submittedAt)) {
    const batch = batches.get(entry.name) ?? { name: entry.name, app, parts: [] };
    batch.parts.push(entry);
    batches.set(entry.name, batch);
  }
  return [...batches.values()];
}

export class BatchRow {
  #name = h("a", { className: "name" });
  #finished = h("span", { className: "soft" });
  #segments = SEGMENTS.map((stage) => h("span", { className: stage }));
  #bar = h("div", { className: "bar", role: "progressbar" }, ...this.#segments);
  #counts = ALL_STAGES.map((stage) => h("a", { data: { state: stage } }));
  #lost = h("div", { className: "problems small" });
  #about = h("div", { className: "soft small" });
  element = h("li", {},
    h("div", { className: "pair" }, this.#name, this.#finished), this.#bar, h("div", { className: "tags" }, ...this.#counts),
    this.#lost, this.#about);

  /** @param {Batch} batch */
  show({ name, app, parts }) {
    const [lost, unsuccessful] = LOSSES.map((field) => parts.reduce((sum, part) => sum + (part[field] ?? 0), 0));
    const counts = { ...countStages(parts), lost };
    const total = ALL_STAGES.reduce((sum, stage) => sum + counts[stage], lost);
    const finished = counts.succeeded + counts.failed + counts.aborted + lost;
    setText(this.#name, name);
    this.#name.href = hrefOf({ app, batch: name });
    setText(this.#finished, `${number(finished)} of ${number(total)} finished`);
    Object.assign(this.#bar, { ariaLabel: `progress of ${name}`, ariaValueMax: String(total), ariaValueNow: String(finished) });
    SEGMENTS.forEach((stage, at) => {
      this.#segments[at].hidden = counts[stage] === 0;
      this.#segments[at].style.width = `${(100 * counts[stage]) / total}%`;
    });
    ALL_STAGES.forEach((stage, at) => {
      setText(this.#counts[at], `${number(counts[stage])} ${stage}`);
      Object.assign(this.#counts[at], { hidden: counts[stage] === 0, href: hrefOf({ app, batch: name, stage }) });
    });
    setText(this.#lost, lost > 0 ? `${plural(lost, "outcome")} no longer kept, ${number(unsuccessful)} unsuccessful` : "");
    // The hub has no date for a batch whose jobs are all lost.
    const submitted = parts[0].submittedAt ? ` · submitted ${age(Date.now() - parts[0].submittedAt)} ago` : "";
    setText(this.#about, parts.map(({ job }) => job).join(", ") + submitted);
  }
}
