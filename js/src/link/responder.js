// @ts-check
// The requests and subscriptions that one peer has open at this app, and the responses and notifies that serve them.

import { ABANDON, onAbort, parseNotice } from "../jobs/abandon.js";
import { Delivery } from "./delivery.js";
import { LEAVING, describeSizes, isUnavailable } from "../base/error.js";
import { Listeners } from "./listeners.js";
import { matches } from "../base/stream.js";
import { parsePayload, parsePeer } from "../wire/validation.js";

/** @typedef {import("../jobs/run.js").Run} Run */
/** @typedef {import("../delivery/sender.js").Outgoing} Outgoing */
/** @typedef {import("../delivery/sender.js").LinkState & { decl: unknown, evict(limit: string): void, reportDrop(limit?: string): void }} Base */
/** @typedef {{ kind?: string, reason: string, limit?: string, note?: string, error?: string }} Refusal */
/** @typedef {Base & { checkSubscriber?(): Refusal | undefined }} Link A client's has no check, since it dials its only peer. */

/**
 * What `Responder` needs of its app.
 * @typedef {object} App
 * @property {import("../base/limits.js").Limits} limits
 * @property {unknown} decl
 * @property {boolean} isClosed
 * @property {{ fullDecl?: unknown, serve(link: Link, request: object): void, lingeringOf(source: string): number }} handlers
 */

/**
 * @typedef {object} Response
 * @property {boolean} [isOk]
 * @property {string} [whyNotOk]
 * @property {unknown} [payload]
 * @property {string} [kind]
 * @property {number} [seq]
 * @property {boolean} [isJoined]
 * @property {string} [report] The id of the job's newest report, which is kept until the response has arrived.
 * @property {() => void} [onacked]
 */

/** So many unacknowledged responses to a foreign app count as one request. It has no window, so its ACKs wait behind a whole burst. */
const FOREIGN_UNREAD = 4;

export class Responder {
  /** @type {Map<string, Run>} By request id. */
  #runs = new Map();
  /** @type {Map<string, (() => void) | undefined>} Callbacks for unanswered status updates, by message id. */
  #statuses = new Map();
  /** @type {Map<string, () => void>} Partial results that the reader has not taken: the function that ends each charge, by request id. */
  #parts = new Map();
  /** @type {Set<Run>} Jobs whose last report was skipped. */
  #behind = new Set();
  /** @type {Set<string> | undefined} The requests whose refusal as unavailable is unacknowledged. */
  #refused;
  /** @type {Delivery | undefined} */
  #delivery;
  /** Whether the peer may still wait for a request that has run, and of which nothing is left here. */
  #hasDiscarded = false;
  #hasLeft = false;
  #listeners;
  #napp;
  #link;
  #sender;
  #calls;
  #warn;

  /** Whether an event for the peer was dropped since the link began. */
  hasDroppedEvents = false;

  /**
   * @param {App} napp
   * @param {Link} link
   * @param {object} parts
   * @param {import("../delivery/sender.js").Sender} parts.sender
   * @param {import("./calls.js").Calls} parts.calls
   * @param {(name: string, reason: string, limit?: string) => void} parts.warn
   */
  constructor(napp, link, { sender, calls, warn }) {
    this.#napp = napp;
    this.#link = link;
    this.#sender = sender;
    this.#calls = calls;
    this.#warn = warn;
    this.#listeners = new Listeners(napp.limits);
  }

