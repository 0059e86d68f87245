// A job that another app does.

import { onAbort } from "./abandon.js";
import { call } from "../base/callback.js";
import { Encoded } from "../wire/cbor.js";
import { ABORTED, EXPIRED, RequestError, convertValue, isUnavailable, noteEarlierAttempt } from "../base/error.js";
import { LEAVE } from "./leave.js";
import { PartCounter } from "./parts.js";
import { explainRefusal, unsupported } from "./scheduling.js";
import { MAY_COME_BACK, Signals } from "./signals.js";
import { Stream } from "../base/stream.js";
import { Submission, derivedKey } from "./submission.js";
import { Deadline, MAX_TIMER } from "../base/timer.js";
import { rejectCooperatively } from "../base/turn.js";
import { keepUnproxied } from "../base/unproxied.js";

/** Milliseconds before a resubmission is repeated at a worker that is draining or overloaded. */
const UNAVAILABLE_DELAY = 1000;

/** The bounds of a status's `probeMs`. */
const [MIN_PROBE_INTERVAL, MAX_PROBE_INTERVAL] = [1000, 60_000];

/**
 * A job that another app does. `for await (const report of job)` reads its progress, `await job.response()` its result.
 *
 * With a key it belongs to nobody: it goes on when this page is closed, and whoever asks for the same joins it.
 */
export class Job extends Stream {
  #link;
  /** Settles when the last request has ended. `#response` follows it, unless the handle is detached first. */
  #outcome;
  #response;
  #rejectResponse;
  #isJoin;
  #options;
  #login;
  #submission = new Submission();
  #signals = new Signals();
  #parts = new PartCounter();
  /** False once a worker without part numbers has had the job. */
  #hasPartNumbers = true;
  /** Where the parts last resumed, until the reader has been told. */
  #resumption;
  /** The worker's id for the link that knows the latest request. */
  #session;
  /** Resolves when a store has committed an abort. */
  #confirmAbort;
  #abortConfirmed = new Promise((resolve) => (this.#confirmAbort = resolve));
  #isAnswered = false;
  /** Whether `accepted` or `response` has been called, and so will pass a refusal on. */
  #isAwaited = false;
  #confirmAcceptance;
  #acceptance = new Promise((resolve) => (this.#confirmAcceptance = resolve));

  /** Whether the latest response has `isJoined`, and so is the job's outcome and no refusal. */
  #hasOutcome = false;
  /** Whether a hub has confirmed the latest request, which it therefore knows. */
  #isConfirmed = false;
  /** Whether the latest request could run the job twice if it were repeated, because its worker ignores keys (specification, 15.3.9). */
  #isKeyIgnored = false;
  #probeInterval = Infinity;

  /** Whether the worker has accepted the latest request. */
  #isRequestAccepted = false;
  /** Whether the job is known to have reached a worker or a store. An ACK does not show that, because a refusal can follow it. */
  #hasArrived = false;
  #isDetached = false;
  /** Whether the worker was told to end the latest request, which then carries no signals. */
  #isAbandoned = false;
  /** Whether the caller's `AbortSignal` has ended the request. */
  #isCancelled = false;
  /** Whether `abort` was called. The submission knows that only of a keyed or stored job. */
  #isAborted = false;
  #unwatchSignal;
  #isFinished = false;
  /** Ends the wait for a lost worker. */
  #stopReconnecting;
  /** On a link that holds requests: the controller that ends the job if it is held, now or later. */
  #holding;
  #isHeld = false;
  /** Whether the latest request may have waited in the worker's queue. */
  #wasQueued = false;

  name;
  /** Whether this submission started the job, if the worker has reported that. */
  isCreated;
  /** The id of the request. One with a key that is asked for again gets another. */
  id;
  /** Why no worker has it, until it is asked for again. */
  lost;
  /** How it stands: `{ isAccepted, place, isPaused }`, as far as its worker tells. */
  state = { isAccepted: false };
  /** Called when `state` has changed. */
  onstate;
  /** After the answer: whether the job had been started before it was asked for here. */
  isJoined;
  /** Called with `{ expected, next }` when the reader reaches a gap or a repeat in the parts. */
  onresume;

