// @ts-check
// Detects a dead connection by asking the peer at intervals, with at most one heartbeat awaited at a time.

import { Deadline } from "../base/timer.js";

/** Milliseconds until an overdue heartbeat is looked at again, while a transfer or a queue may be holding its response up. */
const RECHECK_AFTER = 1000;

/** @typedef {{ id: string, sentAt: number, answered: Promise<boolean>, answer: (isAlive: boolean) => void }} Beat */

/**
 * What `Heartbeat` reports to its link.
 * @typedef {object} Events
 * @property {() => void} onbeat A regular heartbeat has been sent.
 * @property {(roundTrip: number) => void} onanswer
 * @property {(reason: string) => void} ondead
 */

export class Heartbeat {
  /** @type {Beat | undefined} */
  #unanswered;
  /** @type {Deadline | undefined} */
  #timer;
  #napp;
  #sender;
  #events;

  /**
   * @param {{ app: string, options: { heartbeatInterval: number } }} napp
   * @param {import("./sender.js").Sender} sender
   * @param {Events} events
   */
  constructor(napp, sender, events) {
    this.#napp = napp;
    this.#sender = sender;
    this.#events = events;
  }

  /** @returns {[type: string, meta: object, payload: object]} */
  get request() {
    return ["request", { kind: "ability", target: "NApp.heartbeat" }, { from: this.#napp.app }];
  }

  get isUnanswered() {
    return this.#unanswered !== undefined;
  }

  /** @param {number} phase The fraction of the interval that passes before the first heartbeat. */
  start(phase) {
    this.#schedule(this.#napp.options.heartbeatInterval * phase);
  }

  stop() {
    this.#timer?.cancel();
    this.#unanswered?.answer(false);
    this.#unanswered = undefined;
  }

  /** Sends a heartbeat now, and restarts the interval. */
  send() {
    this.#schedule(this.#napp.options.heartbeatInterval);
    const sentAt = performance.now();
    /** @type {Beat["answer"]} */
    let answer = () => {};
    /** @type {Beat["answered"]} */
    const answered = new Promise((resolve) => (answer = resolve));
    const id = this.#sender.control(...this.request);
    this.#sender.outbox.expectAck(id);
    return (this.#unanswered = { id, sentAt, answered, answer });
  }

  /**
   * Resolves with whether the connection answers in time. One that does not is reported as dead.
   * @param {number} limit In milliseconds.
   * @param {{ isExcusable?: boolean }} [options] Whether messages that arrive after the heartbeat was sent defer the limit.
   */
  async isAlive(limit, { isExcusable = false } = {}) {
    const { channel, outbox } = this.#sender;
    const { sentAt, answered, answer } = this.#unanswered ?? this.send();
    const expire = () => {
      const left = isExcusable ? outbox.excuseLeft(sentAt) : 0;
      if (left > 0) deadline = new Deadline(expire, left);
      else answer(false);
    };
    let deadline = new Deadline(expire, limit);
    const isAlive = await answered;
    deadline.cancel();
    if (isAlive) return true;
    if (this.#sender.channel === channel) this.#events.ondead("takeover");
    return false;
  }

  /**
   * Returns whether a response answers the heartbeat.
   * @param {string} parentId
   */
  takeResponse(parentId) {
    const beat = this.#unanswered;
    if (!beat || beat.id !== parentId) return false;
    this.#events.onanswer(performance.now() - beat.sentAt);
    beat.answer(true);
    this.#unanswered = undefined;
    this.#sender.outbox.take(parentId);
    return true;
  }

  /** @param {number} delay */
  #schedule(delay) {
    this.#timer?.cancel();
    this.#timer = new Deadline(() => this.#beat(), delay);
  }

  /** The peer must have answered the last heartbeat when the next one is due, unless a transfer or a queue holds the answer up. */
  #beat() {
    const beat = this.#unanswered;
    if (beat && this.#sender.outbox.isDelayed(beat.sentAt, beat.sentAt + this.#napp.options.heartbeatInterval)) return this.#schedule(RECHECK_AFTER);
    if (beat) return this.#events.ondead("heartbeat-timeout");
    this.send();
    this.#events.onbeat();
  }
}
