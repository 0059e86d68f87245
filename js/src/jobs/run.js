// A handler at work for others.

import { GivenUp, onAbort } from "./abandon.js";
import { Encoded, decode } from "../wire/cbor.js";
import { ABANDONED, RECALLED } from "../base/error.js";
import { Stream } from "../base/stream.js";
import { Turn } from "../base/turn.js";

/** The message of `signal.reason` for each `kind`. */
const INTERRUPTIONS = {
  aborted: "the job was aborted",
  cancelled: "the request was cancelled because its caller is gone",
  stopped: "the caller has stopped reading the output",
  superseded: "the hub has withdrawn this attempt",
  terminated: "the worker is shutting down",
};

/** Encodes the payload of a response once for all callers, and so that the handler cannot change it. Throws if that is impossible. */
export function seal(outcome) {
  return { ...outcome, payload: new Encoded(outcome.payload) };
}

/** Returns an outcome as a link's user may see it (specification, rule 20.5.2). */
export function shownTo(link, outcome) {
  return outcome.withheld && link.isOutsider ? { ...outcome, payload: outcome.withheld } : outcome;
}

/** What a handler knows beside its argument. */
export class Run {
  #callers = new Set();
  #abort = new AbortController();
  #givenUp;
  #draining;
  #unwatchDrain;
  #isAnswered = false;
  #inputs = new Stream();
  /** The newest report, as `{ value, size }`. */
  #latest;
  /** How it stands, as its callers were told. */
  #state;
  /** While it is paused: a promise, and what fulfils it. */
  #pause;
  #reporter;
  #turn = new Turn();
  /** Functions to call when the handler pauses or ends. */
  onhalt = new Set();
  /** Called when the handler is told to pause or stop, so that a wait for a stream can act as a pause point. */
  oncontrol;
  /** @type {(() => void) | undefined} Called when `draining` fires, and so only for a handler that has asked for that signal. */
  ondrain;
  /** @type {(() => void) | undefined} Called when a job with streams has outlived its caller's timeout. */
  onoverdue;
  /** @type {(() => void) | undefined} Called when a handler without a key has lost its request. */
  onlinger;
  /** Whether the caller's timeout is what aborted the job. */
  isOverdue = false;
  /** Whether it is a job without a hub that has not started, and that its caller may therefore send elsewhere. */
  isReturnable = false;

  /** `attempt` is `{ number, checkpoint, reporter }` under a hub. */
  constructor(request, link, attempt) {
    const { kind, key, limit, headers = {} } = request;
    this.attempt = attempt?.number ?? 1;
    this.lastCheckpoint = attempt?.checkpoint;
    this.#reporter = attempt?.reporter;
    // Handlers destructure their context.
    for (const method of ["progress", "pausePoint", "checkpoint", "log"]) this[method] = this[method].bind(this);
    this.kind = kind;
    /** The link to the app that asked first, and its name. */
    this.link = link;
    this.caller = link.app;
    /** The user who asked first. The link may pass to another. */
    this.submitter = link.user;
    this.user = link.user.role === "verified" ? link.user.name : undefined;
    this.key = key;
    // One without a key ends with its caller, who is not to rely on it.
    this.#state = { isAccepted: key !== undefined };
    this.headers = headers;
    /** Until when it waits, in milliseconds as `Date.now()` has them, if it has told. */
    this.deadline = limit === undefined || key ? undefined : Date.now() + limit;
    this.#givenUp = new GivenUp(key ? undefined : limit);
  }

  get isPaused() {
    return this.#state.isPaused === true;
  }

  /** Whether `proceed` would wait or reject. */
  get mustHalt() {
    return this.#pause !== undefined || this.signal.aborted;
  }

  /** Whether the caller's timeout has expired. That never holds for a keyed job. */
  get hasExpired() {
    return this.#givenUp.hasExpired;
  }

  get latest() {
    return this.#latest;
  }

