// @ts-check
// The list of jobs with its filters. It renders one page at a time, so its size does not depend on the number of jobs.

import { BulkActions } from "./bulk.mjs";
import { h, setChildren, setOptions, setText } from "./dom.mjs";
import { readFilter, writeFilter } from "./filter.mjs";
import { number } from "./format.mjs";
import { JobRow } from "./job-row.mjs";
import { findJob } from "./job-source.mjs";
import { Panel } from "./panel.mjs";

/** @import { Filter } from "./filter.mjs" */
/** @import { Cursor, Job, JobSource, Page } from "./job-source.mjs" */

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
/** Rows that stay while they are in use. Each may cost a request in every poll. */
const MAX_HELD = 20;

/** @param {Job} job */
const idOf = ({ link, id }) => `${link.app}\n${id}`;

export class JobPanel {
  #panel = new Panel("jobs");
  #url = readFilter();
  /** Whether the rows belong to the current filter and page. */
  #isShown = false;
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
  #list = h("ul", { className: "rows", tabIndex: -1 });
  #empty = h("p", { className: "empty" });
  #previous = h("button", { type: "button", onclick: () => this.#turnPage(this.#cursors.slice(0, -1)) }, "Previous");
  #next = h("button", { type: "button", onclick: () => this.#turnPage([...this.#cursors, this.#nextCursor]) }, "Next");
  #position = h("span", { className: "soft" });
  #pager = h("nav", { ariaLabel: "Pages of jobs", hidden: true }, this.#previous, this.#position, this.#next);
  #source;
  #onpage;

