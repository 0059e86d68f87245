// @ts-check
// One job in the list. A row is updated in place, so that its buttons keep the focus.

import { RowActions } from "./actions.mjs";
import { h, setText } from "./dom.mjs";
import { hrefOf } from "./filter.mjs";
import { age, date, messageOf, number, stripEscapes } from "./format.mjs";
import { JobValues } from "./job-values.mjs";
import { print } from "./json.mjs";
import { Progress } from "./progress.mjs";
import { read } from "./requests.mjs";

/** @typedef {import("./job-source.mjs").Job} Job */
/** @import { Options } from "./requests.mjs" */

/** Milliseconds in which an abort must be confirmed. */
const CONFIRM_WITHIN = 3000;
const MAX_LOG_LENGTH = 256 << 10;
const WAIT_REASONS = new Map([
  ["delay", "waits for its delay to end"],
  ["dependency", "waits for a batch"],
  ["previous-attempt", "waits for its previous attempt to stop"],
  ["paused-queue", "its queue is paused"],
  ["no-worker", "no worker is available"],
  ["limit", "waits at a concurrency limit"],
  ["rate", "waits at a rate limit"],
  ["busy-workers", "all workers are busy"],
  ["unreachable-worker", "its worker is unreachable"],
]);

export class JobRow {
  #state = h("span");
  #reason = h("span", { className: "reason small" });
  #summary = h("span");
  #eta = h("span", { className: "eta" });
  #options = h("div", { className: "tags" });
  /** What `#options` shows, whose links must stay attached while that is unchanged. */
  #shownOptions = "";
  #values = new JobValues();
  #bar = h("progress", { max: 1 });
  #update = h("code", { className: "soft" });
  #failure = h("div", { className: "error" });
  #attempts = h("pre", { ariaLabel: "Attempts" });
  #log = h("pre", { className: "log", role: "log", tabIndex: 0 });
  /** The unfinished line at the end of the log. */
  #redrawn = document.createTextNode("");
  #details = h("details", { ontoggle: () => this.#followLog() }, h("summary", {}, "Attempts and log"), this.#attempts, this.#log);
  /** One button for both directions, so that it keeps the focus. */
  #pause = this.#button("Pause", () => this.#control(this.#pause, this.#job.stage === "paused" ? "resume" : "pause"));
  #abort = this.#button("Abort", () => this.#confirmAbort());
  /** @type {ReturnType<typeof setTimeout> | undefined} Set while an abort waits for its confirmation. */
  #confirmation;
  #retry = this.#button("Retry", () => this.#run(this.#retry, (job, options) => job.link.retry(job, options)));
  #prioritize = this.#button("Priority", () => this.#editPriority(Boolean(this.#priorityForm.hidden)));
  #setPriority = h("button", { className: "action" }, "Set");
  #priority = h("input", { type: "number", required: true, min: -(2 ** 31), max: 2 ** 31 - 1 });
  #priorityForm = h("form", { className: "priority", hidden: true, onsubmit: (/** @type {Event} */ event) => this.#savePriority(event) },
    h("label", {}, "New priority ", this.#priority), this.#setPriority, h("span", { className: "soft" }, "Higher starts first."));
  #progress = new Progress();
  #logOffset = 0;
  /** The start of an escape sequence at the end of the log. */
  #logRest = "";
  #isReadingLog = false;
  #job;
  #actions;

  /**
   * @param {Job} job
   * @param {() => Promise<void>} onchange Called after the user has acted on the job.
   */
  constructor(job, onchange) {
    this.#job = job;
    this.#actions = new RowActions(onchange);
    this.#bar.ariaLabel = `progress of ${job.name}`;
    this.element = h("li", { tabIndex: -1 },
      h("div", { className: "head" },
        h("span", { className: "name" }, job.name), h("span", { className: "key" }, job.key ?? ""), this.#state, this.#reason,
        h("span", { className: "buttons" }, this.#prioritize, this.#pause, this.#abort, this.#retry)),
      h("div", { className: "soft" }, this.#summary, this.#eta),
      this.#options, this.#priorityForm, this.#bar, this.#update, this.#failure, this.#actions.alert,
      h("div", { className: "more" }, this.#values.element, this.#details));
  }

  get job() {
    return this.#job;
  }

  /** Whether the user has opened the row, reached it by keyboard, or points at its buttons. */
  get isInUse() {
    const selector = ":focus-visible, :has(:focus-visible, [open], .priority:not([hidden]), .buttons:hover)";
    return this.#confirmation !== undefined || this.element.matches(selector);
  }

  /**
   * @param {Job} job
   * @param {string} [app] The app that the list is filtered by.
   */
  show(job, app) {
    const { stage, attempts, waitReason = "" } = (this.#job = job);
    const canRetry = stage === "failed" || stage === "aborted";
    const isFinished = canRetry || stage === "succeeded";
    const { fraction, eta } = this.#progress.observe(job.progress, stage === "running" && !waitReason, performance.now());
    this.#showState(stage, job.quarantined ? "quarantined" : stage, WAIT_REASONS.get(waitReason) ?? waitReason, eta);
    setText(this.#summary, summarize(job));
    setText(this.#update, job.progress === undefined || isFinished ? "" : print(job.progress));
    setText(this.#failure, stripEscapes(job.quarantined ?? job.error ?? "").text);
    setText(this.#attempts, stripEscapes(attempts.map(describeAttempt).join("\n")).text);
    this.#bar.hidden = fraction === undefined || isFinished;
    this.#bar.value = fraction ?? 0;
    setText(this.#pause, stage === "paused" ? "Resume" : "Pause");
    this.#setHidden(this.#pause, isFinished);
    this.#setHidden(this.#abort, isFinished);
    this.#setHidden(this.#retry, !canRetry);
    this.#setHidden(this.#prioritize, !job.hasHistory || isFinished || stage === "running");
    if (this.#prioritize.hidden) this.#editPriority(false);
    this.#details.hidden = attempts.length === 0;
    this.#showOptions(job, app);
    this.#values.show(job);
    this.#followLog();
  }

  /** Shows that the job has ended at a worker or has been deleted, or that its app cannot be read. */
  showUnlisted() {
    this.#showState("unlisted", "no longer listed", "");
    for (const element of [this.#pause, this.#abort, this.#retry, this.#prioritize, this.#bar]) this.#setHidden(element, true);
    this.#editPriority(false);
  }

  /**
   * @param {string} state
   * @param {string} label
   * @param {string} reason
   * @param {number} [eta]
   */
  #showState(state, label, reason, eta) {
    this.#state.dataset.state = state;
    setText(this.#state, label);
    setText(this.#reason, reason);
    this.#reason.hidden = !reason;
    setText(this.#eta, eta ? ` · ETA ${age(eta)}` : "");
    this.#actions.observe(`${state} ${this.#job.finishedAt}`);
  }

  /**
   * The row takes the focus of an element that is hidden. Another button would get a key that was not meant for it.
   * @param {HTMLElement} element
   * @param {boolean} isHidden
   */
  #setHidden(element, isHidden) {
    if (isHidden && element.contains(document.activeElement)) this.element.focus({ preventScroll: true });
    element.hidden = isHidden;
  }

  /**
   * @param {Job} job
   * @param {string} [app]
   */
  #showOptions({ priority, startAt, concurrencyKey, batches = [], after }, app) {
    const labels = [priority && `priority ${priority}`, startAt && `start ${date(startAt)}`, concurrencyKey && `concurrency key ${concurrencyKey}`];
    const shown = print([labels, batches, after, app]);
    if (shown === this.#shownOptions) return;
    this.#shownOptions = shown;
    this.#options.replaceChildren(
      ...batches.map((batch) => h("a", { href: hrefOf({ app, batch }) }, `batch ${batch}`)),
      ...(after ? [h("a", { href: hrefOf({ app, batch: after }) }, `after batch ${after}`)] : []),
      ...labels.flatMap((label) => (label ? [h("span", {}, label)] : [])));
  }

  /** @param {boolean} isOpen */
  #editPriority(isOpen) {
    this.#setHidden(this.#priorityForm, !isOpen);
    this.#prioritize.ariaExpanded = String(isOpen);
    if (!isOpen) return;
    this.#priority.value = String(this.#job.priority ?? 0);
    this.#priority.focus();
    this.#priority.select();
  }

  /** @param {Event} event */
  async #savePriority(event) {
    event.preventDefault();
    if (await this.#run(this.#setPriority, (job, options) => prioritize(job, this.#priority.valueAsNumber, options))) this.#editPriority(false);
  }

  async #followLog() {
    if (!this.#details.open || this.#isReadingLog) return;
    this.#isReadingLog = true;
    const [log, job] = [this.#log, this.#job];
    try {
      const { text, start, end, redrawn } = await read(job.link, (options) => job.link.log(job, { ...options, offset: this.#logOffset }));
      const isAtEnd = log.scrollTop + log.clientHeight >= log.scrollHeight - 1;
      this.#redrawn.remove();
      if (start > this.#logOffset) log.append(`[${number(start - this.#logOffset)} bytes were dropped]\n`);
      const plain = stripEscapes((start > this.#logOffset ? "" : this.#logRest) + text);
      this.#logRest = plain.rest;
      if (plain.text) log.append(plain.text);
      while ((log.textContent ?? "").length > MAX_LOG_LENGTH) log.firstChild?.remove();
      this.#redrawn.data = stripEscapes(plain.rest + (redrawn ?? "")).text;
      log.append(this.#redrawn);
      if (isAtEnd) log.scrollTop = log.scrollHeight;
      this.#logOffset = end;
      log.dataset.note = end === 0 && !redrawn ? "The log is empty." : "";
    } catch (error) {
      log.dataset.note = `Cannot read the log: ${messageOf(error)}.`;
    }
    this.#isReadingLog = false;
  }

  /**
   * @param {string} label
   * @param {() => void} onclick
   * @returns {HTMLButtonElement}
   */
  #button(label, onclick) {
    return h("button", { type: "button", className: "action", onclick }, label);
  }

  /** The first click asks, and the second aborts. */
  #confirmAbort() {
    const isConfirmed = this.#confirmation !== undefined;
    this.#askToAbort(!isConfirmed);
    if (isConfirmed) this.#control(this.#abort, "abort");
  }

  /** @param {boolean} isAsking */
  #askToAbort(isAsking) {
    clearTimeout(this.#confirmation);
    this.#confirmation = isAsking ? setTimeout(() => this.#askToAbort(false), CONFIRM_WITHIN) : undefined;
    setText(this.#abort, isAsking ? "Confirm abort" : "Abort");
  }

  /**
   * @param {HTMLButtonElement} button
   * @param {"pause" | "resume" | "abort"} action
   */
  #control(button, action) {
    this.#run(button, (job, options) => control(job, action, options));
  }

  /**
   * @param {HTMLButtonElement} button
   * @param {(job: Job, options: Options) => Promise<unknown>} send
   */
  #run(button, send) {
    return this.#actions.run(button, this.#job.link, (options) => send(this.#job, options));
  }
}

/**
 * Rejects if the job ended before the signal could take effect.
 * @param {Job} job
 * @param {"pause" | "resume" | "abort"} action
 * @param {Options} options
 */
async function control(job, action, options) {
  const stage = await job.link.controlJob(job, action, options);
  if (stage === undefined || (stage === "aborted" && action === "abort")) return;
  throw new Error(`Too late to ${action} the job: it has ${stage === "aborted" ? "been aborted" : stage}.`);
}

/**
 * @param {Job} job
 * @param {number} priority
 * @param {Options} options
 */
async function prioritize({ link, id, name }, priority, options) {
  const { applied, denied } = await link.select({ id, name }, "prioritize", { ...options, priority });
  if (applied > 0) return;
  throw new Error(denied > 0 ? "This console is not permitted to change the job's priority." : "Too late to change the priority: the job is no longer queued.");
}

/** @param {Job} job */
function summarize({ link, hasHistory, from, user, stage, place, submittedAt, finishedAt, retryAt, abortedBy, retriedBy, attempts }) {
  const now = Date.now();
  const latest = attempts.at(-1);
  return [
    place && `position ${number(place)}`,
    latest && `attempt ${latest.number} on ${latest.worker}`,
    link.via && !hasHistory && `on ${link.app}`,
    from && `from ${user ?? from}`,
    retriedBy && `retried by ${retriedBy}`,
    // A record keeps this through a retry.
    stage === "aborted" && abortedBy && `aborted by ${abortedBy}`,
    finishedAt ? `finished ${age(now - finishedAt)} ago` : submittedAt && `submitted ${age(now - submittedAt)} ago`,
    retryAt && `${latest ? "retry" : "starts"} in ${age(retryAt - now)}`,
  ].filter(Boolean).join(" · ");
}

/** @param {Job["attempts"][number]} attempt */
function describeAttempt({ number, worker, startedAt, endedAt, end, error }) {
  const outcome = end ? `${end.replace("-", " ")} after ${age((endedAt ?? startedAt) - startedAt)}` : "in progress";
  return `${number}. ${worker}: ${outcome}${error ? ` (${error})` : ""}`;
}