  /** @returns {Set<string>} The ids of the peer's requests and subscriptions that have any state here. */
  get served() {
    return new Set([...this.#runs.keys(), ...this.#listeners.ids, ...this.#parts.keys(), ...this.#sender.outbox.served]);
  }

  /** Whether every request of the peer has been answered. */
  get isIdle() {
    return this.#runs.size + this.#parts.size === 0;
  }

  /**
   * @param {string} id
   * @param {{ kind: string, target?: string, parentId: string }} meta
   * @param {unknown} payload
   * @param {number} size
   */
  handleRequest(id, meta, payload, size) {
    const { kind, target, parentId } = meta;
    // A duplicate that is older than the dedup window.
    if (this.#runs.has(id) || this.#parts.has(id)) return;
    // It precedes the limits, because it is how a caller at a limit gets below it.
    if (target === ABANDON && kind === "ability") return this.#handleAbandon(id, parseNotice(payload));
    if (this.#hasLeft && target !== "NApp.part" && target !== "NApp.state") return this.respond(id, { ...LEAVING, kind });
    const { account } = this.#link;
    const lingering = kind === "ability" && target?.startsWith("NApp.") ? 0 : this.#napp.handlers.lingeringOf(account.source);
    const unacknowledged = this.#sender.outbox.responses / (this.#link.isNative ? 1 : FOREIGN_UNREAD);
    const open = this.#runs.size + this.#parts.size + unacknowledged + lingering;
    if (open >= this.#napp.limits.maxRequests) return this.refuse(id, { kind, reason: "processor-rejected", limit: "maxRequests" });
    if (!account.hasCapacity(size)) {
      return this.refuse(id, { kind, reason: "processor-rejected", limit: "memoryMax", note: account.describeShortage(size) });
    }
    switch (target) {
      case "NApp.introduce":
        return this.respond(id, { kind, payload: this.#napp.handlers.fullDecl ?? this.#napp.decl });
      case "NApp.declare": {
        const { peer, refusal = "malformed" } = parsePeer({ decl: payload }, this.#napp.limits.maxDeclBytes);
        if (!peer) return this.refuse(id, { kind, reason: refusal });
        this.#link.decl = peer.decl;
        this.#link.account.set("declaration", size);
        return this.respond(id, { kind });
      }
      case "NApp.part":
      case "NApp.state": {
        const job = this.#calls.jobOf(parentId);
        if (!job) return this.respond(id, { kind, isOk: false, whyNotOk: "has-no-consumer" });
        if (target === "NApp.part") return job.takePart(payload, this.#holdPart(id, size));
        const state = parsePayload(target, payload);
        if (!state) return this.refuse(id, { kind, reason: "malformed" });
        this.respond(id, { kind });
        job.stands(/** @type {any} */ (state));
        return this.#calls.scheduleProbe(job.probeInterval);
      }
    }
    return this.#napp.handlers.serve(this.#link, { ...meta, id, payload, size });
  }

  /**
   * @param {{ parentId: string, kind: string }} meta
   * @param {unknown} payload
   * @param {number} size
   */
  handleSignal({ parentId, kind }, payload, size) {
    const run = this.#runs.get(parentId);
    // Input cannot be refused, and a later eviction would not free it. The ACK has not been sent yet.
    if (run && kind === "normal" && !this.#link.account.hasCapacity(size)) return this.#link.evict("memoryMax");
    run?.receive(kind, payload, () => this.#link.account.hold(size));
  }

  /**
   * @param {string} id
   * @param {any} payload
   */
  handleSubscribe(id, payload) {
    const refusal = this.#link.checkSubscriber?.() ?? this.#listeners.add(id, payload?.targetSubName, this.#link.account);
    if (refusal) return this.refuse(id, refusal);
    this.respond(id, { payload: { targetSubId: id } });
  }

  /**
   * @param {string} id
   * @param {any} payload
   */
  handleUnsubscribe(id, payload) {
    const isKnown = this.#listeners.delete(payload?.targetSubId);
    this.respond(id, isKnown ? {} : { isOk: false, whyNotOk: "unknown-subscription" });
  }

  /** @param {string} parentId The message that a response answers, which may be a status update. */
  handleResponse(parentId) {
    this.#statuses.get(parentId)?.();
    this.#statuses.delete(parentId);
  }

  /**
   * @param {string} id The request that a handler works on.
   * @param {Run} run
   */
  addRun(id, run) {
    this.#runs.set(id, run);
  }

  /**
   * @param {string} parentId
   * @param {Response} response
   */
  respond(parentId, { isOk = true, whyNotOk, payload = {}, kind, seq, isJoined, report, onacked }) {
    const meta = { parentId, isOk, whyNotOk, kind, ...(this.#link.isNative && { seq, isJoined }) };
    const message = this.#sender.encode("response", meta, payload);
    const size = message.bytes.length;
    this.#runs.delete(parentId);
    if (isUnavailable(whyNotOk, payload)) (this.#refused ??= new Set()).add(parentId);
    /** @type {import("../delivery/sender.js").Settle} */
    const settle = (reason) => {
      if (!reason) onacked?.();
      this.#refused?.delete(parentId);
      this.#delivery?.handleSettled(parentId);
      if (reason === "too-large" && whyNotOk === "processor-rejected") this.#hasDiscarded = true;
      // The refusal itself may be too large for the peer.
      if (reason !== "too-large" || whyNotOk === "processor-rejected") return this.#sender.outbox.take(report);
      const error = `the response exceeds the maximum message size of the caller: ${describeSizes(size, this.#sender.maxMessageBytes)}`;
      this.respond(parentId, { isOk: false, whyNotOk: "processor-rejected", payload: { error }, kind, seq, report });
    };
    this.#sender.send(message, { settle, serves: parentId, isResponse: true });
  }

  /**
   * Refuses a request, or a subscribe if there is no `kind`. The response names the limit that applied.
   * @param {string} id
   * @param {Refusal} refusal
   */
  refuse(id, { kind, reason, limit, note, error }) {
    this.#warn(`nacp:internal:${kind ? "request" : "subscribe"}:error`, reason, limit);
    const payload = limit && { error: `the receiver's limit \`${limit}\` was reached${note ? `: ${note}` : ""}`, isUnavailable: kind && true };
    this.respond(id, { kind, isOk: false, whyNotOk: reason, payload: error ? { error } : payload });
  }

  /**
   * Sends the status of a job to a native caller. Returns a function that stops waiting for the response.
   * @param {string} parentId
   * @param {object} state
   * @param {() => void} [onanswered]
   */
  tell(parentId, state, onanswered) {
    if (!this.#link.isNative) return undefined;
    const message = this.#sender.encode("request", { kind: "ability", target: "NApp.state", parentId }, state);
    this.#statuses.set(message.id, onanswered);
    this.#sender.send(message, { serves: parentId });
    return () => this.#statuses.delete(message.id);
  }

  /**
   * Sends the progress of a job, and returns the id of that message. The newest report is replayed on each connection until the
   * response has arrived, but only to a native caller, which recognises a repeat by its number.
   * @param {string} parentId
   * @param {unknown} value
   * @param {number} seq
   * @param {string} [before] The id of the previous report.
   */
  report(parentId, value, seq, before) {
    this.#sender.outbox.release(before);
    const message = this.#notification(parentId, `nacp:event:${parentId}:process`, value, seq);
    this.#notify(message, parentId, { isKept: this.#link.isNative });
    return message.id;
  }

  /**
   * Sends a partial result. Resolves when a native caller has consumed it, or when it is transmitted to a foreign one.
   * @param {string} parentId
   * @param {unknown} payload
   * @param {AbortSignal} signal Ends the wait.
   * @returns {Promise<unknown>}
   */
  sendPart(parentId, payload, signal) {
    signal.throwIfAborted();
    if (this.#link.isNative) return this.#calls.start("request", { kind: "ability", target: "NApp.part", parentId }, { payload, signal });
    return new Promise((resolve, reject) => {
      const message = this.#notification(parentId, `nacp:event:${parentId}:process`, payload, 0);
      const size = message.bytes.length;
      const unwatch = onAbort(signal, () => reject(signal.reason));
      /** @param {string} [reason] */
      const settle = (reason) => {
        unwatch();
        if (reason) reject(this.#link.errorOf(reason, { size }));
        else resolve(undefined);
      };
      this.#sender.send(message, { isReliable: false, serves: parentId, settle });
    });
  }

  /** @param {Run} run A job that has skipped a report. `catchUp` sends its newest. */
  fallsBehind(run) {
    this.#behind.add(run);
  }

  catchUp() {
    if (this.#behind.size === 0) return;
    const behind = [...this.#behind];
    this.#behind.clear();
    for (const run of behind) run.catchUp(this.#link);
  }

  /**
   * Sends an event of this app to the subscriptions that match it.
   * @param {string} name
   * @param {unknown} payload
   */
  emit(name, payload) {
    /** @param {string} [limit] */
    const refuses = (limit) => limit !== undefined && !(limit === "queueMaxCount" && this.#link.state === "online");
    for (const [id, listener] of this.#listeners) {
      if (!matches(listener.pattern, name)) continue;
      const seq = listener.events++;
      // A full backlog saves the encoding.
      const message = refuses(this.#sender.exceededLimit(0)) ? undefined : this.#notification(id, name, payload, seq, listener.pattern);
      const limit = this.#sender.exceededLimit(message?.bytes.length ?? 0);
      if (!message || refuses(limit)) {
        this.#dropEvent(limit);
        continue;
      }
      if (limit) this.#replaceExcess(listener, message.id);
      this.#notify(message, id, { isEvent: true });
    }
  }

  /**
   * Lets one event of a subscription wait beyond the cap. It is the newest, so its number tells the subscriber of all that were dropped.
   * @param {import("./listeners.js").Listener} listener
   * @param {string} id
   */
  #replaceExcess(listener, id) {
    const [{ outbox }, previous] = [this.#sender, listener.excess];
    listener.excess = id;
    if (!outbox.has(previous) || outbox.wasSent(previous)) return;
    outbox.take(previous, "evicted");
    this.#dropEvent("queueMaxCount");
  }

  /** @param {string} [limit] */
  #dropEvent(limit) {
    this.hasDroppedEvents = true;
    this.#link.reportDrop(limit);
  }

  /**
   * Ends requests and subscriptions of the peer. Their queued replies go too, or a new session could take them for its own.
   * @param {Set<string>} ids
   */
  stopServing(ids) {
    /** @type {Set<Run | undefined>} */
    const runs = new Set();
    for (const id of ids) {
      runs.add(this.#runs.get(id));
      this.#parts.get(id)?.();
      for (const table of [this.#runs, this.#listeners, this.#parts]) table.delete(id);
    }
    for (const run of runs) run?.leave(this.#link, ids);
    this.#sender.outbox.takeAll("session-lost", ({ serves }) => serves && ids.has(serves));
  }

  /** Starts no more requests. Returns those that have started and may be open at the peer, or `undefined` if they are not all known. */
  leave() {
    this.#hasLeft = true;
    const returned = [...this.#runs].filter(([, run]) => run.isReturnable && (!run.key || this.#napp.isClosed));
    this.stopServing(new Set(returned.map(([id]) => id)));
    if (this.#hasDiscarded) return undefined;
    return [...this.#runs.keys(), ...this.#parts.keys(), ...this.#sender.outbox.answered.filter((id) => !this.#refused?.has(id))];
  }

  /**
   * Resolves when the peer has the responses that exist now, or is not waited for any more.
   * @param {import("./outage.js").Outage} outage
   */
  deliver(outage) {
    this.#delivery ??= new Delivery(this.#sender.outbox.answered, outage);
    return this.#delivery.ended;
  }

  /** Forgets what remains of a dropped link. */
  forget() {
    this.#hasLeft = this.#hasDiscarded = this.hasDroppedEvents = false;
    this.#behind.clear();
  }

  /**
   * @param {string} id
   * @param {string[] | undefined} requests
   */
  #handleAbandon(id, requests) {
    if (!requests) return this.refuse(id, { kind: "ability", reason: "malformed" });
    this.respond(id, { kind: "ability" });
    for (const request of requests) this.#runs.get(request)?.abandon(this.#link, request);
  }

  /**
   * Counts a partial result as an open request. The returned function answers it, unless its session has ended.
   * @param {string} id
   * @param {number} size
   */
  #holdPart(id, size) {
    const free = this.#link.account.hold(size);
    this.#parts.set(id, free);
    return () => {
      if (this.#parts.get(id) !== free) return;
      this.#parts.delete(id);
      free();
      this.respond(id, { kind: "ability" });
    };
  }

  /**
   * @param {string} parentId
   * @param {string} name
   * @param {unknown} payload
   * @param {number} seq
   */
  #notification(parentId, name, payload, seq, pattern = name) {
    return this.#sender.encode("notify", { parentId, targetSubName: pattern, hitSubName: name, ...(this.#link.isNative && { seq }) }, payload);
  }

  /**
   * @param {Outgoing} message
   * @param {string} serves
   * @param {{ isKept?: boolean, isEvent?: boolean }} how
   */
  #notify(message, serves, how) {
    /** @param {string} [reason] */
    const settle = (reason) => {
      if (reason !== "too-large") return;
      if (how.isEvent) this.#dropEvent("maxMessageBytes");
      else this.#link.reportDrop("maxMessageBytes");
    };
    this.#sender.send(message, { ...how, isReliable: false, serves, settle });
  }
}
