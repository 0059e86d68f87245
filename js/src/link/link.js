// The session with one other app, across its connections (specification, sections 4 to 8). `Link` owns the state of the session, and
// passes calls and incoming messages to the parts that own the rest.

import { DecodeBudget } from "../wire/budget.js";
import { call } from "../base/callback.js";
import { Calls } from "./calls.js";
import { Encoded } from "../wire/cbor.js";
import { CurrentMessages, describeRequests } from "./current.js";
import { Departure } from "./departure.js";
import { LASTING, NOT_ADMITTED, RequestError, convertValue, describeSizes } from "../base/error.js";
import { CALL_OPTIONS, checkFields, checkFlag, checkRequest, copyHeaders } from "../base/fields.js";
import { flowOf } from "../delivery/flow.js";
import { FrameError } from "../wire/frames.js";
import { Heartbeat } from "../delivery/heartbeat.js";
import { Holder } from "./holder.js";
import { CLOSING, RECEIPT, KEEPALIVE } from "../wire/ids.js";
import { Job } from "../jobs/job.js";
import { Lull } from "../delivery/lull.js";
import { Multiplexer } from "../streams/multiplexer.js";
import { Outage } from "./outage.js";
import { Responder } from "./responder.js";
import { RoundTrip } from "../delivery/roundtrip.js";
import { SCHEDULING, parseScheduling } from "../jobs/scheduling.js";
import { SEGMENT } from "../wire/segment.js";
import { CHUNK, Sender } from "../delivery/sender.js";
import { Sentinel } from "./sentinel.js";
import { Subscription } from "../base/stream.js";
import { Stall } from "./stall.js";
import { StreamJob } from "../jobs/streamjob.js";
import { Subscriptions } from "./subscriptions.js";
import { Deadline, MAX_TIMER, extendedBy } from "../base/timer.js";
import { rejectCooperatively } from "../base/turn.js";
import { parseMeta, parseUnregister } from "../wire/validation.js";
import { keepUnproxied } from "../base/unproxied.js";
import { Watch } from "../jobs/watch.js";

/** Milliseconds in which a connection that is in doubt must answer a heartbeat, unless its round trip is long. */
const PROBE = 2000;
/** The round trips that a wait for the peer allows, so that one retransmission by TCP does not end it. */
const PATIENCE = 3;
/** The least milliseconds for the response to an unregister, and for a header function. */
const MIN_RESPONSE_WAIT = 10_000;
/** How many of those waits an unregister may take while the messages before it move, and the milliseconds between its looks at that. */
const [FLUSH_WAITS, FLUSH_STEP] = [6, 1000];
/** Segments with data that make a transfer, so that a stream of occasional items causes no heartbeats. */
const MIN_TRANSFER = 4;
/** Milliseconds between the repeats of an unregister. A gateway may lose it, and its ACK timeout ends the link without a replay. */
const UNREGISTER_INTERVAL = 1000;
/** Unacknowledged bytes through a gateway, which drops messages instead of applying backpressure. It may announce fewer. */
const RELAY_WINDOW = 4 << 20;
const MIN_RELAY_WINDOW = 1 << 10;
/** The reasons for which a message may end during an outage. */
const OUTAGES = new Set(["timeout", "peer-gone", "no-route", "session-lost"]);
/** The timeouts that end an open connection. A probe that fails gives `takeover`. */
const SILENCES = new Set(["ack-timeout", "heartbeat-timeout"]);
/** The built-in abilities that only read, or whose effect a repeat does not change. */
const REPEATABLE = /^NApp\.(add|batches|enqueue|find|health|history|introduce|jobs|locate|log|members|pause|queues|results)$/;
/** The option by which a request belongs to an earlier login. */
const LOGIN = Symbol("login");
/** The option with a `Conversion`, which `error.js` describes. */
export const CONVERT = Symbol("convert");

/**
 * How a link has come online. It has one of the two keys.
 * @typedef {object} Handshake
 * @property {() => string | undefined} [greet] Responds to the app's register or introduction, before all that waits. Returns the id sent.
 * @property {number} [roundTrip] The milliseconds that this app's own has taken.
 */

export class Link {
  #napp;
  #sender;
  #calls;
  #subscriptions;
  #responder;
  #multiplexer;
  #holder;
  #departure;
  #messageLull;
  #streamLull;
  #heartbeat;
  #sentinel;
  #received;
  #current;
  #graceTimer;
  /** @type {Stall | undefined} Set once the connection to a foreign app has missed a timeout. */
  #stall;
  #outage = new Outage();
  #routeTrip = new RoundTrip();
  /** The callbacks of `observe`. Created on first use, because most links have no watches. */
  #observers;
  #theirs = {};
  /** The last session that another instance of the app has replaced. Its process may be alive, and unaware. */
  #displaced;
  /** Why the app is not waited for any more. */
  #refusal;
  /** The first login whose requests wait outside this link, which may be another user's, until it is online again. */
  #awaitedLogin;

  /** `online`, `offline` (kept for a while, with all that waits), or `dropped`. */
  state = "dropped";
  /** Whether the latest connection continued the previous session; undefined while a foreign app has not confirmed either. */
  resumed = false;
  /** The gateway that carries the link, or last carried it. */
  via;
  /** The memory held for the peer, from its first connection on. */
  account;
  /** Milliseconds from the last heartbeat to its answer. */
  roundTrip;
  /** What the other side declares: `{ abilities, events }`, each a list of `{ name, description }`. */
  decl = { abilities: [], events: [] };
  /** Whether the peer is a hub that has given this app a lease. */
  isLessor = false;
  /** The reason with which new and held requests fail at once, until the link is online again. */
  barredBy;
  /** Whether the link is offline because it has left a draining app. New requests are then held, so that they follow the refused ones. */
  hasDeparted = false;
  /** Called with the state whenever that has changed. */
  onstate;

