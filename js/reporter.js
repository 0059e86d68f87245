// @ts-check
// Sends the checkpoints and the log of one attempt to its hub (specification, section 16.3).

import { MAY_COME_BACK } from "./signals.js";

/** Milliseconds before a report is repeated, and between reports that carry only log text. */
const INTERVAL = 200;
const MAX_LOG_BYTES = 64 << 10;

/** @typedef {{ value: unknown, committed: Promise<void>, settle: (error?: unknown) => void }} Checkpoint */

export class Reporter {
  #sequence = 0;
  #log = "";
  /** Bytes that were dropped from the front of the unsent log. */
  #skipped = 0;
  /** @type {Checkpoint | undefined} The newest unsent checkpoint. It replaces older ones. */
  #next;
  /** @type {Checkpoint | undefined} */
  #inFlight;
  /** @type {Promise<void> | undefined} */
  #sending;
  /** @type {ReturnType<typeof setTimeout> | undefined} Delays log text. */
  #timer;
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
    if (this.#closedBy) return;
    this.#log += text;
    // Trimming at twice the limit keeps appending amortised constant.
    if (this.#log.length > 2 * MAX_LOG_BYTES) this.#trim();
    this.#timer ??= setTimeout(() => this.flush(), INTERVAL);
  }

  /** Resolves when everything so far has been answered. Never rejects. */
  flush() {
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
    clearTimeout(this.#timer);
    for (const checkpoint of [this.#inFlight, this.#next]) checkpoint?.settle(error);
  }

  get #isDue() {
    return !this.#closedBy && (this.#next !== undefined || (this.#log !== "" && this.#timer === undefined));
  }

  async #sendAll() {
    while (this.#isDue) {
      this.#trim();
      const header = { sequence: ++this.#sequence, log: this.#log || undefined, skipped: this.#skipped || undefined };
      const checkpoint = (this.#inFlight = this.#next);
      [this.#next, this.#log, this.#skipped] = [undefined, "", 0];
      const error = await this.#deliver(header, checkpoint ? [checkpoint.value] : []);
      // The text must not be lost with a refused checkpoint.
      if (error && checkpoint && header.log) await this.#deliver({ ...header, sequence: ++this.#sequence }, []);
      checkpoint?.settle(error);
    }
    this.#sending = this.#inFlight = undefined;
  }

  /**
   * Repeats a report until the hub responds. Resolves with the error if it is refused.
   * @param {object} header
   * @param {unknown[]} checkpoint
   */
  async #deliver(header, checkpoint) {
    while (!this.#closedBy) {
      const error = await this.#send(header, checkpoint).then(() => undefined, (error) => error);
      if (!MAY_COME_BACK.has(error?.reason) && error?.payload?.isUnavailable !== true) return error;
      await new Promise((resolve) => setTimeout(resolve, INTERVAL));
    }
    return this.#closedBy;
  }

  #trim() {
    const bytes = new TextEncoder().encode(this.#log);
    let start = bytes.length - MAX_LOG_BYTES;
    if (start <= 0) return;
    // Skips UTF-8 continuation bytes.
    while ((bytes[start] & 0xc0) === 0x80) start += 1;
    this.#skipped += start;
    this.#log = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes.subarray(start));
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
