// What an app does for others.

import { ABANDON } from "../jobs/abandon.js";
import { Attempts } from "./attempts.js";
import { digest } from "./digest.js";
import { ABORTED, DEADLINE_EXCEEDED, DRAINING, EXPIRED, UNSUPPORTED, failure, unsupportedStreams } from "../base/error.js";
import { KeyedJobs } from "./keyed.js";
import { PROTOCOL } from "../base/limits.js";
import { Listing } from "./listing.js";
import { allows } from "../base/names.js";
import { Run, seal } from "../jobs/run.js";
import { OPEN } from "../wire/segment.js";
import { Slots } from "./slots.js";
import { enforceLimit, runWithStreams } from "../jobs/streamrun.js";
import { fits, parsePayload } from "../wire/validation.js";

/** How `NApp.locate` names the states of a keyed job. */
const LOCATED = { active: "active", succeeded: "succeeded", failed: "ended", aborted: "ended" };

const KEYED_STREAMS = "a job with streams cannot have a key or run under a hub";

export class Handlers {
  #tables = { ability: new Map(), event: new Map() };
  /** Jobs with a key that run, or whose answers are kept. */
  #keyed;
  #attempts;
  #listing;
  #hubs;
  /** Handlers that are running or queued. */
  #unfinished = 0;
  #isDraining = false;
  #draining = new AbortController();
  /** Conditions that a drain waits for, as `{ isMet, resolve }`. */
  #awaited = new Set();
  #napp;

  constructor(napp, { hubs, operators = [] }) {
    if (![hubs ?? [], operators].every(Array.isArray)) throw new TypeError("`hubs` and `operators` must be arrays of app ids");
    this.#napp = napp;
    this.#hubs = hubs;
    this.#attempts = new Attempts(napp, () => this.#checkDrained());
    this.#listing = new Listing(operators);
    this.#keyed = new KeyedJobs(napp.limits, (limit) => napp.warn({ name: "napp:internal:job:warning", reason: "result-evicted", limit }));
  }

  add(kind, name, handler, { description = name, atMost }, { hasStreams = false, takesInput = false } = {}) {
    if (name === ABANDON) throw new RangeError(`the name \`${ABANDON}\` is reserved`);
    if (atMost !== undefined && !(Number.isInteger(atMost) && atMost > 0 && atMost < 2 ** 32)) {
      throw new RangeError("`atMost` must be a positive 32-bit integer");
    }
    const slots = this.#tables[kind].get(name)?.slots ?? new Slots();
    slots.resize(atMost ?? Infinity);
    this.#tables[kind].set(name, { name, handler, description, atMost, slots, hasStreams, takesInput });
  }

  /** Refuses new work, and hands back the attempts that have not started. Resolves when all handlers have returned. */
  finish() {
    this.#beginDrain();
    this.#attempts.interrupt(({ name, run }) => this.#tables.event.get(name).slots.isWaiting(run));
    return this.#until(() => this.#unfinished === 0);
  }

  /** Refuses new work and interrupts attempts. Resolves when all handlers have returned and the hubs have committed the ends. */
  drain() {
    this.#beginDrain();
    this.#attempts.interrupt();
    return this.#until(() => this.#unfinished === 0 && this.#attempts.size === 0);
  }

  /** Whether there is a job or an outcome, which a dispatcher or a hub would run again if it could not ask. */
  get hasWork() {
    return this.#keyed.size > 0 || this.#attempts.size > 0 || [...this.#tables.event.values()].some(({ slots }) => slots.isInUse);
  }

  get draining() {
    return this.#draining.signal;
  }

