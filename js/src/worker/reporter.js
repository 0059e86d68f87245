// @ts-check
// Sends the checkpoints and the log of one attempt to its hub (specification, section 16.3).

import { wellFormed } from "../wire/cbor.js";
import { MAY_COME_BACK } from "../jobs/signals.js";
import { Sleeper } from "../base/timer.js";

/** Milliseconds before a report is repeated, and between reports that carry only log text. */
const INTERVAL = 200;
const MAX_LOG_BYTES = 64 << 10;
/** A hub keeps a draft only in memory, and each draft repeats the last one's text. So text is committed at this size or age. */
const [MAX_DRAFT_BYTES, MAX_DRAFT_AGE] = [8 << 10, 5000];

/** @typedef {{ value: unknown, committed: Promise<void>, settle: (error?: unknown) => void }} Checkpoint */

export class Reporter {
  #sequence = 0;
  /** The text that is not in a numbered report yet. */
  #log = "";
  /** Bytes that were dropped from its front. */
  #skipped = 0;
  /** Whether the hub shows that text as a draft. */
  #isDrafted = false;
  #mustCommit = false;
  /** @type {Checkpoint | undefined} The newest unsent checkpoint. It replaces older ones. */
  #next;
  /** @type {Checkpoint | undefined} */
  #inFlight;
  /** @type {Promise<void> | undefined} */
  #sending;
  /** @type {ReturnType<typeof setTimeout> | undefined} Delays log text. */
  #timer;
  /** @type {ReturnType<typeof setTimeout> | undefined} Commits log text. */
  #ageTimer;
  #sleeper = new Sleeper();
  /** @type {Error | undefined} */
  #closedBy;
  #send;

  /** @param {(header: object, checkpoint: unknown[]) => Promise<unknown>} send Makes one `NApp.report` call. */
  constructor(send) {
    this.#send = send;
  }

  /**
   * Resolves when the hub has committed this checkpoint or a later one.
   * @param {unknown} value
   */
  checkpoint(value) {
    if (this.#closedBy) return Promise.reject(this.#closedBy);
    const checkpoint = (this.#next ??= pendingCheckpoint());
    checkpoint.value = value;
    this.flush();
    return checkpoint.committed;
  }

  /** @param {string} text */
  log(text) {
    if (this.#closedBy || text === "") return;
    this.#log += text;
    this.#isDrafted = false;
    // Trimming at twice the limit keeps appending amortised constant.
    if (this.#log.length > 2 * MAX_LOG_BYTES) this.#trim();
    this.#timer ??= setTimeout(() => this.#wake(), INTERVAL);
    this.#ageTimer ??= setTimeout(() => this.flush(), MAX_DRAFT_AGE);
  }

  /** Resolves when everything so far is in numbered reports that have been answered. Never rejects. */
  flush() {
    this.#mustCommit = this.#log !== "";
    return this.#wake();
  }

  #wake() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#isDue) this.#sending ??= this.#sendAll();
    return this.#sending;
  }

  /**
   * Stops reporting, and rejects current and future checkpoints.
   * @param {Error} error
   */
  close(error) {
    this.#closedBy ??= error;
    this.#sleeper.close();
    clearTimeout(this.#timer);
    clearTimeout(this.#ageTimer);
    for (const checkpoint of [this.#inFlight, this.#next]) checkpoint?.settle(error);
  }

  get #isDue() {
    const hasNewText = this.#log !== "" && !this.#isDrafted && this.#timer === undefined;
    return !this.#closedBy && (this.#next !== undefined || this.#mustCommit || hasNewText);
  }

  async #sendAll() {
    while (this.#isDue) {
      const isShort = this.#trim() <= MAX_DRAFT_BYTES && this.#skipped === 0;
      if (isShort && !this.#next && !this.#mustCommit) await this.#sendDraft();
      else await this.#sendNumbered();
    }
    this.#sending = this.#inFlight = undefined;
  }

  /** A draft is not repeated. If it fails, its text follows in a numbered report. */
  async #sendDraft() {
    this.#isDrafted = true;
    const error = await this.#sendOnce({ sequence: this.#sequence, draft: wellFormed(this.#log) }, []);
    if (error) this.#mustCommit = true;
  }

  async #sendNumbered() {
    const header = { sequence: ++this.#sequence, log: wellFormed(this.#log) || undefined, skipped: this.#skipped || undefined };
    const checkpoint = (this.#inFlight = this.#next);
    clearTimeout(this.#ageTimer);
    [this.#next, this.#log, this.#skipped, this.#mustCommit, this.#ageTimer] = [undefined, "", 0, false, undefined];
    const error = await this.#deliver(header, checkpoint ? [checkpoint.value] : []);
    // The text must not be lost with a refused checkpoint. The hub may have stored it, so the sequence number stays.
    if (error && checkpoint && header.log) await this.#deliver(header, []);
    checkpoint?.settle(error);
  }

  /**
   * Repeats a report until the hub responds. Resolves with the error if it is refused.
   * @param {object} header
   * @param {unknown[]} checkpoint
   */
  async #deliver(header, checkpoint) {
    while (!this.#closedBy) {
      const error = await this.#sendOnce(header, checkpoint);
      if (!MAY_COME_BACK.has(error?.reason) && error?.payload?.isUnavailable !== true) return error;
      await this.#sleeper.sleep(INTERVAL);
    }
    return this.#closedBy;
  }

  /**
   * Resolves with the error, if any.
   * @param {object} header
   * @param {unknown[]} checkpoint
   */
  #sendOnce(header, checkpoint) {
    return this.#send(header, checkpoint).then(() => undefined, (error) => error);
  }

  /** Drops the text beyond the limit, and returns how many bytes remain. */
  #trim() {
    const bytes = new TextEncoder().encode(this.#log);
    let start = bytes.length - MAX_LOG_BYTES;
    if (start <= 0) return bytes.length;
    // Skips UTF-8 continuation bytes.
    while ((bytes[start] & 0xc0) === 0x80) start += 1;
    this.#skipped += start;
    this.#log = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes.subarray(start));
    return bytes.length - start;
  }
}

/** @returns {Checkpoint} */
function pendingCheckpoint() {
  /** @type {Checkpoint["settle"]} */
  let settle = () => {};
  /** @type {Promise<void>} */
  const committed = new Promise((resolve, reject) => (settle = (error) => (error ? reject(error) : resolve())));
  return { value: undefined, committed, settle };
}
