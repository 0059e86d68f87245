// What an app does for others.

import { ABANDON } from "../jobs/abandon.js";
import { Attempts } from "./attempts.js";
import { wellFormed } from "../wire/cbor.js";
import { Declaration } from "./declaration.js";
import { digest } from "./digest.js";
import { ABORTED, DEADLINE_EXCEEDED, DRAINING, EVICTED, EXPIRED, UNKNOWN_HERE, UNSUPPORTED, failure, unsupportedStreams } from "../base/error.js";
import { describe, isInternal } from "./failure.js";
import { KeyedJobs } from "./keyed.js";
import { PROTOCOL } from "../base/limits.js";
import { Listing } from "./listing.js";
import { prefixOf } from "../base/names.js";
import { Run, seal, shownTo } from "../jobs/run.js";
import { OPEN } from "../wire/segment.js";
import { Slots } from "./slots.js";
import { enforceLimit, runWithStreams } from "../jobs/streamrun.js";
import { hasPrincipal, ownerOf, scopeOf, subjectOf } from "../link/user.js";
import { fits, parsePayload } from "../wire/validation.js";

/** How `NApp.locate` names the states of a keyed job. */
const LOCATED = { active: "active", succeeded: "succeeded", failed: "ended", aborted: "ended" };
const FINISHED = ["succeeded", "failed", "aborted"];

const KEYED_STREAMS = "a job with streams cannot have a key or run under a hub";
const NOT_ADMITTED = "the app has not admitted this one, which may only respond to it";
const TRANSIENT_OWNER = "a key needs a user who can return, and this app's id was generated: give it a fixed name, or have the server's "
  + "`admit` return a `principal`";

/** Milliseconds between the console's lines about refused hubs. */
const HUB_LOG_INTERVAL = 60_000;

export class Handlers {
  #tables = { ability: new Map(), event: new Map() };
  /** Jobs with a key that run, or whose answers are kept. */
  #keyed;
  #attempts;
  #listing;
  #declaration;
  #hubLoggedAt = -Infinity;
  /** Handlers that are running or queued. */
  #unfinished = 0;
  /** Handlers that have outlived their requests, by the consumer that they count against (specification, rule 6.1.10). */
  #lingering = new Map();
  #isDraining = false;
  #draining = new AbortController();
  /** Conditions that a drain waits for, as `{ isMet, resolve }`. */
  #awaited = new Set();
  #napp;

  constructor(napp) {
    this.#napp = napp;
    this.#attempts = new Attempts(napp, () => this.#checkDrained());
    this.#listing = new Listing();
    this.#declaration = new Declaration(napp.limits.maxDeclBytes);
    this.#keyed = new KeyedJobs(napp.limits, (warning, text) => napp.warn({ name: "napp:internal:job:warning", ...warning }, text));
  }

