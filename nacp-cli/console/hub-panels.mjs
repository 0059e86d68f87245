// @ts-check
// The sections that only a hub has: batches, queues and schedules.

import { BatchRow, groupBatches } from "./batch-list.mjs";
import { h, setChildren, setText } from "./dom.mjs";
import { age, date, number, plural } from "./format.mjs";
import { Panel } from "./panel.mjs";
import { MAX_ROWS, QueueRow } from "./workers.mjs";

/** @import { ScheduleInfo } from "../../js/nacp.js" */
/** @import { Page } from "./job-source.mjs" */

export class HubPanels {
  #batches = new Section("batches", () => new BatchRow());
  #queues;
  #schedules = new Section("schedules", () => new ScheduleRow());
  /** @type {string | undefined} The filter's app when the sections were last filled. */
  #app;

  /** @param {() => Promise<void>} onchange Called after the user has paused or resumed a queue. */
  constructor(onchange) {
    this.#queues = new Section("workers", () => new QueueRow(onchange), Infinity);
  }

  /**
   * @param {Page} page
   * @param {string} [app] The app that the list is filtered by.
   */
  show({ queues = [], batches = [], hub, isUnavailable }, app) {
    if (isUnavailable && app === this.#app) return [this.#batches, this.#queues, this.#schedules].forEach((section) => section.markStale());
    this.#app = app;
    const schedules = queues.flatMap(({ name, schedules = [] }) => schedules.map((schedule) => ({ ...schedule, name: schedule.id, job: name })));
    const workers = new Set(queues.flatMap((queue) => queue.workers.map(({ app }) => app)));
    this.#batches.show(groupBatches(batches, app));
    this.#queues.show(queues.map((queue) => ({ ...queue, hub })), plural(workers.size, "worker"));
    this.#schedules.show(schedules);
  }
}

/**
 * A section of the page, which is hidden while it is empty. Its rows are updated in place, so that they keep the focus.
 * @template {{ name: string }} Item
 */
class Section extends Panel {
  /** @type {Map<string, { element: Element, show(item: Item): void }>} */
  #rows = new Map();
  #create;
  #maxRows;

  /**
   * @param {string} id
   * @param {() => { element: Element, show(item: Item): void }} create
   */
  constructor(id, create, maxRows = MAX_ROWS) {
    super(id);
    this.#create = create;
    this.#maxRows = maxRows;
  }

  /**
   * @param {Item[]} items
   * @param {string} [count]
   */
  show(items, count) {
    const shown = items.slice(0, this.#maxRows);
    this.#rows = new Map(shown.map((item) => {
      const row = this.#rows.get(item.name) ?? this.#create();
      row.show(item);
      return [item.name, row];
    }));
    const [counter, list] = Array.from(this.element.querySelectorAll(".count, .rows"));
    setChildren(list, Array.from(this.#rows.values(), ({ element }) => element));
    setText(counter, count ?? (shown.length < items.length ? `${shown.length} of ${number(items.length)}` : String(items.length)));
    this.element.hidden = items.length === 0;
    this.markCurrent();
  }
}

class ScheduleRow {
  #id = h("span", { className: "name" });
  #recurrence = h("code", { className: "soft" });
  #next = h("div");
  #last = h("span");
  #skipped = h("span");
  element = h("li", {},
    h("div", { className: "pair" }, this.#id, this.#recurrence), this.#next, h("div", { className: "soft small" }, this.#last, " · ", this.#skipped));

  /** @param {ScheduleInfo & { name: string, job: string }} schedule */
  show({ id, job, recurrence, nextAt, lastAt, skipped, isPaused }) {
    setText(this.#id, id);
    setText(this.#recurrence, recurrence);
    this.#next.className = isPaused ? "problems" : "";
    setText(this.#next, isPaused ? "paused" : nextAt ? `next ${date(nextAt)}, in ${age(nextAt - Date.now())}` : "no further tick");
    setText(this.#last, `${job} · ${lastAt ? `last ${date(lastAt)}` : "no job yet"}`);
    setText(this.#skipped, `${number(skipped)} skipped`);
    this.#skipped.className = skipped > 0 ? "problems" : "";
  }
}
