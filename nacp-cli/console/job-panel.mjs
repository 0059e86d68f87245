// @ts-check
// The list of jobs with its filters. It renders one page at a time, so its size does not depend on the number of jobs.

import { h, setChildren, setOptions, setText } from "./dom.mjs";
import { number } from "./format.mjs";
import { JobRow } from "./job-row.mjs";

/** @import { JobSource, Page } from "./job-source.mjs" */

/** @type {{ label: string, stages?: import("../../js/nacp.js").JobStage[], needsHistory?: boolean }[]} */
const TABS = [
  { label: "All" },
  { label: "Queued", stages: ["queued", "delayed"] },
  { label: "Running", stages: ["running"] },
  { label: "Paused", stages: ["paused"] },
  { label: "Failed", stages: ["failed"], needsHistory: true },
  { label: "Aborted", stages: ["aborted"], needsHistory: true },
  { label: "Succeeded", stages: ["succeeded"], needsHistory: true },
];
/** Polling pauses for this multiple of the time that the last poll took, which spares an app with a long list. */
const BACKOFF = 4;
const MAX_PAUSE = 5000;

export class JobPanel {
  #tab = TABS[0];
  /** @type {(number | undefined)[]} The cursor of each page after the first, up to the current one. */
  #cursors = [];
  /** @type {number | undefined} */
  #nextCursor;
  /** @type {Map<string, JobRow>} */
  #rows = new Map();
  /** Counts refreshes, so that a slow one does not overwrite a later one. */
  #generation = 0;
  #dueAt = 0;
  #tabs = TABS.map((tab) => h("button", { type: "button", hidden: tab.needsHistory, onclick: () => this.#filter(tab) }, tab.label));
  #app = h("select", { ariaLabel: "App", hidden: true, onchange: () => this.#filter(TABS[0]) }, new Option("All apps", ""));
  #name = h("select", { ariaLabel: "Job name", onchange: () => this.#filter() }, new Option("All job names", ""));
  #key = h("input", { type: "search", ariaLabel: "Find by key", placeholder: "Find by exact key", oninput: () => this.#filter() });
  #problems = h("p", { className: "problems" });
  #list = h("ul", { className: "rows" });
  #empty = h("p", { className: "empty" }, "Loading…");
  #previous = h("button", { type: "button", onclick: () => this.#goTo(this.#cursors.slice(0, -1)) }, "Previous");
  #next = h("button", { type: "button", onclick: () => this.#goTo([...this.#cursors, this.#nextCursor]) }, "Next");
  #position = h("span", { className: "soft" });
  #pager = h("nav", { ariaLabel: "Pages of jobs", hidden: true }, this.#previous, this.#position, this.#next);
  #source;
  #onpage;

  /**
   * @param {HTMLElement} section
   * @param {JobSource} source
   * @param {(page: Page) => void} onpage
   */
  constructor(section, source, onpage) {
    this.#source = source;
    this.#onpage = onpage;
    section.append(
      h("div", { className: "filters tabs" }, ...this.#tabs),
      h("div", { className: "filters" }, this.#app, this.#name, this.#key),
      this.#problems, this.#list, this.#empty, this.#pager);
  }

  poll() {
    if (performance.now() >= this.#dueAt) this.refresh();
  }

  async refresh() {
    const generation = ++this.#generation;
    const startedAt = performance.now();
    this.#dueAt = Infinity;
    const [app, name, key] = [this.#app, this.#name, this.#key].map(({ value }) => value || undefined);
    const page = await this.#source.fetch({ app, name, key, stages: this.#tab.stages, cursor: this.#cursors.at(-1) });
    if (generation !== this.#generation) return;
    this.#dueAt = performance.now() + Math.min(BACKOFF * (performance.now() - startedAt), MAX_PAUSE);
    this.#showControls(page);
    this.#showJobs(page);
    this.#onpage(page);
  }

  #filter(tab = this.#tab) {
    this.#tab = tab;
    this.#goTo([]);
  }

  /** @param {(number | undefined)[]} cursors */
  #goTo(cursors) {
    // A second click on Next, before its page has arrived.
    if (cursors.length > this.#cursors.length && this.#nextCursor === undefined) return;
    this.#cursors = cursors;
    this.#nextCursor = undefined;
    this.refresh();
  }

  /** @param {Page} page */
  #showControls({ counts, names, queues, next, problems, jobs }) {
    const isUnknown = problems.length > 0 && jobs.length === 0;
    TABS.forEach((tab, at) => {
      const known = Object.entries(counts).filter(([stage]) => tab.stages?.some((wanted) => wanted === stage) ?? true);
      const total = known.reduce((sum, [, count]) => sum + count, 0);
      setText(this.#tabs[at], known.length === 0 || isUnknown ? tab.label : `${tab.label} ${number(total)}`);
      Object.assign(this.#tabs[at], { ariaPressed: String(tab === this.#tab), hidden: tab.needsHistory && !queues });
    });
    setOptions(this.#app, this.#source.workers);
    setOptions(this.#name, names);
    this.#app.hidden = this.#app.length === 1;
    this.#nextCursor = next;
    this.#previous.disabled = this.#cursors.length === 0;
    this.#next.disabled = next === undefined;
    this.#pager.hidden = this.#previous.disabled && this.#next.disabled;
    setText(this.#position, `Page ${this.#cursors.length + 1}`);
  }

  /** @param {Page} page */
  #showJobs({ jobs, problems }) {
    this.#rows = new Map(jobs.map((job) => {
      const id = `${job.link.app}\n${job.id}`;
      const row = this.#rows.get(id) ?? new JobRow(job, () => this.refresh());
      row.show(job);
      return [id, row];
    }));
    setChildren(this.#list, Array.from(this.#rows.values(), ({ element }) => element));
    setText(this.#problems, problems.join("\n"));
    setText(this.#empty, problems.length > 0 ? "" : "No matching jobs are visible to this console.");
  }
}