  hasCaller(link) {
    return [...this.#callers].some((caller) => caller.link === link);
  }

  /** Resolves when the hub has committed the value. */
  async checkpoint(value = null) {
    // The value is copied, because it may be sent much later.
    const copy = new Encoded(value);
    await this.#reporter?.checkpoint(copy);
    this.lastCheckpoint = decode(copy.bytes);
  }

  log(text) {
    this.#reporter?.log(String(text));
  }

  /** Whether an online app other than that of `link` waits for the response. */
  hasOtherCallers(link) {
    return [...this.#callers].some((caller) => caller.link !== link && caller.link.state === "online");
  }

  /** Fires when the handler should stop: it was told to, or nobody waits for it any more. */
  get signal() {
    return this.#abort.signal;
  }

  /** Fires with `signal`, and also at the deadline or when the caller drops the call. */
  get givenUp() {
    return this.#givenUp.signal;
  }

  /** Fires when this app begins to drain. Each handler has its own signal, so that its listeners end with it. */
  get draining() {
    if (!this.#draining) {
      const [own, shared] = [(this.#draining = new AbortController()), this.link.draining];
      const fire = () => {
        own.abort(shared.reason);
        this.ondrain?.();
      };
      if (shared.aborted) fire();
      else if (!this.#isAnswered) this.#unwatchDrain = onAbort(shared, fire);
    }
    return this.#draining.signal;
  }

  /** A caller has dropped its request. A job that has started does not depend on being awaited, but only a keyed one can do without its request. */
  abandon(link, id) {
    if (this.kind === "ability") this.#givenUp.drop();
    if (!this.key && this.isReturnable) {
      this.answer(RECALLED);
      this.stop("cancelled");
    }
    if (!this.key) return;
    for (const caller of this.#callers) {
      if (caller.link !== link || caller.id !== id) continue;
      this.#callers.delete(caller);
      caller.cancelStatus?.();
      return link.respond(id, { ...ABANDONED, kind: this.kind, report: caller.report });
    }
  }

  /** What the callers send while it runs: `for await (const value of context.inputs)`. */
  get inputs() {
    return this.#inputs;
  }

  /** Tells whoever asked how far the job is. Updates are dropped only while the backlog is full; the newest always arrives. */
  progress(value) {
    // A copy, which the handler does not change. What cannot be sent is his error, and not that of whoever asks later.
    const copy = value === undefined ? undefined : new Encoded(value);
    this.#latest = { value: copy, size: copy?.length ?? 0 };
    for (const caller of this.#callers) this.#report(caller);
  }

  /** Lets I/O and timers run about once a millisecond, and waits while the job is paused. What a handler yields is such a point, too. */
  pausePoint() {
    const givesWay = !this.mustHalt && this.#turn.isOver;
    return givesWay ? this.#turn.giveWay().then(() => this.proceed()) : this.proceed();
  }

  /** Completes at once, or when the job is resumed. Rejects if the handler should stop. */
  async proceed() {
    if (this.#pause) {
      const { isAccepted } = this.#state;
      this.#tell({ isAccepted, isPaused: true });
      for (const notify of this.onhalt) notify();
      while (this.#pause) await this.#pause.promise;
      this.#tell({ isAccepted });
    }
    this.signal.throwIfAborted();
  }

  /** Attaches a request. For a keyed job, `isCreated` is whether its submission started the job. */
  join(link, id, { isJoined = false, isCreated } = {}) {
    // `heldBy` names the limit that holds back the newest progress update.
    const caller = { link, id, isJoined, isCreated, items: 0, heldBy: undefined };
    this.#callers.add(caller);
    link.runs(id, this);
    if (this.key) this.#sendStatus(caller);
    if (this.#latest) this.#report(caller);
  }

  /** These requests of a link have ended. The handler goes on if somebody else waits, or if it has a key. */
  leave(link, ids) {
    for (const caller of this.#callers) {
      if (caller.link !== link || !ids.has(caller.id)) continue;
      this.#callers.delete(caller);
      caller.cancelStatus?.();
    }
    if (this.#callers.size > 0 || this.key) return;
    this.onlinger?.();
    this.stop("cancelled");
  }

  /** There is room again: the newest report goes out if it was skipped. */
  catchUp(link) {
    for (const caller of this.#callers) if (caller.link === link && caller.heldBy) this.#send(caller);
  }

  /** Handles a signal. `hold` charges an input to its sender, and returns the function that ends the charge. */
  receive(kind, payload, hold) {
    if (kind === "normal") this.#inputs.keep(payload, hold());
    if (kind === "pause" && !this.signal.aborted) {
      this.#pause ??= gate();
      this.oncontrol?.();
    }
    if (kind === "resume") this.#resume();
    if (kind === "abort") this.stop("aborted");
  }

  /** Gives everybody who waits the answer, and before it the report that he has not had yet. */
  answer(outcome) {
    this.#isAnswered = true;
    this.#unwatchDrain?.();
    this.#givenUp.close();
    this.#inputs.end();
    this.#inputs.release();
    for (const caller of this.#callers) {
      const { link, id, isJoined, items } = caller;
      if (caller.heldBy) this.#send(caller);
      caller.cancelStatus?.();
      const told = this.kind === "event" && { seq: items, isJoined: this.key && isJoined };
      link.respond(id, { ...shownTo(link, outcome), ...told, kind: this.kind, report: caller.report });
    }
    this.#callers.clear();
    for (const notify of this.onhalt) notify();
  }

  stop(reason, message = INTERRUPTIONS[reason]) {
    this.#inputs.end();
    const error = new Error(message);
    this.#abort.abort(Object.assign(error, { kind: reason }));
    this.#givenUp.fire(error);
    this.oncontrol?.();
    this.#resume();
  }

  #resume() {
    const pause = this.#pause;
    this.#pause = undefined;
    pause?.open();
  }

  #tell(state) {
    this.#state = state;
    for (const caller of this.#callers) this.#sendStatus(caller);
  }

  /** At most one status is unanswered for each caller. Changes in the meantime are merged into the next. */
  #sendStatus(caller) {
    if (caller.cancelStatus || caller.status === this.#state) return;
    caller.status = this.#state;
    caller.cancelStatus = caller.link.tell(caller.id, { ...this.#state, isCreated: caller.isCreated }, () => {
      caller.cancelStatus = undefined;
      this.#sendStatus(caller);
    });
  }

  #report(caller) {
    caller.items += 1;
    // The update that was held back is lost only now that a newer one replaces it.
    if (caller.heldBy) caller.link.reportDrop(caller.heldBy);
    caller.heldBy = caller.link.exceededLimit(this.#latest.size);
    if (!caller.heldBy) return this.#send(caller);
    caller.link.fallsBehind(this);
  }

  #send(caller) {
    caller.heldBy = undefined;
    caller.report = caller.link.report(caller.id, this.#latest.value, caller.items - 1, caller.report);
  }
}

function gate() {
  let open;
  const promise = new Promise((resolve) => (open = resolve));
  return { promise, open };
}