  constructor(napp, app) {
    this.#napp = napp;
    this.app = app;
    const sender = (this.#sender = new Sender(napp, this, () => this.#largest));
    const calls = (this.#calls = new Calls(this, sender));
    this.#subscriptions = new Subscriptions(this, calls, () => napp.keeps(this));
    this.#responder = new Responder(napp, this, { sender, calls, warn: (name, reason, limit) => this.#warn(name, reason, limit) });
    this.#sentinel = new Sentinel(napp, { sender, calls, served: () => this.#responder.served });
    this.#heartbeat = new Heartbeat(napp, sender, {
      onbeat: () => this.#renewSentinel(),
      onanswer: (roundTrip) => this.recordRoundTrip((this.roundTrip = roundTrip)),
      ondead: (reason) => this.lose(reason),
      responseTime: () => this.patience(0),
    });
    sender.outbox.onstalled = () => {
      this.#warn("nacp:internal:ack:warning", "timeout");
      this.lose("ack-timeout");
    };
    calls.onended = () => this.#departure?.review();
    sender.outbox.onlull = () => this.#check();
    sender.outbox.onempty = () => this.#responder.catchUp();
    // A gateway forwards only whole messages, so a hub would hear nothing during an upload, and end the lease.
    sender.outbox.interlude = () => (this.isLessor ? sender.controlFrames(...this.#heartbeat.request) : []);
    sender.outbox.encodeMarker = () => sender.encode(...this.#heartbeat.request);
    this.#forget();
  }

  /** Messages that are queued or await an ACK, including responses. */
  get waiting() {
    return this.#sender.outbox.pending;
  }

  get awaitsAck() {
    return this.#sender.outbox.awaitsAck;
  }

  get awaitsHeartbeat() {
    return this.#heartbeat.isUnanswered;
  }

  /** Calls an ability. `timeout` is in milliseconds; without one it waits as long as the other app is known. `signal` drops the call. */
  async request(name, given = {}, options = {}) {
    try {
      checkRequest(options, CALL_OPTIONS);
      const { timeout, headers, signal, idempotent = REPEATABLE.test(name), [LOGIN]: login = this.currentLogin, [CONVERT]: convert } = options;
      signal?.throwIfAborted();
      const argument = convert ? convert.sent(given) : given;
      const terms = { timeout, headers: copyHeaders(headers), signal, login, idempotent };
      this.#seek();
      const { payload } = await (this.isHolding ? this.#askPatiently(name, argument, terms) : this.ask("ability", name, argument, terms));
      return convert ? convert.received(payload) : payload;
    } catch (error) {
      convertValue(error, options?.[CONVERT]);
      return rejectCooperatively(error);
    }
  }

  #askPatiently(name, argument, { timeout, headers, signal, login, idempotent }) {
    // The caller may change the argument while the request is held.
    const [payload, options] = [new Encoded(argument), { headers, signal, login, idempotent }];
    const attempt = (giveBack, left) => this.ask("ability", name, payload, { ...options, timeout: left, giveBack });
    return this.holder.send(attempt, { size: payload.length, timeout, signal, login });
  }

  /** Has a job done. With a `key` it goes on without us, and whoever asks for the same joins it. */
  run(name, argument = {}, options = {}) {
    checkRequest(options, [...CALL_OPTIONS, "key", "skipRepeats", ...SCHEDULING]);
    const { key, timeout, skipRepeats, signal, idempotent, [CONVERT]: convert } = options;
    const headers = copyHeaders(options.headers);
    this.#seek();
    return new Job(this, name, argument, { key, timeout, headers, skipRepeats, signal, idempotent, convert, scheduling: parseScheduling(options) });
  }

  /** Starts a job with streams: sends it `input`, and returns the iterable of its output. */
  stream(name, argument = {}, options = {}) {
    checkRequest(options, ["input", "onuploaded", "timeout", "headers", "signal"]);
    if (options.onuploaded && typeof options.onuploaded !== "function") throw new TypeError("`onuploaded` must be a function");
    const headers = copyHeaders(options.headers);
    this.#seek();
    return new StreamJob(this, name, argument, { ...options, headers, convert: options[CONVERT] });
  }

  /** Follows a value of the app across disconnects and restarts. */
  watch(name, argument = {}, options = {}) {
    checkRequest(options, ["timeout", "headers", "signal", "keepTrying"]);
    checkFlag("keepTrying", options.keepTrying);
    const headers = typeof options.headers === "function" ? options.headers : copyHeaders(options.headers);
    this.#seek();
    return new Watch(this, name, argument, { ...options, headers, convert: options[CONVERT] });
  }

  /** Joins a job with a key, or gets its result; starts none. */
  join(name, key, options = {}) {
    checkRequest(options, ["timeout", "skipRepeats", "signal"]);
    const { timeout, skipRepeats, signal, [CONVERT]: convert } = options;
    this.#seek();
    return new Job(this, "NApp.join", name, { key, timeout, skipRepeats, signal, convert });
  }

  /** Listens to the events whose names a pattern matches: `clock:tick`, `clock:*`. */
  subscribe(pattern, options = {}) {
    checkRequest(options, ["signal"]);
    const signal = options.signal || undefined;
    this.#seek();
    const { responseTimeout, grace } = this.#napp.options;
    const login = this.currentLogin;
    const attempt = (giveBack, timeout) => this.#subscriptions.add(pattern, { login, timeout, giveBack, signal });
    const added = this.isHolding ? this.holder.send(attempt, { size: 0, timeout: grace, login, signal }) : attempt(undefined, responseTimeout);
    return added.catch(rejectCooperatively);
  }

  /** Asks what the other side declares now, with the JSON Schemas that it has. */
  introduce(options) {
    return this.request("NApp.introduce", {}, options);
  }

  get isGateway() {
    return this.#theirs.isGateway === true;
  }

  /** The bytes that each link behind this gateway may leave unacknowledged. */
  get relayWindow() {
    return Math.min(Math.max(this.#theirs.relayWindow ?? Infinity, MIN_RELAY_WINDOW), RELAY_WINDOW);
  }

  /** Why the latest attempt to get the app online failed, while it is being sought. */
  get connectionError() {
    return this.state === "online" ? undefined : this.#napp.connectionError(this);
  }

  /** Completes with the link when the other app is online, at once if it is. Rejects if it is not waited for any more. */
  online() {
    return this.awaitOnline();
  }

  /** Says goodbye: nothing is kept, and the app is not dialled any more. */
  async disconnect() {
    if (!(await this.leave("no-route"))) this.#napp.reportUndelivered([this.app]);
  }

  // What follows is between the parts of this module.

  /**
   * Unregisters, and drops the link. Resolves with `false` if the app may have missed events (specification, rules 12.5 and 12.6).
   * @param {string} reason
   * @param {number} [until] When to stop flushing.
   */
  async leave(reason, until = this.flushLimit) {
    const { outbox } = this.#sender;
    this.#napp.router.leaveHalfOpen(this);
    this.#napp.logins.forgetRegister(this.app);
    this.giveUp(reason);
    const reportDiscarded = this.#napp.handlers.cancel((hub) => hub === this, reason);
    const hadEvents = this.state !== "dropped" && outbox.hasUnconfirmedEvents;
    const { hasDroppedEvents } = this.#responder;
    const error = this.state === "online" ? await this.#unregister(until) : undefined;
    this.drop("peer-gone");
    reportDiscarded();
    if (hasDroppedEvents) return false;
    // A gateway answers for an app that it has lost.
    return !hadEvents || (!outbox.hasUnconfirmedEvents && error?.reason !== "no-route");
  }

  /** When a flush that begins now ends at the latest. */
  get flushLimit() {
    return performance.now() + FLUSH_WAITS * this.responseWait;
  }

  get id() {
    return this.#theirs.own;
  }

  /** The id of this app. */
  get caller() {
    return this.#napp.app;
  }

  /** Created on first use, because most links have no streams. */
  get multiplexer() {
    if (this.#multiplexer) return this.#multiplexer;
    const maxItemBytes = () => Math.min(this.#theirs.maxMessageBytes ?? Infinity, 2 ** 32 - 1);
    const multiplexer = new Multiplexer(this.#napp, this, this.#sender, maxItemBytes);
    this.#streamLull = new Lull((segments) => segments >= MIN_TRANSFER && multiplexer.hasStreams && this.#check());
    multiplexer.ondata = () => this.#streamLull.handleStep();
    return (this.#multiplexer = multiplexer);
  }

  /** Whether requests wait for the app while there is no link. */
  get isForever() {
    return this.#napp.waitsFor(this);
  }

  /** Whether new requests wait until the app has named their user. */
  get awaitsUser() {
    return this.#awaitedLogin !== undefined && !this.finalReason && this.#napp.mayConnect(this);
  }

  /** Whether new requests go through the holder. */
  get isHolding() {
    return this.isForever || this.awaitsUser;
  }

  /** The login of a request that is made now. */
  get currentLogin() {
    return this.#napp.logins.current;
  }

  /** Returns options that bind all requests of one operation to the present login. */
  withLogin(options = {}) {
    checkFields("option", options, CALL_OPTIONS);
    return { ...options, [LOGIN]: this.currentLogin };
  }

  allows(login) {
    return this.#napp.logins.allows(login, this.app);
  }

  /** Returns why a request of this login must stay out of the outbox, if it must. */
  checkLogin(login) {
    if (this.barredBy) return this.barredBy;
    if (!this.allows(login)) return "user-changed";
    return this.hasDeparted || login >= (this.#awaitedLogin ?? Infinity) ? "no-route" : undefined;
  }

  /** Sets or clears `barredBy`. */
  bar(reason) {
    this.barredBy = reason;
    this.reviewHeld();
    this.#notifyObservers();
  }

  /** The next connection may be another user's. */
  expectUser() {
    this.#awaitedLogin ??= this.currentLogin;
    this.#closeKept("reauthenticating");
    this.#failOtherUsers();
  }

  /** Records the app's user tag, and drops the link if it is another user's. Returns whether it did: the handshake must then be repeated. */
  dropIfOtherUser(tag, origin) {
    if (tag === undefined) return false;
    // A link without a session stays, or a new tag at each register would repeat the handshake without end.
    const isReplaced = this.#napp.logins.handleTag(this.app, tag, origin) && this.state !== "dropped";
    if (isReplaced) {
      this.#awaitedLogin ??= this.currentLogin;
      this.drop("user-changed");
    }
    this.#failOtherUsers();
    return isReplaced;
  }

  /** Drops the link, and gives it another id even if it has no session. */
  reset() {
    if (this.state === "dropped") this.#forget();
    this.drop("peer-gone");
    this.#failOtherUsers();
  }

  /** Closes the link's own connection, and tells the app that no message has caused that (specification, rule 10.1.6). */
  hangUp(reason) {
    if (this.isNative) this.control("ack", { parentId: CLOSING });
    this.lose(reason);
  }

  get holder() {
    return (this.#holder ??= new Holder(this.#napp, this));
  }

  /** Fires when this app begins to drain. */
  get draining() {
    return this.#napp.handlers.draining;
  }

  /** Milliseconds for the response to an unregister, and for a header function. */
  get responseWait() {
    const { responseTimeout, ackTimeout } = this.#napp.options;
    return extendedBy(MIN_RESPONSE_WAIT, responseTimeout, ackTimeout);
  }

  /** Extends a wait for the peer to suit the round trip. The peer controls that, so `ackTimeout` caps it. */
  patience(time) {
    return Math.max(time, Math.min(PATIENCE * this.#routeTrip.time, this.#napp.options.ackTimeout));
  }

  recordRoundTrip(time) {
    this.#routeTrip.record(time);
  }

  get maxMessageBytes() {
    return this.#largest;
  }

  get isNative() {
    return this.#theirs.link !== undefined;
  }

  /** A dropped link knows nothing about its peer, so it is neither native nor foreign. */
  get isForeign() {
    return this.state !== "dropped" && !this.isNative;
  }

  /** Why the link will not be restored, if so. A peer that dials this app again after a drop gets another link. */
  get finalReason() {
    return this.#refusal ?? (this.state === "dropped" && !this.#napp.keeps(this) ? "peer-gone" : undefined);
  }

  /** Calls `observer` whenever `state`, `finalReason` or the user may have changed. Returns the function that cancels this. */
  observe(observer) {
    (this.#observers ??= new Set()).add(observer);
    return () => this.#observers.delete(observer);
  }

  /** Like `online`. The signal ends the wait, and frees what it holds. So does another user than that of `login`. */
  async awaitOnline(signal, login) {
    let wake;
    signal?.addEventListener("abort", () => this.#napp.waiting.delete(wake) && wake());
    for (;;) {
      signal?.throwIfAborted();
      if (login !== undefined && !this.allows(login)) throw new RequestError("user-changed");
      if (this.barredBy) throw new RequestError(this.barredBy);
      if (this.#napp.isClosed && this.state === "dropped") this.#refusal ??= "terminated";
      // A link that was dropped may have a successor.
      const link = this.#refusal ? this : this.#napp.link(this.app);
      if (link.state === "online") return link;
      if (link.#refusal) return rejectCooperatively(new RequestError(link.#refusal));
      await new Promise((resolve) => this.#napp.waiting.add((wake = resolve)));
    }
  }

  /** Resolves after `time` milliseconds, or once this app has closed. */
  sleep(time) {
    return this.#napp.sleeper.sleep(time);
  }

  /** Decodes a value that the peer has sent inside a byte string. */
  decode(bytes) {
    return this.#napp.decode(bytes, new DecodeBudget(this.#napp.limits.memoryMax));
  }

  /**
   * The connection, or the `Relay` through a gateway, while the link is online or keeps it through a stall.
   * @returns {Omit<import("../delivery/sender.js").Channel, "gateway"> & { gateway?: Link } | undefined}
   */
  get channel() {
    return this.#sender.channel;
  }

  get isDirect() {
    return this.state === "online" && this.via === undefined;
  }

  /** Whether the link is online by a connection that the peer, or its gateway, has dialled. */
  get isAccepted() {
    return this.state === "online" && !(this.channel?.gateway ?? this).#theirs.isDialled;
  }

  get isLeaving() {
    return this.state === "online" && this.#refusal !== undefined;
  }

  /** Whether the peer dialled this app, and `admit` or a certificate has verified it. */
  get isAuthenticated() {
    return this.#theirs.isAuthenticated === true;
  }

  /** Returns whether an announcement continues the current session. */
  knows(peer) {
    return peer.link === this.#theirs.link && peer.instance === this.#theirs.instance;
  }

  /** Drops the link if a replaced session returns, because only a new link id shows it the loss. Returns whether it did. */
  dropIfDisplaced(peer) {
    const { link, instance } = peer;
    const isDisplaced = link !== undefined && link === this.#displaced?.link && instance === this.#displaced.instance;
    if (isDisplaced) this.drop("peer-gone");
    return isDisplaced;
  }

  /** For another session, the list omits the requests that will fail with this one, so that their late copies do not start. */
  describeRequests(payload, maxBytes, peer = this.#theirs) {
    const requests = this.#sender.outbox.requests.filter(({ id }) => this.knows(peer) || !this.#calls.isSpent(id));
    return describeRequests(payload, requests, this.#napp.clock.now(), maxBytes);
  }

  readCurrent(id, payload) {
    (this.#current ??= new CurrentMessages()).read(id, payload);
    this.account.set("open", this.#current.bytes);
  }

  acceptsNoRoute(id, isFromGateway) {
    return this.#calls.acceptsNoRoute(id, isFromGateway);
  }

  /** Continues the current session through a gateway. */
  reroute(relay, greet) {
    this.bind(relay, { ...this.#theirs, decl: this.decl }, { greet });
  }

  /** Sends everything that is unacknowledged again, on the same route. */
  replay() {
    this.#sender.open(this.channel);
  }

  /** Sends a heartbeat now, so that the ACK timeout detects a dead connection. */
  probe() {
    if (this.state === "online" && !this.#heartbeat.isUnanswered) this.#heartbeat.send();
  }

  /** Like `probe`, but also if the last heartbeat is unanswered. */
  showLife() {
    if (this.#heartbeat.isUnanswered) this.solicit();
    else this.probe();
  }

  /** Makes the peer send a message, with a heartbeat that is not timed. */
  solicit() {
    this.control(...this.#heartbeat.request);
  }

  /** Like `probe`, with a short deadline unless a transfer may hold the answer up. */
  challenge() {
    if (this.isTransferring(PROBE)) this.#check();
    else if (this.state === "online") this.isAlive(PROBE);
  }

  /**
   * Like `challenge`, after a link behind this gateway has timed out. An upload that has shown no progress since is no excuse.
   * Any later message is, because it shows that the connection works.
   */
  suspect() {
    const limit = this.patience(PROBE);
    if (this.isTransferring(PROBE)) this.#check();
    else if (this.state === "online") this.#heartbeat.isAlive(limit, { isExcusable: true });
    this.#sender.outbox.hastenProbe(limit);
  }

  /** Like `probe`, during a transfer (specification, rule 4.7.6). */
  #check() {
    this.probe();
    this.#sender.outbox.extendProbe();
  }

  /** An incomplete message on the link's own connection has grown. */
  handlePartialMessage() {
    this.#messageLull ??= new Lull(() => flowOf(this.channel).isReceiving && this.#check());
    this.#messageLull.handleStep();
  }

  /** Resolves with whether the connection answers within `limit` milliseconds, or the longer time that its round trip needs. */
  isAlive(limit) {
    return this.#heartbeat.isAlive(this.patience(limit));
  }

  sendReceipt() {
    this.#sender.sendReceipt();
  }

  /** Whether a transfer, in either direction, may have occupied the connection during the last `period` milliseconds. */
  isTransferring(period) {
    if (this.state !== "online") return false;
    const flow = flowOf(this.#sender.channel);
    return flow.isReceiving || performance.now() - flow.receivedAt < period || flow.unconfirmed > CHUNK;
  }

  /** What the peer announced about itself. */
  get peer() {
    const { instance, link } = this.#theirs;
    return { isNative: this.isNative, instance, link };
  }

  get hasGeneratedId() {
    return this.#theirs.generated === true;
  }

  /** The app is not dialled any more, for this reason. */
  giveUp(reason) {
    this.#refusal = reason;
    this.#closeKept(reason);
    this.#napp.forget(this);
    this.reviewHeld();
    if (this.state === "dropped") this.#subscriptions.endSuspended();
    this.#notifyObservers();
  }

  /** Undoes `giveUp`. */
  revive() {
    this.#refusal = undefined;
  }

  reviewHeld() {
    this.#holder?.review();
  }

  /** Resolves when the app has its responses. A hub confirms outcomes through its lease instead. */
  async deliver() {
    if (!this.isLessor) await this.#responder.deliver(this.#outage);
  }

  /** Calls `onlong` once the app has been offline for longer than a drain waits. Returns the function that stops watching. */
  watchOutage(onlong) {
    return this.#outage.watch(onlong);
  }

  /** Like `request`, for one that has no meaning beyond the current session, and is therefore never held. */
  requestOnce(name, argument) {
    return this.ask("ability", name, argument).then(({ payload }) => payload, rejectCooperatively);
  }

  /** The name under which the link's memory is charged, unless its address is. */
  get consumer() {
    return `app ${this.app}`;
  }

  get source() {
    return this.account.source;
  }

  exceededLimit(size) {
    return this.#sender.exceededLimit(size);
  }

  reportDrop(limit) {
    this.#warn("nacp:internal:backlog:warning", "notify-dropped", limit);
  }

  /** The app's jobs that may still be lost without anybody noticing. */
  get unconfirmed() {
    return this.#napp.unconfirmed;
  }

  reportUnaccepted(name, key, error) {
    const text = `the job ${JSON.stringify(name)}${key ? ` with the key ${JSON.stringify(key)}` : ""} was not accepted: ${error.message}`;
    this.#napp.warn({ name: "napp:internal:job:warning", reason: "not-accepted", app: this.app, key, error }, text);
  }

  reportReopening(name, error) {
    const text = `the watch ${JSON.stringify(name)} has failed, and keeps trying: ${error.message}`;
    this.#napp.warn({ name: "napp:internal:job:warning", reason: "watch-failed", app: this.app, error }, text);
  }

  /** Drops the link because the peer exceeded a limit. */
  evict(limit) {
    this.#warn("nact:peer:error", "limit-reached", limit);
    this.drop("peer-gone");
  }

  /** Sends a request. Resolves with the answer's `payload` and `meta`. */
  ask(kind, target, payload, { key, timeout, headers, job, signal, giveBack, login, idempotent } = {}) {
    const limit = Number.isFinite(timeout) ? Math.min(Math.max(Math.ceil(timeout), 0), MAX_TIMER) : undefined;
    const meta = { kind, target, ...(this.isNative && { limit, key, headers }) };
    // A key makes a request repeatable (specification, section 11.3).
    const isAtMostOnce = job?.isAtMostOnce || !(idempotent || meta.key || this.#napp.hasStrictReplay);
    return this.#calls.start("request", meta, { payload, timeout: limit, job, signal, giveBack, login, isAtMostOnce, isCapped: !idempotent });
  }

  /**
   * Returns the error for a message that has ended without a response or an ACK. It names a refusal that keeps the app offline.
   * @param {string} reason
   * @param {{ size?: number, mayHaveRun?: boolean }} [message] `size` is in bytes, with the envelope.
   */
  errorOf(reason, { size, mayHaveRun } = {}) {
    const cause = OUTAGES.has(reason) ? this.admissionError : undefined;
    const note = reason === "too-large" ? describeSizes(size, this.#largest) : cause?.message;
    return Object.assign(new RequestError(reason, undefined, { mayHaveRun, note }), cause && { cause });
  }

  /** The refusal that keeps the app offline, if there is one. */
  get admissionError() {
    const error = LASTING.has(this.#refusal) ? new RequestError(this.#refusal) : this.connectionError;
    return NOT_ADMITTED.has(error?.reason) ? error : undefined;
  }

  wasSent(id) {
    return this.#calls.wasSent(id);
  }

  dropCall(id, error) {
    this.#calls.drop(id, error);
  }

  withdrawCall(id, error) {
    this.#calls.withdraw(id, error);
  }

  retainCall(id, name, key) {
    return this.#calls.retain(id, name, key);
  }

  /** `onsettled` receives an error unless the signal was acknowledged, and the peer to which it was transmitted. */
  signal(parentId, kind, payload, onsettled) {
    const encode = () => this.#sender.encode("signal", { parentId, kind }, payload);
    const message = encode();
    const size = message.bytes.length;
    const settle = onsettled && ((reason, sentTo) => onsettled(reason && this.errorOf(reason, { size }), sentTo));
    const toggle = kind === "pause" || kind === "resume" ? kind : undefined;
    this.#sender.send(message, { settle, steers: parentId, toggle, encodeCopy: kind === "abort" ? () => encode().bytes : undefined });
  }

  unsubscribe(subscription) {
    return this.#subscriptions.remove(subscription);
  }

  runs(id, run) {
    this.#responder.addRun(id, run);
  }

  respond(parentId, response) {
    this.#responder.respond(parentId, response);
  }

  refuse(id, refusal) {
    this.#responder.refuse(id, refusal);
  }

  tell(parentId, state, onanswered) {
    return this.#responder.tell(parentId, state, onanswered);
  }

  report(parentId, value, seq, before) {
    return this.#responder.report(parentId, value, seq, before);
  }

  sendPart(parentId, value, signal) {
    return this.#responder.sendPart(parentId, value, signal);
  }

  fallsBehind(run) {
    this.#responder.fallsBehind(run);
  }

  emit(name, payload) {
    this.#responder.emit(name, payload);
  }

  control(type, meta, payload) {
    return this.#sender.control(type, meta, payload);
  }

  writeControl(bytes) {
    this.#sender.writeControl(bytes);
  }

  /**
   * The app is online by this connection, and has told this of itself.
   * @param {any} channel
   * @param {any} theirs
   * @param {Handshake} handshake
   */
  bind(channel, theirs, { greet, roundTrip }) {
    const before = this.#theirs;
    const isNew = this.state === "dropped";
    const hasForgotten = !isNew && !this.knows(theirs);
    const isUnchanged = this.state === "online" && !hasForgotten && this.via === channel.gateway?.app;
    this.#closeKept("replaced");
    if (this.#sender.channel) this.#unbind();
    this.via = channel.gateway?.app;
    if (isNew) this.account = this.#napp.memory.open(theirs.source, () => this.evict("memoryMax"));
    if (isNew) this.#multiplexer?.handleNewAccount();
    this.account.set("declaration", theirs.size);
    this.#sender.bind(channel);
    this.#theirs = { ...theirs, own: before.own };
    this.#refusal = this.#awaitedLogin = this.barredBy = undefined;
    this.hasDeparted = false;
    this.#napp.logins.confirm(this.app);
    this.decl = theirs.decl;
    this.#graceTimer?.cancel();
    this.#sender.discardUnfit();
    if (hasForgotten) {
      // The new session may reuse message ids.
      this.#received = this.#napp.dedupWindow();
      this.#current = undefined;
      this.account.set("open", 0);
      this.#sentinel.forget();
      if (theirs.instance !== before.instance) this.#displaced = { link: before.link, instance: before.instance };
      this.#startAnew(theirs.instance === before.instance, this.#responder.served);
    }
    // Nothing can show that a foreign app has kept its session (specification, rule 11.3.4).
    if (!isUnchanged && !this.isNative && !this.#sentinel.isSet) this.#calls.failSpent();
    if (!isUnchanged) this.resumed = isNew || hasForgotten ? false : this.isNative || undefined;
    if (!isUnchanged) this.#routeTrip.reset();
    if (roundTrip !== undefined) this.#routeTrip.record(roundTrip);
    const responseId = greet?.();
    if (responseId) this.#routeTrip.expectAck(responseId);
    // Whoever was dialled waits, so that the two take turns.
    this.#heartbeat.start(this.via ? 1 : greet ? 0.5 : 0, { isNative: this.isNative, isLeader: this.via ? channel.isLeader : !greet });
    this.#calls.scheduleProbe();
    if (!isUnchanged) this.#become("online");
    // A callback may have reauthenticated.
    if (this.channel !== channel) return;
    if (this.isNative || !this.#sentinel.isSet) this.#open(channel);
    else this.#checkSentinel(channel);
  }

  /** The connection is lost. What was on its way waits for the next one. */
  lose(reason) {
    if (this.state !== "online") return this.#closeKept(reason);
    // It was told goodbye, or is about to be.
    if (this.#refusal) return this.drop("peer-gone");
    // After any other disconnect, the same address is the one most likely to have the session.
    if (SILENCES.has(reason)) this.channel.demote?.();
    const mayBeBusy = (SILENCES.has(reason) || reason === "takeover") && !this.isNative && !this.via && this.#sender.outbox.isOpen;
    const channel = mayBeBusy && (this.#stall ??= new Stall()).handleTimeout() ? this.#suspend() : this.#unbind();
    this.#graceTimer = new Deadline(() => this.drop("peer-gone"), this.#napp.options.grace);
    this.#become("offline");
    channel?.close(reason);
  }

  /** A message has arrived on the link's own connection. If that was kept through a stall, the session continues without a replay. */
  handleLife() {
    if (!this.#isKeeping) return;
    this.#stall.end();
    this.#graceTimer.cancel();
    [this.state, this.resumed] = ["online", true];
    // The app may have timed this one out meanwhile, which only a heartbeat shows.
    this.#heartbeat.start(0, { isNative: false, isLeader: false });
    this.#sender.outbox.resume();
    this.#become("online");
  }

  /** The app has refused a register with `appId-in-use`. */
  handleInUse() {
    if (this.#isKeeping) this.#stall.handleRefusal(() => this.#closeKept("ack-timeout"), this.patience(PROBE));
  }

  get #isKeeping() {
    return this.state === "offline" && this.channel !== undefined;
  }

  /** Stops sending, and keeps the connection. */
  #suspend() {
    this.#heartbeat.stop();
    this.#sender.outbox.suspend();
  }

  #closeKept(reason) {
    if (this.#isKeeping) this.#unbind().close(reason);
  }

  /** Forgets the app: whatever waits for it ends, except subscriptions if it is dialled again. `started` is from its unregister. */
  drop(reason, started) {
    if (this.state === "dropped") return;
    // Whoever hears below that it is over may call again at once.
    this.state = "dropped";
    this.hasDeparted = false;
    this.#graceTimer?.cancel();
    const channel = this.#unbind();
    if (this.via) this.#napp.clock.advance();
    this.#subscriptions.suspend();
    if (started) this.#calls.handleUnregister(new Set(started));
    this.#sender.outbox.takeAll(reason);
    this.#calls.loseAll(reason);
    this.#responder.stopServing(this.#responder.served);
    this.#multiplexer?.handleSessionLoss();
    this.account.close();
    this.#forget();
    this.reviewHeld();
    this.#become("dropped");
    channel?.close(reason);
  }

  /** Handles a message of the app. One that another gateway has brought says nothing about the link's route. */
  receive(message, isOnRoute = true) {
    const { type, id, payload, size } = message;
    // A predecessor would settle a replay that is lost, or that its successor starts.
    if (this.#current?.isOfOtherInstance(message)) return;
    if (isOnRoute) this.#sender.outbox.handleMessage();
    if (type === "ack") return this.#acknowledged(message.meta ?? {}, isOnRoute);
    if (type === "notify") {
      this.#sender.keepAlive();
    } else {
      this.#sender.acknowledge(id);
      if (!this.#received.insert(id)) return;
      this.account.set("ids", this.#received.bytes);
    }
    const meta = message.fault === undefined && parseMeta(message);
    if (!meta) return this.#reject(message);
    switch (type) {
      case "request":
        if (meta.target === "NApp.heartbeat") return this.#heartbeat.respond(id, meta.kind);
        // A gateway may deliver a late copy of a request that has been sent again since, under another id.
        if (this.via && this.#current?.isLate(message)) return;
        return this.#responder.handleRequest(id, meta, payload, size);
      case "response": return this.#answered(meta, payload);
      case "notify": return this.#notified(meta, payload, size);
      case "signal":
        if (meta.parentId === SEGMENT && meta.kind === "normal") return this.multiplexer.handleSegment(payload);
        return this.#responder.handleSignal(meta, payload, size);
      case "subscribe": return this.#responder.handleSubscribe(id, payload);
      case "unsubscribe": return this.#responder.handleUnsubscribe(id, payload);
      case "register": return this.respond(id, { payload: this.#napp.describe(this) });
      case "unregister": return this.#unregistered(id, parseUnregister(payload));
    }
  }

  /** Fails the one call that an invalid message belongs to (specification, section 3.2). */
  #reject({ type, id, meta, fault }) {
    const reason = fault?.reason ?? "malformed";
    this.#warn("nacp:internal:message:error", reason);
    if (type === "response" && !this.isNative && typeof meta?.parentId === "string") {
      const error = `the response cannot be accepted: ${fault?.error ?? "its meta is invalid"}`;
      return this.#answered({ parentId: meta.parentId, isOk: false, whyNotOk: "processor-rejected" }, { error, kind: "answer-lost" });
    }
    if (!["request", "subscribe", "unsubscribe"].includes(type)) return;
    // Only the kind ends the stream of a job at a foreign caller.
    const kind = type === "request" && meta?.kind === "event" ? "event" : undefined;
    this.respond(id, { isOk: false, whyNotOk: reason, kind, payload: fault && { error: fault.error } });
  }

  /** A new request does not wait for the notice that an app without a link is back. */
  #seek() {
    if (this.state === "dropped") this.#napp.router.endPause(this);
  }

  /** Resolves with the error, unless the app has responded. */
  async #unregister(until) {
    const { outbox } = this.#sender;
    let timer, deadline;
    const repeatLater = (id) => {
      timer = setTimeout(() => {
        repeatLater(id);
        outbox.repeat(id);
      }, this.patience(UNREGISTER_INTERVAL));
    };
    const expire = (id) => {
      const left = Math.min(outbox.lastMovedAt + this.responseWait, until) - performance.now();
      if (left > 0 && outbox.has(id)) deadline = new Deadline(() => expire(id), Math.min(left, FLUSH_STEP));
      else this.#calls.withdraw(id, new RequestError("timeout"));
    };
    const sent = (id) => {
      deadline = new Deadline(() => expire(id), this.responseWait);
      if (this.via && this.isNative) repeatLater(id);
    };
    const error = await this.#calls.start("unregister", {}, { payload: this.#stopServing(), sent }).then(() => undefined, (cause) => cause);
    clearTimeout(timer);
    deadline?.cancel();
    return error;
  }

  /** Stops starting requests, and returns the payload of the unregister. */
  #stopServing() {
    const payload = { link: this.id, started: this.#responder.leave() };
    if (!this.isNative) return {};
    return this.#sender.encode("unregister", {}, payload).bytes.length <= this.#largest ? payload : { link: this.id };
  }

  #unregistered(id, { link, started }) {
    this.control("response", { parentId: id, isOk: true }, {});
    if (link !== undefined && link !== this.#theirs.link) return;
    this.#sender.outbox.confirmEvents();
    this.drop("peer-gone", started);
  }

  #acknowledged({ parentId, more }, isOnRoute) {
    if (!Array.isArray(more ?? [])) throw new FrameError("decode-failed");
    if (parentId === RECEIPT) return this.#sender.outbox.handleReceipt();
    if (parentId !== KEEPALIVE) this.#sender.keepAlive();
    this.#stall?.handleAck();
    for (const id of [parentId, ...(more ?? [])]) {
      if (isOnRoute) this.#heartbeat.handleReply(id);
      if (isOnRoute) this.#routeTrip.handleAck(id);
      this.#sender.outbox.take(id);
    }
    this.#departure?.review();
  }

  #answered(meta, payload) {
    this.#heartbeat.handleReply(meta.parentId);
    if (this.#heartbeat.takeResponse(meta.parentId) || this.#sentinel.takeResponse(meta)) return;
    this.#responder.handleResponse(meta.parentId);
    this.#calls.handleResponse(meta, payload);
    if (!meta.isOk && payload?.isUnavailable === true && payload.isDraining === true) this.#handleDraining();
    this.#departure?.review();
  }

  #handleDraining() {
    if (!this.#napp.leavesDraining || !this.isDirect || this.isAccepted || this.isGateway) return;
    (this.#departure ??= new Departure({ isIdle: () => this.#isIdle, leave: () => this.#depart() })).mark();
  }

  /** Whether nothing would be lost with the session. An abort or a cancel that is under way would leave its handler running. */
  get #isIdle() {
    return this.#calls.isIdle && this.#responder.isIdle && this.waiting === 0 && !this.#multiplexer?.hasCancels;
  }

  #depart() {
    this.#napp.handleDeparture();
    this.hasDeparted = true;
    this.hangUp("peer-draining");
  }

  #notified({ parentId, hitSubName: name, seq, joined }, payload, size) {
    const stream = this.#subscriptions.get(parentId) ?? this.#calls.jobOf(parentId);
    if (!stream) return;
    const items = joined === undefined ? [payload] : payload;
    items.forEach((item, index) => {
      const value = stream instanceof Subscription ? { name, payload: item } : item;
      const dropped = stream.take(value, seq === undefined ? undefined : seq + index, Math.ceil(size / items.length));
      for (let n = 0; n < dropped; n++) this.#warn("napp:internal:notify:warning", "stream-overflow");
    });
  }

  #warn(name, reason, limit) {
    this.#napp.warn({ name, reason, app: this.app, ...(limit && { limit }) });
  }

  #become(state) {
    this.state = state;
    this.#outage.handleState(state);
    if (state === "online" && this.#holder) {
      // Held requests may cause events, and are older than those of the callbacks.
      this.#subscriptions.resume();
      this.#holder.flush();
    }
    this.#notifyObservers();
    call(this.onstate, state);
    this.#napp.changed(this);
  }

  #failOtherUsers() {
    this.#calls.failOtherUsers();
    this.#subscriptions.failOtherUsers();
    this.reviewHeld();
    this.#notifyObservers();
  }

  #notifyObservers() {
    for (const observer of this.#observers ?? []) observer();
  }

  #forget() {
    this.#theirs = { own: this.#napp.random(16) };
    this.#displaced = this.#current = undefined;
    this.#routeTrip.reset();
    this.#received = this.#napp.dedupWindow();
    for (const part of [this.#sentinel, this.#calls, this.#subscriptions, this.#responder]) part.forget();
  }

  /** Takes the connection away, with all that belongs to it alone. */
  #unbind() {
    const channel = this.#sender.unbind();
    if (channel) this.#multiplexer?.handleDisconnect();
    this.#stall?.end();
    this.#stall = undefined;
    this.#heartbeat.stop();
    this.#messageLull?.reset();
    this.#streamLull?.reset();
    this.#calls.stopProbing();
    this.#sentinel.stopWaiting();
    this.#departure?.handleDisconnect();
    for (const gauge of ["socket", "reassembly"]) this.account.set(gauge, 0);
    return channel;
  }

  /** The largest message that the other side takes. */
  get #largest() {
    const gateway = this.channel?.gateway;
    return Math.min(this.#theirs.maxMessageBytes ?? Infinity, gateway ? gateway.#largest : Infinity);
  }

  /** All that waits may go out. */
  #open(channel) {
    this.#sender.open(channel);
    this.#subscriptions.resume();
    this.#multiplexer?.flushSoon();
    if (!this.isNative) this.#sentinel.set();
  }

  /** The other side has forgotten everything (section 11). `served` has the ids of its previous session. */
  #startAnew(isSameInstance, served) {
    const { outbox } = this.#sender;
    // Read first, because a subscribe that is lost below asks again by itself.
    const subscriptions = this.#subscriptions.established;
    this.#calls.handleSessionLoss(isSameInstance);
    if (isSameInstance) outbox.takeAll("session-lost", ({ id }) => outbox.wasSent(id));
    // It would acknowledge signals for jobs that it does not know any more, and nobody would get them.
    outbox.takeAll("session-lost", ({ steers }) => steers && !this.#calls.has(steers));
    this.#responder.stopServing(served);
    this.#multiplexer?.handleSessionLoss();
    this.#subscriptions.replace(subscriptions);
  }

  /** Holds the outbox back until a foreign app has shown whether it continues the session. */
  #checkSentinel(channel) {
    this.#sentinel.check(channel, (knowsUs, served) => {
      this.resumed = knowsUs;
      if (!knowsUs) this.#startAnew(true, served);
      this.#open(channel);
    });
  }

  #renewSentinel() {
    if (!this.via || this.isNative) return;
    this.#sentinel.renew((served) => {
      this.resumed = false;
      this.#startAnew(true, served);
    });
  }
}

keepUnproxied(Link, "Link");