  add(kind, name, handler, { description = name, atMost }, { hasStreams = false, takesInput = false } = {}) {
    if (name === ABANDON) throw new RangeError(`the name \`${ABANDON}\` is reserved`);
    if (atMost !== undefined && !(Number.isInteger(atMost) && atMost > 0 && atMost < 2 ** 32)) {
      throw new RangeError("`atMost` must be a positive 32-bit integer");
    }
    this.#declaration.set(kind, { name, description, ...(atMost && { atMost }) });
    const slots = this.#tables[kind].get(name)?.slots ?? new Slots();
    slots.resize(atMost ?? Infinity);
    this.#tables[kind].set(name, { name, handler, slots, hasStreams, takesInput });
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

  /** Returns how many handlers of a consumer still run although their requests have ended. */
  lingeringOf(source) {
    return this.#lingering.get(source)?.size ?? 0;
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
    const [{ discardedResults }, { forgottenKeys }] = [this.#attempts, this.#keyed];
    return Object.fromEntries(Object.entries({ discardedResults, forgottenKeys, isDraining: this.#isDraining }).filter(([, value]) => value));
  }

  get decl() {
    return this.#declaration.announced;
  }

  get fullDecl() {
    return this.#declaration.full;
  }

  /** Runs the handler of a request, or says that there is none. */
  serve(link, request) {
    const { id, kind, target, key } = request;
    if (link.user.role === "none" && target !== "NApp.health") return link.refuse(id, { kind, reason: "forbidden", error: NOT_ADMITTED });
    if (target === "NApp.submit") return link.respond(id, { ...UNSUPPORTED, kind });
    if (kind === "event" && target === OPEN) return this.#serveStreams(link, request);
    if (kind === "event" && key) return this.#serveKeyed(link, request);
    if (target === "NApp.health") return link.respond(id, { kind, payload: this.#health });
    if (target === "NApp.locate") return this.#locate(link, request);
    if (target === "NApp.supersede") return this.#supersede(link, request);
    if (target === "NApp.lease") return this.#lease(link, request);
    if (target === "NApp.jobs") return link.respond(id, { kind, payload: this.#listing.list(link) });
    if (target === "NApp.steer") return this.#control(link, request);
    const selection = target === "NApp.select" && parsePayload(target, request.payload);
    if (selection) return link.respond(id, { kind, payload: { applied: this.#deleteKeys(link, selection), skipped: 0, denied: 0 } });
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
    const { source } = link;
    run.join(link, id);
    run.onlinger = () => this.#lingering.set(source, (this.#lingering.get(source) ?? new Set()).add(run));
    this.#work(run, handler, request, (_, outcome) => {
      const lingering = this.#lingering.get(source);
      if (lingering?.delete(run) && lingering.size === 0) this.#lingering.delete(source);
      run.answer(outcome);
    });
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
    if (link.isHub && this.#attempts.join(link, request)) return;
    if (request.target === "NApp.attempt") return this.#startAttempt(link, request);
    const { name, mode, age, submission, argument } = parseKeyed(request) ?? {};
    if (!mode) return link.refuse(id, { kind, reason: "malformed" });
    const handler = this.#handler(link, request, name);
    if (!handler) return;
    const keyed = { scope: scopeOf(link.user), name, key, mode, age, submission, digest: mode === "watch" ? undefined : digest(argument) };
    const job = this.#keyed.get(keyed);
    switch (this.#keyed.decide(keyed)) {
      case "start": {
        if (this.#isDraining) return link.respond(id, { ...DRAINING, kind });
        // No later process could find the job, so repeating its key would run it again.
        if (link.hasGeneratedId && ownerOf(link.user) === link.app) return link.refuse(id, { kind, reason: "forbidden", error: TRANSIENT_OWNER });
        const limit = this.#keyed.exceededLimit(payerOf(link).source);
        if (limit) return link.refuse(id, { kind, reason: "limit-reached", limit });
        const run = new Run(request, link);
        const started = this.#keyed.add(keyed, payerOf(link), run);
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
        return link.respond(id, { ...shownTo(link, job.outcome), kind, isJoined: true, onacked: () => (job.isReported = true) });
      case "retain-aborted":
        this.#keyed.finish(this.#keyed.add(keyed, payerOf(link)), "aborted", seal(failure(ABORTED)));
        return link.respond(id, { ...failure(ABORTED), kind, isJoined: job !== undefined });
      case "key-in-use":
        return link.respond(id, { kind, isOk: false, whyNotOk: "key-in-use" });
      case "expired":
        return link.respond(id, { ...failure(EXPIRED), kind });
      case "unknown-here":
        return link.respond(id, { ...failure(UNKNOWN_HERE), kind });
      case "evicted":
        return link.respond(id, { ...failure(EVICTED), kind });
      case "not-found":
        return notFound(link, request, `no job \`${name}\` with the key \`${key}\` is known here`);
    }
  }

  #refuseHub(link, { id, kind }) {
    const name = JSON.stringify(subjectOf(link.user) === "*" ? "NAME" : link.user.name);
    const text = `refusing ${JSON.stringify(link.app)} as a hub: if it is one, give the worker the option \`hubs: [${name}]\``;
    link.refuse(id, { kind, reason: "forbidden", error: text });
    if (performance.now() - this.#hubLoggedAt < HUB_LOG_INTERVAL) return;
    this.#hubLoggedAt = performance.now();
    console.warn(`nacp: ${text}`);
  }

  #startAttempt(link, request) {
    const { id, kind, target, payload } = request;
    if (!link.isHub) return this.#refuseHub(link, request);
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
    if (!link.isHub) return this.#refuseHub(link, { id, kind });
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
    const [isOffered, scope] = [this.#tables.event.has(name), scopeOf(link.user)];
    const jobs = keys.map((key) => (isOffered && LOCATED[this.#keyed.stateOf({ scope, name, key })]) || "unknown");
    link.respond(id, { kind, payload: { isAccepting: this.#isAccepting && !this.#keyed.exceededLimit(payerOf(link).source), jobs } });
  }

  /** Frees a key that has finished, and returns for how many jobs (specification, rule 15.3.15). */
  #deleteKeys(link, { query: { key, name: given, stages = [] }, isDryRun }) {
    const scopes = link.isOperator ? [...this.#keyed.scopes] : [scopeOf(link.user)];
    const names = given === undefined ? [...this.#tables.event.keys()] : [given];
    const selected = FINISHED.filter((stage) => stages.length === 0 || stages.includes(stage));
    const jobs = scopes.flatMap((scope) => names.map((name) => ({ scope, name, key }))).filter((job) => selected.includes(this.#keyed.stateOf(job)));
    if (!isDryRun) for (const job of jobs) this.#keyed.delete(job);
    return jobs.length;
  }

  /** Another worker has taken over the job. */
  #supersede(link, { id, kind, target, payload }) {
    const { name, key } = parsePayload(target, payload) ?? {};
    if (!key) return link.refuse(id, { kind, reason: "malformed" });
    const job = this.#keyed.get({ scope: scopeOf(link.user), name, key });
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
      const queued = slots.acquire(run, () => turnsOf(run.link));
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
      if (run.hasExpired) {
        stage = "failed";
        return answer("failed", failureOf(request, DEADLINE_EXCEEDED));
      }
      const result = hasStreams ? runWithStreams(run, entry, request) : handler(argument, run);
      const isSteps = typeof result?.[Symbol.asyncIterator] === "function";
      const payload = await (isSteps ? finish(run, result) : result);
      answer("succeeded", { payload: payload === undefined ? null : payload });
    } catch (error) {
      const { aborted, reason } = run.signal;
      stage = reason?.kind === "aborted" ? "aborted" : "failed";
      const outcome = this.#fail(run, name, request, error);
      answer(aborted ? "aborted" : "failed", isDueToDeadline(run, outcome.payload) ? failure(DEADLINE_EXCEEDED) : outcome);
    } finally {
      cancelLimit?.();
      free();
      slots.release(run);
      this.#listing.end(run, stage);
      this.#unfinished -= 1;
      this.#checkDrained();
    }
  }

  /** Reports what a handler has thrown, and returns the outcome. */
  #fail(run, name, request, error) {
    const outcome = failureOf(request, describe(error, run.signal));
    const warning = { name: "napp:internal:job:warning", reason: "failed", app: run.caller, key: run.key, error };
    if (!isInternal(error, run)) {
      if (run.key && !run.signal.aborted) this.#napp.warn(warning);
      return outcome;
    }
    const errorId = this.#napp.random(8);
    const [payload, text] = [{ ...outcome.payload, errorId }, `internal error ${errorId}`];
    this.#napp.warn({ ...warning, errorId }, `${text} in the handler ${JSON.stringify(name)}: ${JSON.stringify(payload.error)}`);
    return { ...outcome, payload, withheld: { ...payload, error: text } };
  }
}

/** Such a failure may reach the caller before its own timer has fired (specification, rule 8.1.10). `givenUp` has the kind `timed-out`. */
function isDueToDeadline(run, { kind }) {
  return run.isOverdue || (run.hasExpired && (kind === undefined || kind === "timed-out"));
}

/** Returns what a keyed request asks for, or `undefined` if it is malformed. */
function parseKeyed({ id, target, payload }) {
  if (target === "NApp.join") return typeof payload === "string" ? { name: payload, mode: "watch" } : undefined;
  if (target !== "NApp.resubmit") return { name: target, mode: "unmarked", submission: `0:${id}`, argument: payload };
  const mark = Array.isArray(payload) && payload.length === 2 ? parsePayload(target, payload[0]) : undefined;
  return mark && { name: mark.name, mode: mark.mode, age: mark.ageMs, submission: `${mark.retry ?? 0}:${mark.id}`, argument: payload[1] };
}

/**
 * Returns whose turns a link's jobs take.
 * @param {Parameters<typeof payerOf>[0]} link
 */
function turnsOf(link) {
  return link.user.role === "verified" ? payerOf(link).share : scopeOf(link.user);
}

/** Returns whose limits a link's keyed jobs count against. An owner has any number of links, and one credential may cover a prefix. */
function payerOf({ user, source }) {
  if (user.role !== "verified") return { source, share: source };
  const scope = scopeOf(user);
  return { source: scope, share: hasPrincipal(user) ? scope : prefixOf(scope) };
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
  return name.length > 256 ? `${wellFormed(name.slice(0, 256))}…` : name;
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
