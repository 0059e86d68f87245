// @ts-check
// Keeps the requests for a `forever` peer that have no link, or that the peer has not started, and sends them again.
// Those for any other peer wait here only until it has named their user.

import { onAbort } from "../jobs/abandon.js";
import { RequestError, isUnavailable } from "../base/error.js";
import { Deadline, MAX_TIMER } from "../base/timer.js";

/** Milliseconds until refused requests are repeated on a link that stays online: the age of the oldest, within these bounds. */
const [MIN_RETRY, MAX_RETRY] = [100, 2000];

/**
 * Sends a request once. If the request provably never started, it calls `giveBack` before it rejects.
 * @callback Attempt
 * @param {((wasQueued?: boolean) => void) | undefined} giveBack `wasQueued` is whether a job has waited in the worker's queue.
 * @param {number | undefined} timeout The milliseconds that remain.
 * @returns {Promise<unknown>}
 */

/**
 * @typedef {object} Terms
 * @property {number} size In bytes.
 * @property {number} login
 * @property {number} [timeout] In milliseconds.
 * @property {boolean} [isKeyed] Such a job outlasts any outage on every link, so neither the grace period nor the caps apply.
 * @property {AbortSignal} [signal] Ends the request when it is held.
 */

/**
 * @typedef {object} Progress
 * @property {Attempt} attempt
 * @property {number} order
 * @property {number} sentAt
 * @property {number} until
 * @property {(result: unknown) => void} resolve
 * @property {(error: unknown) => void} reject
 * @property {RequestError} [refusal] The latest one.
 * @property {string} [exceeds] The cap that was reached at its send. Any other request is held regardless when it returns.
 */

/** @typedef {Terms & Progress} Request */

/**
 * What `Holder` needs of its link.
 * @typedef {object} HoldingLink
 * @property {string} app
 * @property {string} state
 * @property {boolean} isHolding
 * @property {boolean} awaitsUser
 * @property {boolean} hasDeparted
 * @property {string} [finalReason]
 * @property {string} [barredBy]
 * @property {Error} [connectionError]
 * @property {(login: number) => boolean} allows
 */

export class Holder {
  /** @type {Map<Request, () => void>} Each with the function that cancels its timer and its listener. */
  #held = new Map();
  #count = 0;
  #bytes = 0;
  #sent = 0;
  /** @type {{ order: number, timer: ReturnType<typeof setTimeout> } | undefined} Set by the oldest refused request. */
  #nextRetry;
  /** @type {{ count: number, bytes: number, until: number } | undefined} The room that retried requests keep, since they may return. */
  #retried;
  #napp;
  #link;

  /**
   * @param {{ limits: import("../base/limits.js").Limits, options: { grace: number }, isClosed: boolean }} napp
   * @param {HoldingLink} link
   */
  constructor(napp, link) {
    this.#napp = napp;
    this.#link = link;
  }