  constructor(link, name, argument, options) {
    super();
    this.#link = link;
    this.#options = options;
    this.#login = options.login ?? link.currentLogin;
    if (link.isHolding && !options.isNeverHeld) this.#holding = new AbortController();
    this.#isJoin = name === "NApp.join";
    this.name = options.name ?? (this.#isJoin ? argument : name);
    const { signal } = options;
    if (signal?.aborted) options.refusal = new RequestError("detached");
    if (!this.#isJoin) link.unconfirmed?.add(this);
    this.#outcome = this.#follow(name, argument).then(
      (result) => (this.#finish(), link.unconfirmed?.delete(this), result),
      (error) => (this.#finish(error), this.#warnIfUnnoticed(error), rejectCooperatively(error)),
    );
    this.#response = new Promise((resolve, reject) => {
      this.#rejectResponse = reject;
      this.#outcome.then(resolve, reject);
    });
    // Whoever does not ask for the answer need not hear that there is none.
    this.#response.catch(() => {});
    if (signal?.aborted) this.#cancel(signal.reason);
    else if (signal) this.#unwatchSignal = onAbort(signal, () => this.#cancel(signal.reason));
  }

  /** The given key, or else the one under which a hub stores the job. */
  get key() {
    return this.#options.key || (this.id && derivedKey(this.#link.caller, this.id));
  }

  get missedParts() {
    return this.#hasPartNumbers ? this.#parts.missed : undefined;
  }

  get skipsRepeats() {
    return Boolean(this.#options.skipRepeats);
  }

  get repeatedParts() {
    return this.#hasPartNumbers ? this.#parts.repeated : undefined;
  }

  async #follow(name, given) {
    const { key, timeout = Infinity } = this.#options;
    const value = this.#convert(given);
    // A resubmission must have the same argument, even if the caller has changed the object since.
    const argument = key || this.#holding ? new Encoded(value) : value;
    const until = performance.now() + timeout;
    for (let isResubmission = false; ; isResubmission = true) {
      try {
        if (this.#holding && !isResubmission) return await this.#submitPatiently(name, argument, until);
        if (this.#holding) return await this.#resubmitPatiently(name, argument, until);
        return await this.#submit(name, argument, until, isResubmission);
      } catch (error) {
        const isBusy = isResubmission ? error.payload?.isUnavailable === true : this.#signals.canRewind && isUnavailable(error.reason, error.payload);
        if (!key || !(isBusy || MAY_COME_BACK.has(error.reason))) throw error;
        if (this.#isKeyIgnored && error.mayHaveRun && !this.#submission.isAborted) throw error;
        this.lose(error.reason);
        if (isBusy) await this.#link.sleep(Math.min(UNAVAILABLE_DELAY, until - performance.now()));
        // The form of the next request depends on the worker, which is known only while the link exists.
        do this.#link = await this.#back(error, until);
        while (this.#link.state === "dropped");
        if (performance.now() >= until || !this.#isWanted) throw error;
      }
    }
  }

  #convert(value) {
    return this.#options.convert ? this.#options.convert.sent(value) : value;
  }

  #received(value) {
    return this.#options.convert ? this.#options.convert.received(value) : value;
  }

  /** Repeats the first request until one may have started. */
  #submitPatiently(name, argument, until) {
    const { key, timeout } = this.#options;
    this.#signals.retain();
    const attempt = (giveBack) => this.#submit(name, argument, until, false, giveBack && ((wasQueued) => this.#takeBack(giveBack, wasQueued)));
    const terms = { size: argument.length, timeout, isKeyed: Boolean(key), signal: this.#holding.signal, login: this.#login };
    return this.#link.holder.send(attempt, terms);
  }

  /** A resubmission that is given back keeps its signals. It is not held, because an earlier request may have started the job. */
  #resubmitPatiently(name, argument, until) {
    this.#signals.retain();
    return this.#submit(name, argument, until, true, (wasQueued) => {
      if (this.#isQueued(wasQueued) && this.#signals.canRewind) {
        this.#submission.dequeued();
        this.#signals.rewind();
      }
      return false;
    });
  }

  /** A worker without a store accepts a keyed job, and still gives it back if it shuts down before the start. */
  #isQueued(wasQueued) {
    return this.#isRequestAccepted && !this.#submission.isStored && (wasQueued || mayBeQueued(this.state));
  }

