// @ts-check
// Retries, aborts or deletes the jobs that match the filter when they are counted, after a confirmation that shows their number.

import { h } from "./dom.mjs";
import { messageOf, number, plural } from "./format.mjs";
import { act, read } from "./requests.mjs";

/** @import { JobFilter, JobStage, Link, SelectAction, SelectCounts } from "../../js/nacp.js" */

/** @typedef {{ action: SelectAction, verb: string, done: string, stages: JobStage[], effect: string }} Action */

/** @type {Action[]} */
const ACTIONS = [
  { action: "retry", verb: "Retry", done: "Retried", stages: ["failed", "aborted"], effect: "Each job is queued again, from its last checkpoint." },
  { action: "abort", verb: "Abort", done: "Aborted", stages: ["queued", "delayed", "paused", "running"], effect: "An aborted job can be retried." },
  {
    action: "delete",
    verb: "Delete",
    done: "Deleted",
    stages: ["succeeded", "failed", "aborted"],
    effect: "Results and logs are lost for good, and the keys can run again.",
  },
];

export class BulkActions {
  #buttons = ACTIONS.map((action) => h("button", { type: "button", onclick: () => this.#run(action) }, `${action.verb} all…`));
  #bar = h("fieldset", { className: "filters action", hidden: true }, h("span", { className: "soft small" }, "Jobs that match the filter:"), ...this.#buttons);
  #outcome = h("p", { className: "outcome", role: "status" });
  element = h("div", { className: "bulk" }, this.#bar, this.#outcome);
  /** @type {{ hub: Link, filter: JobFilter } | undefined} What the list shows. */
  #selection;
  #isBusy = false;
  #onchange;

  /** @param {() => void} onchange Called after jobs may have changed. */
  constructor(onchange) {
    this.#onchange = onchange;
  }

  /**
   * @param {Link | undefined} hub Absent if the app has no selections.
   * @param {JobFilter} filter
   */
  show(hub, filter) {
    this.#selection = hub && { hub, filter };
    this.#bar.hidden = !hub;
    ACTIONS.forEach((action, at) => Object.assign(this.#buttons[at], { hidden: stagesOf(action, filter).length === 0, disabled: false }));
  }

  /** Disables the actions until the list shows the new filter. */
  reset() {
    for (const button of this.#buttons) button.disabled = true;
    if (!this.#isBusy) this.#report("");
  }

  /** @param {Action} action */
  async #run(action) {
    if (!this.#selection || this.#isBusy) return;
    const { hub, filter: shown } = this.#selection;
    const filter = Object.fromEntries(Object.entries({ ...shown, stages: stagesOf(action, shown) }).filter(([, value]) => value !== undefined));
    const apply = await confirm(hub, filter, action);
    if (!apply) return;
    this.#setBusy(true);
    await this.#apply(hub, apply, action);
    this.#setBusy(false);
    this.#onchange();
  }

  /** @param {boolean} isBusy */
  #setBusy(isBusy) {
    this.#isBusy = isBusy;
    // Unlike `disabled`, this keeps the focus.
    for (const button of this.#buttons) button.ariaDisabled = String(isBusy);
  }

  /**
   * @param {Link} hub
   * @param {NonNullable<SelectCounts["confirm"]>} apply
   * @param {Action} action
   */
  async #apply(hub, apply, { done }) {
    let applied = 0;
    const progress = () => this.#report(`${done} ${plural(applied, "job")} so far…`);
    progress();
    try {
      const counts = await act(hub, ({ signal }) => apply({ signal, onprogress: (counts) => (({ applied } = counts), progress()) }));
      this.#report(`${done} ${plural(counts.applied, "job")}. ${describeRest(counts)}`.trim(), counts.denied > 0);
    } catch (error) {
      // The hub may have committed a step whose response was lost.
      this.#report(`Stopped after at least ${plural(applied, "job")}: ${messageOf(error)}.`, true);
    }
  }

  /** @param {string} text */
  #report(text, isError = false) {
    this.#outcome.textContent = text;
    this.#outcome.classList.toggle("error", isError);
  }
}

/**
 * @param {Action} action
 * @param {JobFilter} filter
 */
const stagesOf = (action, filter) => action.stages.filter((stage) => filter.stages?.includes(stage) ?? true);

/**
 * Shows the count of a dry run, and resolves with the function that changes those jobs if the user has confirmed the action.
 * @param {Link} hub
 * @param {JobFilter} filter
 * @param {Action} action
 */
async function confirm(hub, filter, { action, verb, effect }) {
  const title = h("h2", { id: "confirmation" }, "Counting jobs…");
  const note = h("p", { className: "problems" });
  const proceed = h("button", { type: "button", className: action === "retry" ? "primary" : "danger", disabled: true, onclick: () => dialog.close("confirmed") }, verb);
  const dialog = h("dialog", {}, title, describeFilter(filter), h("p", {}, effect), note,
    h("div", { className: "buttons" }, h("button", { type: "button", autofocus: true, onclick: () => dialog.close() }, "Cancel"), proceed));
  dialog.setAttribute("aria-labelledby", title.id);
  document.body.append(dialog);
  dialog.showModal();
  const closed = new AbortController();
  /** @type {SelectCounts["confirm"]} */
  let apply;
  const closing = new Promise((resolve) => (dialog.onclose = resolve));
  // A count is good only for the connection on which it was made.
  read(hub, async ({ signal }) => {
    const counts = await hub.select(filter, action, { dryRun: true, signal: AbortSignal.any([signal, closed.signal]) });
    const hasEffect = counts.applied > 0 || Boolean(counts.shared);
    apply = counts.confirm;
    title.textContent = hasEffect ? `${verb} ${plural(counts.applied, "job")}?` : `No job to ${action}`;
    note.textContent = apply ? describeRest(counts) : "This hub cannot restrict an action to the jobs that it has counted. Upgrade it, or use nacp-cli with --yes.";
    proceed.disabled = !hasEffect || !apply;
    await Promise.race([closing, new Promise((resolve) => (signal.onabort = resolve))]);
    signal.throwIfAborted();
  }).catch((error) => {
    title.textContent = "Cannot count the jobs";
    note.textContent = messageOf(error);
    proceed.disabled = true;
  });
  await closing;
  closed.abort();
  dialog.remove();
  return dialog.returnValue === "confirmed" ? apply : undefined;
}

/** @param {JobFilter} filter */
function describeFilter({ stages, name, batch, key }) {
  const rows = Object.entries({ Stage: stages?.join(", "), "Job name": name, Batch: batch, Key: key });
  return h("dl", {}, ...rows.flatMap(([label, value]) => [h("dt", {}, label), h("dd", { className: value ? "name" : "soft" }, value ?? "any")]));
}

/** @param {SelectCounts} counts */
function describeRest({ skipped, denied, shared = 0 }) {
  return [
    shared > 0 && `${number(shared)} shared: taken out of this batch, and kept for the others.`,
    skipped > shared && `${number(skipped - shared)} skipped: changed since the count, already aborted, about to succeed, or impossible to retry.`,
    denied > 0 && `${number(denied)} denied: this console lacks the permission.`,
  ].filter(Boolean).join(" ");
}