  #beginDrain() {
    this.#isDraining = true;
    this.#draining.abort(Object.assign(new Error(DRAINING.payload.error), { kind: "draining" }));
  }

  /** Resolves with whether the condition was met before the app closed. */
  #until(isMet) {
    return new Promise((resolve) => {
      this.#awaited.add({ isMet, resolve });
      this.#checkDrained();
    });
  }

  #checkDrained() {
    for (const awaited of this.#awaited) {
      if (!awaited.isMet() && !this.#napp.isClosed) continue;
      this.#awaited.delete(awaited);
      awaited.resolve(awaited.isMet());
    }
  }

  /** Stops the attempts of the hubs whose links `isLost` selects, because this app will not get back to them. Returns as `close` does. */
  cancel(isLost, reason) {
    return this.#attempts.cancel(isLost, reason);
  }

  /** Stops all attempts. Returns a function to call after the goodbyes, which reports the outcomes that no hub has received. */
  close() {
    this.#checkDrained();
    this.#keyed.close();
    return this.#attempts.close();
  }

  get #isAccepting() {
    return !this.#isDraining && !this.#napp.isClosed;
  }

  get #health() {
    const { discardedResults } = this.#attempts;
    return { ...(discardedResults > 0 && { discardedResults }), ...(this.#isDraining && { isDraining: true }) };
  }

  get decl() {
    const declared = (table) => Array.from(table, ([name, { description, atMost }]) => ({ name, description, ...(atMost && { atMost }) }));
    return { events: declared(this.#tables.event), abilities: declared(this.#tables.ability) };
  }

  /** Runs the handler of a request, or says that there is none. */
  serve(link, request) {
    const { id, kind, target, key } = request;
    if (target === "NApp.submit") return link.respond(id, { ...UNSUPPORTED, kind });
    if (kind === "event" && target === OPEN) return this.#serveStreams(link, request);
    if (kind === "event" && key) return this.#serveKeyed(link, request);
    if (target === "NApp.health") return link.respond(id, { kind, payload: this.#health });
    if (target === "NApp.locate") return this.#locate(link, request);
    if (target === "NApp.supersede") return this.#supersede(link, request);
    if (target === "NApp.lease") return this.#lease(link, request);
    if (target === "NApp.jobs") return link.respond(id, { kind, payload: this.#listing.list(link) });
    if (target === "NApp.steer") return this.#control(link, request);
    this.#serveUnkeyed(link, request, target);
  }

  #serveStreams(link, request) {
    const { id, kind, key, payload } = request;
    if (key) return link.respond(id, { ...unsupportedStreams(KEYED_STREAMS), kind });
    const opening = Array.isArray(payload) && payload.length === 2 ? parsePayload(OPEN, payload[0]) : undefined;
    if (!opening) return link.refuse(id, { kind, reason: "malformed" });
    this.#serveUnkeyed(link, { ...request, opening, payload: payload[1] }, opening.name);
  }

  #serveUnkeyed(link, request, name) {
    const { id, kind } = request;
    if (this.#isDraining) return link.respond(id, { ...DRAINING, kind });
    const handler = this.#handler(link, request, name);
    if (!handler) return;
    const run = new Run({ ...request, key: undefined }, link);
    run.join(link, id);
    this.#work(run, handler, request, (_, outcome) => run.answer(outcome));
  }

  /** Returns a handler, or responds that there is none for this form of request. */
  #handler(link, request, name = "") {
    const handler = this.#tables[request.kind].get(name);
    if (!handler) notFound(link, request, `no ${request.kind === "event" ? "job" : "ability"} handler registered for '${shorten(name)}'`);
    const mismatch = handler && streamMismatch(handler, request);
    return mismatch ? void link.respond(request.id, { ...unsupportedStreams(mismatch), kind: request.kind }) : handler;
  }

  #serveKeyed(link, request) {
    const { id, kind, key } = request;
    if (!fits(key, PROTOCOL.maxKeyBytes)) {
      const error = `a job key may have at most ${PROTOCOL.maxKeyBytes} bytes`;
      return link.respond(id, { kind, isOk: false, whyNotOk: "processor-rejected", payload: { error } });
    }
    if (this.#attempts.join(link, request)) return;
    if (request.target === "NApp.attempt") return this.#startAttempt(link, request);
    const { name, mode, submission, argument } = parseKeyed(request) ?? {};
    if (!mode) return link.refuse(id, { kind, reason: "malformed" });
    const handler = this.#handler(link, request, name);
    if (!handler) return;
    const keyed = { name, key, mode, submission, digest: mode === "watch" ? undefined : digest(argument) };
    const job = this.#keyed.get(name, key);
    switch (this.#keyed.decide(keyed)) {
      case "start": {
        if (this.#isDraining) return link.respond(id, { ...DRAINING, kind });
        const limit = this.#keyed.exceededLimit(link.source);
        if (limit) return link.refuse(id, { kind, reason: "limit-reached", limit });
        const run = new Run(request, link);
        const started = this.#keyed.add(keyed, link.source, run);
        run.join(link, id, { isCreated: true });
        return void this.#work(run, handler, { ...request, payload: argument }, (state, outcome) => {
          const sealed = seal(outcome);
          this.#keyed.finish(started, state, sealed);
          run.answer({ ...sealed, onacked: () => (started.isReported = true) });
        });
      }
      case "join": {
        if (mode === "abort") job.run.receive("abort");
        const [creator] = job.submissions;
        return job.run.join(link, id, { isJoined: true, isCreated: submission === creator });
      }
      case "outcome":
        return link.respond(id, { ...job.outcome, kind, isJoined: true, onacked: () => (job.isReported = true) });
      case "retain-aborted":
        this.#keyed.finish(this.#keyed.add(keyed, link.source), "aborted", seal(failure(ABORTED)));
        return link.respond(id, { ...failure(ABORTED), kind, isJoined: job !== undefined });
      case "key-in-use":
        return link.respond(id, { kind, isOk: false, whyNotOk: "key-in-use" });
      case "expired":
        return link.respond(id, { ...failure(EXPIRED), kind });
      case "not-found":
        return notFound(link, request, `no job \`${name}\` with the key \`${key}\` is known here`);
    }
  }

  /** A hub supplies the checkpoints that handlers trust, so by default an app that dialled this one cannot act as a hub. */
  #isHub(link) {
    return this.#hubs ? allows(this.#hubs, link.app) : link.via !== undefined || this.#napp.redials(link);
  }

  #startAttempt(link, request) {
    const { id, kind, target, payload } = request;
    if (!this.#isHub(link)) return link.refuse(id, { kind, reason: "forbidden" });
    const [header, argument, checkpoint] = Array.isArray(payload) ? payload : [];
    const job = parsePayload(target, header);
    if (!job) return link.refuse(id, { kind, reason: "malformed" });
    if (!this.#isAccepting) return link.respond(id, { ...DRAINING, kind });
    const limit = this.#attempts.exceededLimit(link);
    if (limit) return link.refuse(id, { kind, reason: "limit-reached", limit });
    const handler = this.#handler(link, request, job.name);
    if (!handler) return;
    const attempt = this.#attempts.add(link, request, job, checkpoint);
    attempt.run.join(link, id);
    this.#work(attempt.run, handler, { ...request, payload: argument }, (_, outcome) => this.#attempts.finish(attempt, outcome));
  }

  #lease(link, { id, kind, target, payload }) {
    if (!this.#isHub(link)) return link.refuse(id, { kind, reason: "forbidden" });
    const lease = parsePayload(target, payload);
    if (!lease) return link.refuse(id, { kind, reason: "malformed" });
    link.respond(id, { kind, payload: { isAccepting: this.#isAccepting, canStop: true, attempts: this.#attempts.renew(link, lease) } });
  }

  /** The request is a `Run`, so that it counts against `maxRequests` and ends with its session. */
  #control(link, { id, kind, target, payload, size }) {
    const signal = parsePayload(target, payload);
    if (!signal) return link.refuse(id, { kind, reason: "malformed" });
    const run = new Run({ kind }, link);
    run.join(link, id);
    this.#listing.control(link, { ...signal, input: payload.payload, size }).then((outcome) => run.answer(outcome));
  }

  #locate(link, { id, kind, target, payload }) {
    const { name, keys } = parsePayload(target, payload) ?? {};
    if (!keys) return link.refuse(id, { kind, reason: "malformed" });
    const isOffered = this.#tables.event.has(name);
    const jobs = keys.map((key) => (isOffered && LOCATED[this.#keyed.get(name, key)?.state]) || "unknown");
    link.respond(id, { kind, payload: { isAccepting: this.#isAccepting && !this.#keyed.exceededLimit(link.source), jobs } });
  }

  /** Another worker has taken over the job. */
  #supersede(link, { id, kind, target, payload }) {
    const { name, key } = parsePayload(target, payload) ?? {};
    if (!key) return link.refuse(id, { kind, reason: "malformed" });
    const job = this.#keyed.get(name, key);
    if (job?.run && !job.run.hasOtherCallers(link)) {
      this.#keyed.supersede(job);
      job.run.receive("abort");
    }
    link.respond(id, { kind });
  }

  /** Runs a handler when a slot is free, and passes the final state and the outcome to `answer`. */
  async #work(run, entry, request, answer) {
    const { name, handler, slots, hasStreams } = entry;
    const { id, payload: argument, size, limit } = request;
    const free = run.link.account.hold(size);
    const cancelLimit = hasStreams && limit !== undefined ? enforceLimit(run, limit) : undefined;
    let stage = "succeeded";
    this.#unfinished += 1;
    if (run.kind === "event") this.#listing.add(run, { id, name, slots });
    try {
      const queued = slots.acquire(run);
      if (queued) {
        run.isReturnable = request.target !== "NApp.attempt";
        // Giving way here would let a later job start first.
        await queued.then(() => run.proceed());
        run.isReturnable = false;
        // An unregister may have returned it since `proceed` resolved.
        run.signal.throwIfAborted();
        // A keyed job outlives its requests, but its callers take it to this app's successor.
        if (run.key && this.#napp.isClosed) {
          stage = "failed";
          return answer("failed", DRAINING);
        }
      }
      const result = hasStreams ? runWithStreams(run, entry, request) : handler(argument, run);
      const isSteps = typeof result?.[Symbol.asyncIterator] === "function";
      const payload = await (isSteps ? finish(run, result) : result);
      answer("succeeded", { payload: payload === undefined ? null : payload });
    } catch (error) {
      const { aborted, reason } = run.signal;
      stage = reason?.kind === "aborted" ? "aborted" : "failed";
      answer(aborted ? "aborted" : "failed", failureOf(request, run.isOverdue ? DEADLINE_EXCEEDED : describe(error, run.signal)));
      if (run.key && !aborted) this.#napp.warn({ name: "napp:internal:job:warning", reason: "failed", app: run.caller, key: run.key, error });
    } finally {
      cancelLimit?.();
      free();
      slots.release(run);
      this.#listing.end(run, stage);
      this.#unfinished -= 1;
      this.#checkDrained();
    }
  }
}

/** Returns what a keyed request asks for, or `undefined` if it is malformed. */
function parseKeyed({ id, target, payload }) {
  if (target === "NApp.join") return typeof payload === "string" ? { name: payload, mode: "watch" } : undefined;
  if (target !== "NApp.resubmit") return { name: target, mode: "unmarked", submission: `0:${id}`, argument: payload };
  const mark = Array.isArray(payload) && payload.length === 2 ? parsePayload(target, payload[0]) : undefined;
  return mark && { name: mark.name, mode: mark.mode, submission: `${mark.retry ?? 0}:${mark.id}`, argument: payload[1] };
}

/**
 * Returns the payload for what a handler threw. Callers and hubs act on its `kind`, so that must be about this job: the kind of a failed
 * request is not, and only the job's own signal shows that it was aborted.
 */
function describe(error, signal) {
  const interruption = signal.reason?.kind;
  try {
    // By name, because the error may come from another copy of this package.
    const isNested = error?.name === "RequestError";
    const isOwnKind = !isNested && typeof error?.kind === "string" && error.kind !== "aborted";
    // A message such as "the job was aborted" would be taken for this job's, too.
    const isAboutRequest = isNested && !interruption && (error.kind !== undefined || error.reason !== "processor-failed");
    const prefix = isAboutRequest ? "a request of the handler failed: " : "";
    return { error: prefix + String(error?.message ?? error), kind: isOwnKind ? error.kind : interruption };
  } catch {
    return { error: "the handler threw a value that cannot be converted to a string", kind: interruption };
  }
}

/** Returns why a request does not fit the streams of its handler, if so (specification, rule 17.1.4). */
function streamMismatch({ name, hasStreams, takesInput }, { opening, key }) {
  if (opening) return hasStreams ? undefined : `the job \`${name}\` has no streams: call it without them`;
  if (hasStreams && key) return KEYED_STREAMS;
  return takesInput ? `the job \`${name}\` takes a stream as input: call it with one` : undefined;
}

/** Marks `not-found` for a request with streams, whose caller would otherwise conclude that this app has none (rule 17.1.5). */
function failureOf({ opening }, payload) {
  return failure(opening && payload.kind === "not-found" ? { ...payload, isUnderstood: true } : payload);
}

function notFound(link, request, error) {
  link.respond(request.id, { ...failureOf(request, { error, kind: "not-found" }), kind: request.kind });
}

function shorten(name) {
  return name.length > 256 ? `${name.slice(0, 256)}…` : name;
}

/** Goes through the steps of a job: each is a report of progress, and a point at which it can be paused or ended. */
async function finish(run, steps) {
  for (;;) {
    const { value, done } = await steps.next();
    if (done) return value;
    run.progress(value);
    try {
      await run.pausePoint();
    } catch (error) {
      await steps.return();
      throw error;
    }
  }
}