  /** Forgets a request that never started. Returns `false` if another one could not take its place. */
  #takeBack(giveBack, wasQueued) {
    if ((this.#hasArrived && !this.#isQueued(wasQueued)) || this.#options.hasStarted?.() || !this.#signals.canRewind) return false;
    this.#isHeld = true;
    this.#hasArrived = this.#isRequestAccepted = false;
    this.#submission.givenBack();
    this.#signals.rewind();
    giveBack(wasQueued || this.#wasQueued);
    return true;
  }

  /** Sends one request for the job, and resolves with its result. */
  async #submit(name, argument, until, isResubmission, giveBack) {
    const { key, headers, scheduling, refusal, idempotent } = this.#options;
    if (refusal) throw refusal;
    const worker = this.#link.peer;
    const mode = this.#submission.mode(worker);
    // A foreign worker has no keys: its run ended with the session, and any request would start another.
    if (mode === "abort" && !worker.isNative) throw new RequestError("processor-failed", ABORTED);
    if (scheduling && this.#link.isForeign) throw unsupported();
    if (mode === "abort") this.#submission.id ??= this.id;
    const { target, payload } = this.#isJoin ? { target: name, payload: argument } : this.#submission.request(worker, name, argument, scheduling);
    this.#hasOutcome = this.#isConfirmed = this.#isRequestAccepted = false;
    this.#isKeyIgnored = this.#link.isForeign && !idempotent && !this.#isJoin;
    const options = { key, headers, idempotent, timeout: until - performance.now(), job: this, giveBack, login: this.#login };
    const response = this.#link.ask("event", target, payload, options);
    // A worker acknowledges signals even for a request that it refuses, so they wait until it has accepted a resubmission.
    if (!this.lost && !this.#isHeld && (!isResubmission || !worker.isNative)) this.#signals.attach(this.#link, this.id);
    if (mode === "abort" && target === "NApp.join") this.#signals.send("abort").catch(() => {});
    try {
      const { payload: result, meta } = await response;
      this.isJoined = meta.isJoined;
      return this.#received(result);
    } catch (error) {
      convertValue(error, this.#options.convert);
      const isUnknown = !this.#hasOutcome && (target === "NApp.join" ? ["not-found"] : ["expired", "unknown-here"]).includes(error.kind);
      // To a resubmission, `expired` means that the job has succeeded, and so was not aborted.
      if (isUnknown && mode === "abort" && this.#isJoin) throw new RequestError("processor-failed", ABORTED);
      if (!isUnknown || mode !== "join") throw scheduling && !this.#hasOutcome && !this.#isConfirmed ? explainRefusal(error) : error;
      // The link may have replayed the request to a worker that restarted without a store.
      if (this.#submission.mode(this.#link.peer) !== "join") throw new RequestError("session-lost");
      throw error.kind === "unknown-here" ? error : new RequestError("processor-failed", EXPIRED);
    }
  }

  #finish(error) {
    this.#isFinished = true;
    this.#unwatchSignal?.();
    if (error instanceof RequestError && this.#isInDoubt) noteEarlierAttempt(error);
    if (this.#isHeld) this.lost ??= error.reason;
    this.#isAnswered = !error || error.reason === "processor-failed";
    this.#signals.close(error ?? new RequestError("session-lost", { error: "the job finished before the signal could be delivered" }));
    this.end();
    this.release();
    if (this.#resumption) call(this.onresume, this.#resumption);
  }

  /** Whether a request that could start the job was transmitted and lost, and no later one has brought its outcome. */
  get #isInDoubt() {
    const first = this.#submission.id;
    return !this.#isJoin && !this.#hasOutcome && first !== undefined && (this.lost !== undefined || first !== this.id);
  }

  /** A job that was submitted and forgotten must not vanish silently. */
  #warnIfUnnoticed(error) {
    const hasRun = error.reason === "processor-failed" && error.kind !== "not-found" && !error.payload?.isUnavailable;
    const isLost = this.isUnconfirmed && !hasRun;
    if (isLost) this.#link.reportUnaccepted(this.name, this.#options.key, error);
    this.#link.unconfirmed?.delete(this, isLost ? error : undefined);
  }

  /** The worker is online again; an error if it will not be, or not in time. */
  async #back(error, until) {
    if (!this.#isWanted) throw error;
    const controller = new AbortController();
    this.#stopReconnecting = () => controller.abort(error);
    // The worker may have refused this app since the request was lost.
    const isRefused = () => MAY_COME_BACK.has(error.reason) && this.#link.admissionError;
    const expire = () => controller.abort(isRefused() ? this.#link.errorOf(error.reason, { mayHaveRun: error.mayHaveRun }) : error);
    const timer = until === Infinity ? undefined : new Deadline(expire, Math.min(until - performance.now(), MAX_TIMER));
    return this.#link.awaitOnline(controller.signal, this.#login).finally(() => timer?.cancel());
  }

  /** Whether the application reads the job, or has given it something to deliver. */
  get #isWanted() {
    return !this.#isCancelled && (!this.#isDetached || this.#submission.isAborted || !this.#signals.isEmpty);
  }

  /** Ends the request of a detached handle as soon as its job can do without it (specification, section 8.4). */
  #abandonIfUnwanted() {
    const { key } = this.#options;
    if (this.#isWanted || this.#isFinished || !key) return;
    if (this.lost) return this.#stopReconnecting?.();
    if (!this.#isJoin && (!this.#isRequestAccepted || this.#link.retainCall(this.id, this.name, key))) return;
    this.#isAbandoned = true;
    this.#holding?.abort(new RequestError("detached"));
    this.#link.dropCall(this.id, new RequestError("detached"));
  }

  /** Ends the request without waiting for the worker. A keyed job that may have arrived continues there, since others may have joined it. */
  #cancel(reason) {
    const wasSent = this.#link.wasSent(this.id);
    this.#rejectResponse(reason);
    if (this.#options.key && (wasSent || this.#submission.id !== undefined)) return this.detach();
    this.#isCancelled = this.#isDetached = true;
    this.#unwatchSignal?.();
    this.discard();
    if (wasSent) this.#link.signal(this.id, "abort");
    const error = new RequestError("detached");
    this.#holding?.abort(error);
    this.#link.withdrawCall(this.id, error);
    this.#stopReconnecting?.();
  }

  /** Resolves once the job no longer depends on this caller. Without a key, or at a worker that ignores keys, that is its success. */
  async accepted() {
    this.#isAwaited = true;
    await Promise.race([this.#acceptance, this.#response]);
  }

  /** The result. Rejects with a `RequestError`. The worker does not wait any more for parts of it to be read. */
  response() {
    this.#isAwaited = true;
    this.release();
    return this.#response;
  }

  /** Stops following the job without aborting it. */
  detach() {
    if (this.hasEnded) return;
    this.#isDetached = true;
    this.#unwatchSignal?.();
    this.discard();
    this.#rejectResponse(new RequestError("detached"));
    this.#abandonIfUnwanted();
  }

  /** The property `key` cannot tell the two cases apart, because a job without a key has a derived one. */
  [LEAVE]() {
    if (this.#options.key) this.detach();
    else if (!this.hasEnded) this.#cancel(new RequestError("detached"));
  }

  /** Its loop was left: the worker does not wait any more for parts of its result to be read. */
  left() {
    this.release();
  }

  /** Gives the job some input. Completes when it is acknowledged; for a keyed job it waits for an unreachable worker. */
  signal(value) {
    return this.#steer("normal", value);
  }

  pause() {
    return this.#steer("pause");
  }

  resume() {
    return this.#steer("resume");
  }

  async abort() {
    const { key } = this.#options;
    this.#isAborted = true;
    if (this.#holding && !key && !this.#submission.isStored) return this.#abortUnkeyed();
    // A hub stores a job without a key too.
    if (this.#isFinished || this.#isAbandoned || (!key && !this.#submission.isStored)) return this.#steer("abort");
    this.#submission.isAborted = true;
    const ended = this.#outcome.catch((error) => {
      if (!this.#isAnswered) throw error;
    });
    const confirmed = this.#steer("abort").then(() => this.#submission.isStored && this.#abortConfirmed, () => ended);
    await Promise.race([confirmed, ended]);
  }

  /** A job that is held, or is given back later, ends without a worker. */
  async #abortUnkeyed() {
    this.#holding.abort(new RequestError("processor-failed", ABORTED));
    await this.#steer("abort").catch((error) => {
      if (!this.#isHeld) throw error;
    });
  }

  #steer(kind, value) {
    return this.#sendSignal(kind, value).catch(rejectCooperatively);
  }

  async #sendSignal(kind, given) {
    const value = given === undefined ? given : this.#convert(given);
    if (!this.#link.allows(this.#login)) throw new RequestError("user-changed");
    // The value is copied, because the signal may be encoded much later.
    const copy = () => (value === undefined ? undefined : new Encoded(value));
    const isFollowed = !this.#isFinished && !this.#isAbandoned;
    if ((this.#options.key || this.#holding) && isFollowed) return this.#signals.send(kind, copy()).finally(() => this.#abandonIfUnwanted());
    if (this.lost) throw new RequestError(this.lost);
    // After a timeout nothing follows the job, and a new session would acknowledge the signal without delivering it.
    if (!isFollowed && !this.#isAnswered && this.#session && this.#session !== this.#link.peer.link) throw new RequestError("session-lost");
    if (this.#isAbandoned) return this.#signalByJoining(kind, copy());
    const error = await new Promise((resolve) => this.#link.signal(this.id, kind, value, resolve));
    if (error) throw error;
  }

  /** A worker acknowledges a signal for a request that has ended, but does not deliver it. */
  async #signalByJoining(kind, value) {
    const job = new Job(this.#link, "NApp.join", this.name, { key: this.#options.key, login: this.#login });
    job.release();
    try {
      await job.accepted();
      await (kind === "abort" ? job.abort() : job.#steer(kind, value));
    } catch (error) {
      if (!job.#hasOutcome) throw error;
    } finally {
      job.detach();
    }
  }

  // The link calls the following methods.

  /** Whether the job can still be lost although it is wanted, and the application would not learn of that. */
  get isUnconfirmed() {
    const isNoticed = this.#isCancelled || (this.#isAwaited && !this.#isDetached);
    return !(isNoticed || this.#hasArrived || this.#isAborted || this.#isJoin);
  }

  /** Whether a transmitted request must not be replayed to a new instance of the worker, whatever the options are. */
  get isAtMostOnce() {
    return this.#options.isAtMostOnce === true;
  }

  /** Returns whether the worker is to end the request. The one that may have created the job stays. */
  timedOut() {
    // The signals of a resubmission may still wait for its acceptance.
    if (this.#link.wasSent(this.id)) this.#signals.sendConfirmed(this.#link, this.id);
    const isJoiner = this.#isJoin || this.isCreated === false;
    this.#isAbandoned = Boolean(this.#options.key) && isJoiner && !this.#submission.isAborted;
    return this.#isAbandoned;
  }

  push(value, taken, size) {
    this.#hasArrived = true;
    super.push(this.#received(value), taken, size);
  }

  /** Milliseconds between the heartbeats that the last status asked for, or `Infinity`. */
  get probeInterval() {
    return this.#probeInterval;
  }

  requested(id) {
    this.id = id;
    this.lost = undefined;
    this.#isHeld = this.#wasQueued = false;
  }

  transmitted(id, worker) {
    this.#submission.id ??= id;
    this.#session = worker.link;
    if (worker.isNative) return;
    this.missed = undefined;
    this.#hasPartNumbers = false;
  }

  /** The response has arrived. That of a finished job comes without a status. */
  answered({ seq, isJoined }) {
    if (seq !== undefined) this.count(seq);
    this.#hasOutcome = isJoined !== undefined;
    if (isJoined === false) this.isCreated = true;
    // A resubmission also joins the job that its first request has started.
    if (isJoined && this.#submission.id === this.id) this.isCreated ??= false;
  }

  /** The request has ended without a response. */
  lose(reason) {
    this.lost = reason;
    this.#signals.detach();
    if (MAY_COME_BACK.has(reason)) this.restart();
  }

  /** Queues a partial result. `consumed` lets the worker continue. */
  takePart(value, consumed) {
    if (!this.#parts.count() && this.#options.skipRepeats) return consumed();
    const resumption = this.#resumption;
    this.#resumption = undefined;
    this.keep(value, () => {
      if (resumption) call(this.onresume, resumption);
      consumed();
    });
  }

  /** The worker tells how the job stands. */
  stands({ nextPart, isCreated, probeMs, ...state }) {
    this.#probeInterval = probeMs === undefined ? Infinity : Math.min(Math.max(probeMs, MIN_PROBE_INTERVAL), MAX_PROBE_INTERVAL);
    if (isCreated !== undefined) this.isCreated ||= isCreated;
    const resumption = nextPart === undefined ? undefined : this.#parts.resumeAt(nextPart);
    if (resumption) this.#resumption = { ...(this.#resumption ?? resumption), next: nextPart };
    if (state.isAccepted) {
      this.#hasArrived = this.#isRequestAccepted = true;
      this.#confirmAcceptance();
      this.#submission.accepted(this.#link.peer, state.isStored === true);
      this.#signals.attach(this.#link, this.id);
    }
    if (mayBeQueued(state)) this.#wasQueued = true;
    if (state.isStored) this.#isConfirmed = true;
    if (state.isAborted) this.#confirmAbort();
    // What was accepted once is so for good.
    this.state = { ...state, isAccepted: this.state.isAccepted || state.isAccepted !== false };
    if (this.#isDetached) this.#abandonIfUnwanted();
    else call(this.onstate, this.state);
  }
}

keepUnproxied(Job, "Job");
if (Symbol.dispose) Job.prototype[Symbol.dispose] = Job.prototype.detach;

/**
 * A job that is paused before its start has no place in the queue.
 * @param {{ place?: number, isPaused?: boolean }} state
 */
function mayBeQueued({ place, isPaused }) {
  return place !== undefined || isPaused === true;
}
