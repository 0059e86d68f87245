// @ts-check
// Keeps what refers to a request from arriving before it (specification, section 9.6).
//
// A gateway can lose or delay a request and deliver what follows it. The app would then acknowledge a signal or a notice, and discard it.
// So a signal waits until its request has left the outbox. An abort or a notice is urgent: it is sent at once, and again at that point.
// For the same reason a resume waits for the pauses before it, and a pause for the resumes: the replay of a lost one would undo the later.
//
// NASDK does the same on a direct connection: it discards a signal that it reads together with its request, before the job has begun.

/**
 * A record of the outbox.
 * @typedef {object} Entry
 * @property {string} [id]
 * @property {string} [toggle] The kind of a pause or a resume.
 * @property {string} [steers] The id of the request that a signal is for.
 * @property {() => Uint8Array} [encodeCopy] Of an abort. The copy needs an id of its own, or the app would take the original for a duplicate.
 * @property {boolean} [isLast] Of an unregister.
 */

/**
 * What `Overtaking` needs of its outbox.
 * @typedef {object} Carrier
 * @property {(id: string) => boolean} has
 * @property {(signal: Entry) => void} passOver Takes a signal out of the backlog, but not out of the outbox.
 * @property {(bytes: Uint8Array) => void} write Sends a message outside the outbox, after all that has been transmitted.
 */

/** Lasts as long as one route. On the next route the outbox starts over. */
export class Overtaking {
  /** @type {Set<Entry>} The signals that wait, oldest first. */
  #signals = new Set();
  /** @type {Set<Entry>} The aborts among them. */
  #aborts = new Set();
  /** @type {Map<string, () => void>} The functions that repeat notices, by the id of the request. */
  #notices = new Map();
  /** @type {Map<string | undefined, string>} The kind of each pause or resume that was transmitted and is still in the outbox, by id. */
  #toggles = new Map();
  #outbox;

  /** @param {Carrier} outbox */
  constructor(outbox) {
    this.#outbox = outbox;
  }

  get waiting() {
    return this.#signals.size;
  }

  /**
   * Yields the records that may be transmitted, in order. The caller must transmit each one, or stop.
   * @param {Iterable<Entry>} backlog
   */
  *arrange(backlog) {
    for (const signal of this.#signals) {
      if (this.#isEarly(signal)) break;
      yield this.#note(signal);
    }
    for (const abort of this.#aborts) if (!this.#isEarly(abort)) yield abort;
    for (const record of backlog) {
      if (record.isLast) yield* this.#signals;
      if (this.#mustWait(record)) this.#defer(record);
      else yield this.#note(record);
    }
  }

  /** @param {Entry} record It was transmitted, or has left the outbox. */
  forget(record) {
    if (this.#signals.delete(record)) this.#aborts.delete(record);
  }

  /**
   * Notes that a notice names a request. If the notice can overtake it, the request's ACK calls `repeat`.
   * @param {string} id
   * @param {() => void} repeat
   */
  noteNotice(id, repeat) {
    if (this.#outbox.has(id)) this.#notices.set(id, repeat);
  }

  /**
   * @param {string} id A message that has left the outbox.
   * @param {string} [reason] Why it will never be acknowledged.
   */
  handleSettled(id, reason) {
    const repeat = this.#notices.get(id);
    this.#notices.delete(id);
    this.#toggles.delete(id);
    if (!reason) repeat?.();
  }

  /** @param {Entry} record */
  #note(record) {
    if (record.toggle) this.#toggles.set(record.id, record.toggle);
    return record;
  }

  /** @param {Entry} record */
  #isEarly({ steers, toggle }) {
    if (steers === undefined) return false;
    // All of them are of one kind.
    return this.#outbox.has(steers) || (toggle !== undefined && (this.#toggles.values().next().value ?? toggle) !== toggle);
  }

  /** @param {Entry} record */
  #mustWait(record) {
    const followsAnother = record.steers !== undefined && !record.encodeCopy && this.#signals.size > 0;
    return followsAnother || this.#isEarly(record);
  }

  /** @param {Entry} signal */
  #defer(signal) {
    this.#outbox.passOver(signal);
    this.#signals.add(signal);
    if (!signal.encodeCopy) return;
    this.#aborts.add(signal);
    this.#outbox.write(signal.encodeCopy());
  }
}
