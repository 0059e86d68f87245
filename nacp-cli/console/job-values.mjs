// @ts-check
// The argument and the result of a hub's job. They can be large, so they are fetched only while they are open.

import { h } from "./dom.mjs";
import { messageOf, number } from "./format.mjs";
import { print } from "./json.mjs";
import { read } from "./requests.mjs";

/** @import { JobResult } from "../../js/nacp.js" */
/** @import { Job } from "./job-source.mjs" */
/** @import { Options } from "./requests.mjs" */

const MAX_LENGTH = 10_000;
const READ_TIMEOUT = 30_000;

export class JobValues {
  #content = h("div", { className: "values" });
  element = h("details", { ontoggle: () => this.#toggled() }, h("summary", {}, "Argument and result"), this.#content);
  /** @type {Job | undefined} */
  #job;
  /** @type {string | undefined} Identifies the outcome that was last requested. */
  #version;

  /** @param {Job} job */
  show(job) {
    this.#job = job;
    this.element.hidden = !job.hasHistory;
    this.#load();
  }

  #toggled() {
    if (this.element.open) return this.#load();
    this.#version = undefined;
    this.#content.replaceChildren();
  }

  async #load() {
    const job = this.#job;
    const version = String(job?.finishedAt);
    if (!job || !this.element.open || version === this.#version) return;
    this.#version = version;
    if (!this.#content.firstChild) this.#content.append(note("Loading…"));
    const children = await read(job.link, (options) => describe(job, options), READ_TIMEOUT)
      .catch((error) => [note(`Cannot read the job: ${messageOf(error)}. Reopen this to try again.`)]);
    if (version === this.#version) this.#content.replaceChildren(...children);
  }
}

/**
 * @param {Job} job
 * @param {Options} options
 */
async function describe({ link, id, name }, options) {
  const results = link.results({ id, name }, options);
  for await (const job of results) return [describeArgument(job), describeOutcome(job)];
  return [note(results.denied > 0 ? "This console is not permitted to read the job's argument or result." : "The hub no longer has this job.")];
}

/** @param {JobResult} job */
function describeArgument(job) {
  if ("argument" in job) return figure("Argument", job.argument);
  const mayBeDeleted = job.record.stage === "succeeded" && !job.record.batches?.length;
  return note(mayBeDeleted
    ? "The hub has not kept the argument, or withholds it from this console. A success deletes an argument above 1 KiB, unless the job is in a batch."
    : "The hub withholds the argument from this console, or has lost it. Only the job's caller and apps that may control it can read it.");
}

/** @param {JobResult} job */
function describeOutcome(job) {
  if (job.error) return figure("Error", job.error.payload ?? job.error.message);
  if ("result" in job) return figure("Result", job.result);
  return note(job.record.finishedAt ? "The hub has not kept the result." : "There is no result yet.");
}

/**
 * @param {string} label
 * @param {unknown} value
 */
function figure(label, value) {
  const text = print(value, 2, MAX_LENGTH + 1);
  return h("figure", { ariaLabel: label },
    h("figcaption", {}, label),
    h("pre", { tabIndex: 0 }, text.slice(0, MAX_LENGTH)),
    text.length > MAX_LENGTH && note(`Cut off after ${number(MAX_LENGTH)} characters. nacp-cli results prints all of it.`));
}

/** @param {string} text */
const note = (text) => h("p", { className: "soft" }, text);
