// @ts-check
// The messages of this app that await a response from one peer.

import { ABANDON, Notices, onAbort } from "../jobs/abandon.js";
import { isUnavailable, noteEarlierAttempt, responseError } from "../base/error.js";
import { Deadline, backgroundTimer } from "../base/timer.js";

/** @typedef {import("../jobs/job.js").Job} Job */
/** @typedef {{ parentId: string, isOk: boolean, whyNotOk?: string, seq: number | undefined, isJoined: boolean | undefined }} ResponseMeta */
/** @typedef {{ id: string, meta: ResponseMeta, payload: any }} Answer `id` is that of the call. */

/**
 * Called before a request that provably never started is rejected. Returns `false` if it will not be sent again.
 * @typedef {(wasQueued: boolean) => boolean | void} GiveBack
 */

/**
 * @typedef {object} Call
 * @property {string} type
 * @property {number} size The bytes of its message.
 * @property {Job} [job]
 * @property {string} [target] The ability or job that the application has named.
 * @property {number} [login]
 * @property {boolean} isAtMostOnce Whether it must not reach another session once it has been transmitted.
 * @property {boolean} isAcked
 * @property {boolean} [wasSent] Set when it leaves the outbox.
 * @property {boolean} [isReplayed] Whether an earlier instance of the peer may have started it.
 * @property {(answer: Answer) => void} resolve
 * @property {(error: unknown) => void} reject
 * @property {(reason: string, isUnstarted?: boolean) => void} lose Ends a call that nobody will answer.
 * @property {GiveBack} [giveBack] Removed once it is replayed.
 * @property {boolean} [isGivenBack]
 * @property {Deadline} [timer]
 * @property {() => void} [unwatch] Stops watching the caller's signal.
 * @property {string} [drains] The job whose parts it consumes after its handle was detached.
 */

/**
 * @typedef {object} CallOptions
 * @property {unknown} payload
 * @property {number} [timeout] In milliseconds.
 * @property {Job} [job]
 * @property {(id: string) => void} [sent] Called before the message goes out.
 * @property {AbortSignal} [signal] Drops the call.
 * @property {GiveBack} [giveBack]
 * @property {boolean} [isAtMostOnce]
 * @property {boolean} [isCapped] Whether it counts against `foreignWindow`.
 * @property {boolean} [needsNative] Whether it must not reach a foreign app.
 * @property {number} [login] Absent for a message that belongs to the session, and to no user.
 */

/** The reasons for which a message ends because there is no link. */
export const UNLINKED = new Set(["no-route", "peer-gone"]);

/** Milliseconds in which a request counts as delivered at once, unless the round trip is long. */
const PROMPT = 100;

export class Calls {
  /** @type {Map<string, Call>} */
  #byId = new Map();
  /** @type {Set<string | undefined>} The `drains` of those calls. */
  #drained = new Set();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #probeTimer;
  /** @type {(() => void) | undefined} Called whenever a call has ended. */
  onended;
  #notices;
  #link;
  #sender;