  /**
   * Settles like the first attempt that is not given back.
   * @param {Attempt} attempt
   * @param {Terms} terms
   */
  send(attempt, terms) {
    const sentAt = performance.now();
    const until = sentAt + (terms.timeout ?? (terms.isKeyed ? Infinity : this.#napp.options.grace));
    // A departure is this app's own choice, so no request may fail at a cap because of it.
    const exceeds = this.#link.hasDeparted ? undefined : this.#exceededLimit(terms);
    return new Promise((resolve, reject) => this.#try({ ...terms, attempt, exceeds, order: this.#sent++, sentAt, until, resolve, reject }));
  }

  /** Sends what is held in its original order, once the link is online. */
  flush() {
    this.#retried = undefined;
    for (const request of [...this.#held.keys()].sort((one, other) => one.order - other.order)) this.#retry(request);
  }

  /** Fails what is held if the peer is no longer waited for, or has named another user. */
  review() {
    for (const request of this.#held.keys()) this.#review(request);
  }

  /** @param {Request} request */
  #review(request) {
    const link = this.#link;
    if (!link.allows(request.login)) return this.#fail(request, new RequestError("user-changed"));
    if (link.barredBy) return this.#fail(request, new RequestError(link.barredBy));
    if (link.isHolding) return;
    // The peer may have named the user while the request was on its way here.
    if (link.state === "online" && !link.finalReason && !request.refusal) this.#retry(request);
    else this.#fail(request, this.#unwanted());
  }

  /** @param {Request} request */
  #try(request) {
    const hasTimeout = typeof request.timeout === "number";
    // A retry always has a link.
    const isNew = this.#link.state === "dropped" || this.#link.awaitsUser;
    let isUnstarted = false;
    const giveBack = (wasQueued = false) => {
      isUnstarted = true;
      // Room is reserved now, because rejections do not arrive in the order of their requests.
      if (isNew || request.exceeds) request.exceeds = this.#exceededLimit(request);
      if (!request.exceeds) this.#account(request, 1);
      if (wasQueued && !hasTimeout) request.until = Math.max(request.until, performance.now() + this.#napp.options.grace);
    };
    const outcome = request.attempt(this.#link.isHolding ? giveBack : undefined, hasTimeout ? request.until - performance.now() : undefined);
    outcome.then(request.resolve, (error) => (isUnstarted ? this.#hold(request, error) : request.reject(error)));
  }

  /**
   * @param {Request} request
   * @param {RequestError} error
   */
  #hold(request, error) {
    const { signal, until, exceeds } = request;
    if (exceeds) return request.reject(new RequestError("limit-reached", { error: `the requests that wait for \`${this.#link.app}\` exceed \`${exceeds}\`` }));
    if (isUnavailable(error.reason, error.payload)) request.refusal = error;
    const now = performance.now();
    const expiry = until < Infinity ? new Deadline(() => this.#expire(request), Math.min(until - now, MAX_TIMER)) : undefined;
    if (this.#link.state === "online") this.#scheduleRetry(request);
    const unwatch = signal && onAbort(signal, () => this.#fail(request, signal.reason));
    this.#held.set(request, () => {
      expiry?.cancel();
      unwatch?.();
    });
    if (signal?.aborted) this.#fail(request, signal.reason);
    else this.#review(request);
  }

  /** @param {Request} request */
  #scheduleRetry({ order, sentAt }) {
    if (this.#nextRetry && this.#nextRetry.order < order) return;
    this.#cancelRetry();
    const delay = Math.min(Math.max(performance.now() - sentAt, MIN_RETRY), MAX_RETRY);
    this.#nextRetry = { order, timer: setTimeout(() => this.#retryRefused(), delay) };
  }

  #cancelRetry() {
    clearTimeout(this.#nextRetry?.timer);
    this.#nextRetry = undefined;
  }

  #retryRefused() {
    const room = { count: this.#count, bytes: this.#bytes, until: performance.now() + MAX_RETRY };
    this.#cancelRetry();
    this.flush();
    this.#retried = room;
  }

  /**
   * Like the backlog, an empty holder takes any one request.
   * @param {Terms} terms
   */
  #exceededLimit({ size, isKeyed }) {
    if (this.#retried && performance.now() >= this.#retried.until) this.#retried = undefined;
    const [count, bytes] = [Math.max(this.#count, this.#retried?.count ?? 0), Math.max(this.#bytes, this.#retried?.bytes ?? 0)];
    if (isKeyed || count === 0) return undefined;
    if (count >= this.#napp.limits.queueMaxCount) return "queueMaxCount";
    return bytes + size > this.#napp.limits.queueMaxBytes ? "queueMaxBytes" : undefined;
  }

  /** @param {Request} request */
  #retry(request) {
    if (performance.now() >= request.until) this.#expire(request);
    else if (this.#link.state === "online" && this.#release(request)) this.#try(request);
  }

  /** @param {Request} request */
  #expire(request) {
    const { app, state, connectionError: cause } = this.#link;
    if (state === "online" && request.refusal) return this.#fail(request, request.refusal);
    const error = `\`${app}\` was unreachable, so the request has not started${cause ? `: ${cause.message}` : ""}`;
    this.#fail(request, Object.assign(new RequestError("unreachable", { error }), cause && { cause }));
  }

  #unwanted() {
    if (this.#napp.isClosed) return new RequestError("terminated");
    return new RequestError(this.#link.finalReason === "unauthorized" ? "unauthorized" : "no-route");
  }

  /**
   * @param {Request} request
   * @param {unknown} error
   */
  #fail(request, error) {
    if (this.#release(request)) request.reject(error);
  }

  /**
   * Returns whether the request was held.
   * @param {Request} request
   */
  #release(request) {
    const cancel = this.#held.get(request);
    if (!cancel) return false;
    cancel();
    this.#account(request, -1);
    if (this.#held.size === 1) this.#cancelRetry();
    return this.#held.delete(request);
  }

  /**
   * @param {Request} request
   * @param {1 | -1} sign
   */
  #account({ size, isKeyed }, sign) {
    if (isKeyed) return;
    this.#count += sign;
    this.#bytes += sign * size;
  }
}