  /**
   * @param {JobSource} source
   * @param {(page: Page, filter: Filter) => void} onpage
   */
  constructor(source, onpage) {
    this.#source = source;
    this.#onpage = onpage;
    this.#panel.element.append(
      h("div", { className: "filters tabs" }, ...this.#tabs),
      h("div", { className: "filters" }, this.#app, this.#name, this.#batch, this.#key),
      this.#bulk.element, this.#problems, this.#list, this.#empty, this.#pager);
    this.#key.value = this.#filter.key ?? "";
    addEventListener("hashchange", () => this.#applyFilter());
  }

  poll() {
    if (performance.now() >= this.#dueAt) this.refresh();
  }

  /** @returns {Promise<void>} */
  async refresh() {
    const generation = ++this.#generation;
    const startedAt = performance.now();
    this.#dueAt = Infinity;
    const { page, filter } = await this.#fetch();
    const others = await this.#fetchHeld(page);
    if (generation !== this.#generation) return;
    this.#dueAt = performance.now() + Math.min(BACKOFF * (performance.now() - startedAt), MAX_PAUSE);
    // The jobs of a later page can all leave the filter.
    if (page.jobs.length === 0 && !page.isUnavailable && this.#cursors.length > 0 && this.#held.length === 0) return this.#goTo(this.#cursors.slice(0, -1));
    setText(this.#problems, [...this.#url.problems, ...page.problems].join("\n"));
    setOptions(this.#app, this.#source.workers, this.#filter.app);
    this.#app.hidden = this.#app.length === 1;
    this.#onpage(page, this.#filter);
    if (page.isUnavailable && this.#isShown) return this.#panel.markStale();
    this.#showControls(page);
    this.#showJobs(page, others);
    this.#bulk.show(page.hub, filter);
    this.#isShown = !page.isUnavailable;
    if (this.#isShown) this.#panel.markCurrent();
    else this.#panel.markUnread();
  }

  /** A pasted key often has a space at its end. A real key may have one too, so it is first tried as it is. */
  async #fetch() {
    const { app, name, batch, key } = this.#filter;
    const [{ stages }, cursor] = [this.#tab, this.#cursors.at(-1)];
    /** @param {string | undefined} key */
    const fetchBy = async (key) => ({ filter: { stages, name, batch, key }, page: await this.#source.fetch({ app, stages, name, batch, key, cursor }) });
    const exact = await fetchBy(key);
    return exact.page.jobs.length === 0 && key !== key?.trim() ? fetchBy(key?.trim() || undefined) : exact;
  }

  /** The rows that keep their position, even if their jobs have left the page. */
  get #held() {
    const rows = this.#isShown ? Array.from(this.#rows.values(), (row, at) => ({ row, at })) : [];
    return rows.filter(({ row }) => row.isInUse).slice(0, MAX_HELD);
  }

  /**
   * Fetches the jobs of the held rows that a page lacks.
   * @param {Page} page
   */
  async #fetchHeld({ jobs, isUnavailable }) {
    const listed = new Set(jobs.map(idOf));
    const missing = isUnavailable ? [] : this.#held.map(({ row }) => row).filter(({ job }) => !listed.has(idOf(job)));
    const found = await Promise.all(missing.map(({ job }) => findJob(job).catch(() => undefined)));
    return new Map(missing.map((row, at) => [row, found[at]]));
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

  get #filter() {
    return this.#url.filter;
  }

  get #tab() {
    return TABS.find(({ stages }) => stages?.some((stage) => stage === this.#filter.stage)) ?? TABS[0];
  }

  /** @param {Filter} change */
  #change(change) {
    writeFilter({ ...this.#filter, ...change });
    this.#applyFilter();
  }

  #applyFilter() {
    this.#url = readFilter();
    const { key = "" } = this.#filter;
    if (this.#key.value !== key) this.#key.value = key;
    this.#bulk.reset();
    this.#goTo([]);
  }

  /** @param {(Cursor | undefined)[]} cursors */
  #turnPage(cursors) {
    // A second click on Next, before its page has arrived.
    if (cursors.length > this.#cursors.length && this.#nextCursor === undefined) return;
    this.#list.focus({ preventScroll: true });
    this.#panel.element.scrollIntoView();
    this.#goTo(cursors);
  }

  /** @param {(Cursor | undefined)[]} cursors */
  #goTo(cursors) {
    this.#cursors = cursors;
    this.#nextCursor = undefined;
    this.#isShown = false;
    return this.refresh();
  }

  /** @param {Page} page */
  #showControls({ counts, names, queues, batches = [], next }) {
    TABS.forEach((tab, at) => {
      const known = Object.entries(counts).filter(([stage]) => tab.stages?.some((wanted) => wanted === stage) ?? true);
      const total = known.reduce((sum, [, count]) => sum + count, 0);
      setText(this.#tabs[at], known.length === 0 ? tab.label : `${tab.label} ${number(total)}`);
      Object.assign(this.#tabs[at], { ariaPressed: String(tab === this.#tab), hidden: tab.needsHistory && !queues && tab !== this.#tab });
    });
    setOptions(this.#name, names, this.#filter.name);
    setOptions(this.#batch, batches.map(({ name }) => name), this.#filter.batch);
    for (const select of [this.#name, this.#batch]) select.hidden = select.length === 1;
    this.#nextCursor = next;
    this.#previous.disabled = this.#cursors.length === 0;
    this.#next.disabled = next === undefined;
    this.#pager.hidden = this.#previous.disabled && this.#next.disabled;
    setText(this.#position, `Page ${this.#cursors.length + 1}`);
  }

  /**
   * @param {Page} page
   * @param {Map<JobRow, Job | undefined>} others The jobs of held rows that are not on the page.
   */
  #showJobs({ jobs, problems }, others) {
    const known = new Map([...this.#previousRows, ...this.#rows]);
    const held = this.#held;
    const listed = jobs.map((job) => {
      const row = known.get(idOf(job)) ?? new JobRow(job, () => this.refresh());
      row.show(job, this.#filter.app);
      return row;
    });
    for (const [row, job] of others) {
      if (job) row.show(job, this.#filter.app);
      else row.showUnlisted();
    }
    const rows = listed.filter((row) => !held.some((each) => each.row === row));
    for (const { row, at } of held) rows.splice(at, 0, row);
    this.#previousRows = this.#rows;
    this.#rows = new Map(rows.map((row) => [idOf(row.job), row]));
    setChildren(this.#list, rows.map(({ element }) => element));
    setText(this.#empty, problems.length > 0 ? "" : "No matching jobs are visible to this console.");
  }
}