  /**
   * @param {import("../delivery/sender.js").LinkState & { probe(): void, checkLogin(login: number, meta: object): string | undefined }} link
   * @param {import("../delivery/sender.js").Sender} sender
   */
  constructor(link, sender) {
    this.#link = link;
    this.#sender = sender;
    this.#notices = new Notices({
      encode: (ids) => sender.encode("request", { kind: "ability", target: ABANDON }, ids),
      send: (notice, settle) => sender.send(notice, { settle }),
      remove: (id) => sender.outbox.take(id),
      charge: (bytes) => link.account.set("notices", bytes),
    });
  }

  /** Whether no message awaits a response. */
  get isIdle() {
    return this.#byId.size === 0 && this.#notices.isIdle;
  }

  /** @param {string} id */
  has(id) {
    return this.#byId.has(id);
  }

  /** @param {string} id */
  jobOf(id) {
    return this.#byId.get(id)?.job;
  }

  /**
   * Returns whether the message of an open call may have reached the peer.
   * @param {string} id
   */
  wasSent(id) {
    const call = this.#byId.get(id);
    return call !== undefined && (call.isAcked || call.wasSent || this.#sender.outbox.wasSent(id));
  }

  /**
   * Returns whether `no-route` completes a call: it is an unregister, or the app has received it and is responding itself.
   * @param {string} id
   * @param {boolean} isFromGateway
   */
  acceptsNoRoute(id, isFromGateway) {
    const call = this.#byId.get(id);
    return call !== undefined && ((call.isAcked && !isFromGateway) || call.type === "unregister");
  }

  /**
   * Sends a message, and resolves with its response.
   * @param {string} type
   * @param {{ key?: string, target?: string, [field: string]: unknown }} meta
   * @param {CallOptions} options
   * @returns {Promise<Answer>}
   */
  start(type, meta, { payload, timeout, job, sent, signal, giveBack, login, isAtMostOnce = false, isCapped, needsNative }) {
    return new Promise((resolve, reject) => {
      const message = this.#sender.encode(type, meta, payload);
      const { id } = message;
      const size = message.bytes.length;
      const call = this.#add(id, { type, size, job, target: job?.name ?? meta.target, resolve, reject, giveBack, login, isAtMostOnce });
      if (signal) call.unwatch = onAbort(signal, () => this.drop(id, signal.reason));
      job?.requested(id);
      if (job) this.scheduleProbe(job.probeInterval);
      sent?.(id);
      const promptUntil = timeout === undefined ? Infinity : performance.now() + this.#link.patience(PROMPT);
      /** @type {number | undefined} */
      let ackedAt;
      if (timeout !== undefined) {
        call.timer = new Deadline(() => {
          const error = this.#link.errorOf("timeout", { mayHaveRun: this.wasSent(id) });
          // The peer counts the limit from the arrival, so it could still start a request that was delayed.
          const isDelayed = type === "request" && !meta.key && (ackedAt ?? performance.now()) > promptUntil;
          if (job?.timedOut() || isDelayed) return this.drop(id, error);
          this.#sender.outbox.giveUp(id);
          call.reject(error);
        }, timeout);
      }
      /** @type {import("../delivery/sender.js").Settle} */
      const settle = (reason, sentTo) => {
        call.isAcked = !reason;
        if (timeout !== undefined) ackedAt = performance.now();
        call.wasSent = sentTo !== undefined;
        if (sentTo && !call.isGivenBack) job?.transmitted(id, sentTo);
        if (reason) call.lose(reason, !sentTo && UNLINKED.has(reason));
        else if (!meta.key) job?.stands(/** @type {any} */ ({}));
      };
      const refusal = login === undefined ? undefined : this.#link.checkLogin(login, meta);
      if (refusal) settle(refusal);
      else this.#sender.send(message, { settle, isLast: type === "unregister", isCapped, needsNative });
    });
  }

  /**
   * Stops waiting for a call. The peer is told only if it may have the request.
   * @param {string} id
   * @param {unknown} error
   */
  drop(id, error) {
    // A subscribe is undone by its unsubscribe.
    const needsNotice = this.wasSent(id) && this.#byId.get(id)?.type === "request";
    this.withdraw(id, error);
    if (!needsNotice || !this.#link.isNative) return;
    this.#sender.outbox.noteNotice(id, () => this.#notices.add(id));
    this.#notices.add(id);
  }

  /**
   * Like `drop`, without a notice. The request is not transmitted again.
   * @param {string} id
   * @param {unknown} error
   */
  withdraw(id, error) {
    const call = this.#byId.get(id);
    if (!call) return;
    call.reject(error);
    this.#sender.outbox.giveUp(id);
  }

  /**
   * Lets the first detached call for a keyed job stay, because the job would stall if nobody consumed its parts. Returns whether it may.
   * @param {string} id
   * @param {string} name
   * @param {string} key
   */
  retain(id, name, key) {
    const [call, job] = [this.#byId.get(id), JSON.stringify([name, key])];
    if (call && !this.#drained.has(job)) this.#drained.add((call.drains = job));
    return !call || call.drains === job;
  }

  /**
   * @param {ResponseMeta} meta
   * @param {unknown} payload
   */
  handleResponse(meta, payload) {
    const call = this.#byId.get(meta.parentId);
    if (!call) return this.#notices.answered(meta.parentId);
    this.#sender.outbox.take(meta.parentId);
    const isGivenBack = !meta.isOk && isUnavailable(meta.whyNotOk, payload) && givesBack(call, false);
    if (!isGivenBack) call.job?.answered(meta);
    if (meta.isOk) return call.resolve({ payload, meta, id: meta.parentId });
    const error = responseError(meta.whyNotOk ?? "rejected", payload, call.target);
    // With `isJoined`, the response is the outcome of a keyed job.
    call.reject(call.isReplayed && meta.isJoined === undefined ? noteEarlierAttempt(error) : error);
  }

  /**
   * Whether a request may have run already, and so must not reach another session.
   * @param {string} id
   */
  isSpent(id) {
    return this.#byId.get(id)?.isAtMostOnce === true && this.#sender.outbox.wasSent(id);
  }

  /** Ends the at-most-once requests that were transmitted. */
  failSpent() {
    for (const id of [...this.#byId.keys()]) if (this.isSpent(id)) this.#sender.outbox.take(id, "session-lost");
  }

  /**
   * Ends the calls that the peer's previous session has received, or may have run. The others are replayed.
   * @param {boolean} isSameInstance Whether the peer's process has survived.
   */
  handleSessionLoss(isSameInstance) {
    this.#notices.discard();
    for (const [id, call] of [...this.#byId]) {
      if (this.isSpent(id)) this.#sender.outbox.take(id, "session-lost");
      else if (call.isAcked || (isSameInstance && this.#sender.outbox.wasSent(id))) call.lose("session-lost");
      else if (this.#sender.outbox.wasSent(id)) Object.assign(call, { giveBack: undefined, isReplayed: true });
    }
  }

  /**
   * Gives back the requests that a leaving peer has not started.
   * @param {Set<string>} started
   */
  handleUnregister(started) {
    for (const [id, call] of [...this.#byId]) if (call.giveBack && !started.has(id)) call.lose("peer-gone", true);
  }

  /** @param {string} reason */
  loseAll(reason) {
    for (const call of [...this.#byId.values()]) call.lose(reason);
  }

  /** An app's first tag drops no link, but may rule out calls that are in it. */
  failOtherUsers() {
    for (const [id, { login, lose }] of [...this.#byId]) {
      if (login === undefined || this.#link.allows(login)) continue;
      this.#sender.outbox.take(id, "user-changed");
      lose("user-changed");
    }
  }

  forget() {
    this.#notices.discard();
    this.#byId.clear();
    this.#drained.clear();
  }

  /**
   * A frozen hub keeps its connection open, so only an unacknowledged message reveals it to a caller that waits.
   * @param {number} [interval] In milliseconds.
   */
  scheduleProbe(interval = this.#probeInterval) {
    if (interval === Infinity || !this.#sender.channel || this.#probeTimer) return;
    this.#probeTimer = backgroundTimer(() => {
      this.#probeTimer = undefined;
      const next = this.#probeInterval;
      if (next !== Infinity) this.#link.probe();
      this.scheduleProbe(next);
    }, interval);
  }

  stopProbing() {
    clearTimeout(this.#probeTimer);
    this.#probeTimer = undefined;
  }

  /** The shortest interval at which an unfinished job wants its hub probed, or `Infinity`. */
  get #probeInterval() {
    let shortest = Infinity;
    for (const { job } of this.#byId.values()) shortest = Math.min(shortest, job?.probeInterval ?? Infinity);
    return shortest;
  }

  /**
   * Records a call, which removes itself when it ends.
   * @param {string} id
   * @param {Pick<Call, "type" | "size" | "job" | "target" | "resolve" | "reject" | "giveBack" | "login" | "isAtMostOnce">} fields
   */
  #add(id, { resolve, reject, ...fields }) {
    const { job } = fields;
    /** @type {<T>(done: (outcome: T) => void) => (outcome: T) => void} */
    const over = (done) => (outcome) => {
      call.timer?.cancel();
      call.unwatch?.();
      if (this.#byId.delete(id)) this.#drained.delete(call.drains);
      done(outcome);
      this.onended?.();
    };
    /** @type {Call["lose"]} */
    const lose = (reason, isUnstarted) => {
      if (this.#byId.has(id) && !(isUnstarted && givesBack(call, job !== undefined && call.isAcked))) job?.lose(reason);
      call.reject(this.#link.errorOf(reason, { size: call.size, mayHaveRun: this.wasSent(id) }));
    };
    /** @type {Call} */
    const call = { ...fields, isAcked: false, resolve: over(resolve), reject: over(reject), lose };
    this.#byId.set(id, call);
    return call;
  }
}

/**
 * Offers an unstarted request to its holder, and returns whether that has taken it.
 * @param {Call} call
 * @param {boolean} wasQueued
 */
function givesBack(call, wasQueued) {
  return (call.isGivenBack = call.giveBack !== undefined && call.giveBack(wasQueued) !== false);
}
