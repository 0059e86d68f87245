// @ts-check
// The list of jobs with its filters. It renders one page at a time, so its size does not depend on the number of jobs.

import { BulkActions } from "./bulk.mjs";
import { h, setChildren, setOptions, setText } from "./dom.mjs";
import { readFilter, writeFilter } from "./filter.mjs";
import { number } from "./format.mjs";
import { JobRow } from "./job-row.mjs";

/** @import { Filter } from "./filter.mjs" */
/** @import { Cursor, JobSource, Page } from "./job-source.mjs" */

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
  #filter = readFilter();
  /** @type {(Cursor | undefined)[]} The cursor of each page after the first, up to the current one. */
  #cursors = [];
  /** @type {Cursor | undefined} */
  #nextCursor;
  /** @type {Map<string, JobRow>} */
  #rows = new Map();
  /** @type {Map<string, JobRow>} A job that changes its stage during a refresh can be missing from it. Its row stays as the user left it. */
  #previousRows = new Map();
  /** Counts refreshes, so that a slow one does not overwrite a later one. */
  #generation = 0;
  #dueAt = 0;
  #tabs = TABS.map(({ label, stages, needsHistory }) =>
    h("button", { type: "button", hidden: needsHistory, onclick: () => this.#change({ stage: stages?.[0] }) }, label));
  #app = this.#select("App", "All apps", (app) => ({ app, stage: undefined, batch: undefined }));
  #name = this.#select("Job name", "All job names", (name) => ({ name }));
  #batch = this.#select("Batch", "All batches", (batch) => ({ batch }));
  #key = h("input", { type: "search", ariaLabel: "Find by key", placeholder: "Find by exact key", oninput: () => this.#change({ key: this.#key.value }) });
  #bulk = new BulkActions(() => this.refresh());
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
   * @param {(page: Page, filter: Filter) => void} onpage
   */
  constructor(section, source, onpage) {
    this.#source = source;
    this.#onpage = onpage;
    section.append(
      h("div", { className: "filters tabs" }, ...this.#tabs),
      h("div", { className: "filters" }, this.#app, this.#name, this.#batch, this.#key),
      this.#bulk.element, this.#problems, this.#list, this.#empty, this.#pager);
    this.#key.value = this.#filter.key ?? "";
    addEventListener("hashchange", () => this.#applyFilter());
  }

  poll() {
    if (performance.now() >= this.#dueAt) this.refresh();
  }

  async refresh() {
    const generation = ++this.#generation;
    const startedAt = performance.now();
    this.#dueAt = Infinity;
    const { app, name, batch, key } = this.#filter;
    const filter = { stages: this.#tab.stages, name, batch, key };
    const page = await this.#source.fetch({ ...filter, app, cursor: this.#cursors.at(-1) });
    if (generation !== this.#generation) return;
    this.#dueAt = performance.now() + Math.min(BACKOFF * (performance.now() - startedAt), MAX_PAUSE);
    this.#showControls(page);
    this.#showJobs(page);
    this.#bulk.show(page.hub, filter);
    this.#onpage(page, this.#filter);
  }

  /**
   * @param {string} ariaLabel
   * @param {string} any The label of the option that does not filter.
   * @param {(value: string) => Filter} toChange
   */
  #select(ariaLabel, any, toChange) {
    const select = h("select", { ariaLabel, hidden: true }, new Option(any, ""));
    select.onchange = () => this.#change(toChange(select.value));
    return select;
  }

  get #tab() {
    return TABS.find(({ stages }) => stages?.[0] === this.#filter.stage) ?? TABS[0];
  }

  /** @param {Filter} change */
  #change(change) {
    writeFilter({ ...this.#filter, ...change });
    this.#applyFilter();
  }

  #applyFilter() {
    this.#filter = readFilter();
    const { key = "" } = this.#filter;
    if (this.#key.value !== key) this.#key.value = key;
    this.#bulk.reset();
    this.#goTo([]);
  }

  /** @param {(Cursor | undefined)[]} cursors */
  #goTo(cursors) {
    // A second click on Next, before its page has arrived.
    if (cursors.length > this.#cursors.length && this.#nextCursor === undefined) return;
    this.#cursors = cursors;
    this.#nextCursor = undefined;
    this.refresh();
  }

  /** @param {Page} page */
  #showControls({ counts, names, queues, batches = [], next, problems, jobs }) {
    const isUnknown = problems.length > 0 && jobs.length === 0;
    TABS.forEach((tab, at) => {
      const known = Object.entries(counts).filter(([stage]) => tab.stages?.some((wanted) => wanted === stage) ?? true);
      const total = known.reduce((sum, [, count]) => sum + count, 0);
      setText(this.#tabs[at], known.length === 0 || isUnknown ? tab.label : `${tab.label} ${number(total)}`);
      Object.assign(this.#tabs[at], { ariaPressed: String(tab === this.#tab), hidden: tab.needsHistory && !queues });
    });
    setOptions(this.#app, this.#source.workers, this.#filter.app);
    setOptions(this.#name, names, this.#filter.name);
    setOptions(this.#batch, batches.map(({ name }) => name), this.#filter.batch);
    for (const select of [this.#app, this.#name, this.#batch]) select.hidden = select.length === 1;
    this.#nextCursor = next;
    this.#previous.disabled = this.#cursors.length === 0;
    this.#next.disabled = next === undefined;
    this.#pager.hidden = this.#previous.disabled && this.#next.disabled;
    setText(this.#position, `Page ${this.#cursors.length + 1}`);
  }

  /** @param {Page} page */
  #showJobs({ jobs, problems }) {
    const known = new Map([...this.#previousRows, ...this.#rows]);
    this.#previousRows = this.#rows;
    this.#rows = new Map(jobs.map((job) => {
      const id = `${job.link.app}\n${job.id}`;
      const row = known.get(id) ?? new JobRow(job, () => this.refresh());
      row.show(job, this.#filter.app);
      return [id, row];
    }));
    setChildren(this.#list, Array.from(this.#rows.values(), ({ element }) => element));
    setText(this.#problems, problems.join("\n"));
    setText(this.#empty, problems.length > 0 ? "" : "No matching jobs are visible to this console.");
  }
}
