// What this app remembers of another one: what is on its way there, and who waits for what (specification, sections 4 to 8).

import { ABANDON, Notices, onAbort, parseNotice } from "./abandon.js";
import { DecodeBudget } from "./budget.js";
import { call } from "./callback.js";
import { FULL } from "./channel.js";
import { RequestError } from "./error.js";
import { checkExtendedFields } from "./fields.js";
import { flowOf } from "./flow.js";
import { FrameError, frames } from "./frames.js";
import { RECEIPT, unqueuedId } from "./ids.js";
import { Job } from "./job.js";
import { PROTOCOL } from "./limits.js";
import { Listeners } from "./listeners.js";
import { Outbox } from "./outbox.js";
import { Queries } from "./queries.js";
import { SCHEDULING, parseScheduling } from "./scheduling.js";
import { Subscription, matches, triggersItself } from "./stream.js";
import { MAX_TIMER, backgroundTimer } from "./timer.js";
import { parseMeta, parsePayload, parsePeer } from "./validation.js";

/** Frames that every app of ours takes between others, and those that a foreign one takes whole. */
const CHUNK = 256 << 10;

export class Link extends Queries {
  #napp;
  #channel;
  #calls = new Map();
  #notices = new Notices({
    encode: (ids) => this.#message("request", { kind: "ability", target: ABANDON }, ids),
    send: (notice, settle) => this.#send(notice, { settle }),
    remove: (id) => this.#outbox.take(id),
    charge: (bytes) => this.account.set("notices", bytes),
  });
  #streams = new Map();
  /** Subscriptions that are made again when the app is back. */
  #lost = [];
  /** What the other side runs, and listens to, here. */
  #runs = new Map();
  #listeners;
  /** Callbacks for unanswered status updates, by message id. */
  #statuses = new Map();
  /** Partial results that the peer has sent and the reader has not taken: the function that ends each charge, by request id. */
  #parts = new Map();
  /** Jobs whose last report was skipped. */
  #behind = new Set();
  #received;
  #acks = [];
  #heartbeat;
  #sentinel;
  #timers = {};
  #outbox;
  #theirs = {};
  /** The last session that another instance of the app has replaced. Its process may be alive, and unaware. */
  #displaced;
  /** Why the app is not waited for any more. */
  #refusal;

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
  /** Called with the state whenever that has changed. */
  onstate;

  constructor(napp, app) {
    super();
    this.#napp = napp;
    this.app = app;
    this.#outbox = new Outbox(napp.options);
    this.#listeners = new Listeners(napp.limits);
    this.#outbox.onstalled = () => {
      this.#warn("nacp:internal:ack:warning", "timeout");
      this.lose("ack-timeout");
    };
    this.#outbox.onempty = () => this.#catchUp();
    // A gateway forwards only whole messages, so a hub would hear nothing during an upload, and end the lease.
    this.#outbox.interlude = () => (this.isLessor ? frames(this.#encodeControl(...this.#heartbeatRequest).bytes, this.#controlChunk) : []);
    this.#outbox.encodeMarker = () => this.#message(...this.#heartbeatRequest);
    this.#forget();
  }

  /** Messages that are queued or await an ACK, including responses. */
  get waiting() {
    return this.#outbox.pending;
  }

  /** Calls an ability. `timeout` is in milliseconds; without one it waits as long as the other app is known. `signal` drops the call. */
  async request(name, argument = {}, { timeout, headers, signal } = {}) {
    signal?.throwIfAborted();
    return (await this.ask("ability", name, argument, { timeout, headers, signal })).payload;
  }

  /** Has a job done. With a `key` it goes on without us, and whoever asks for the same joins it. */
  run(name, argument = {}, options = {}) {
    checkExtendedFields("option", options, ["key", "timeout", "headers", "skipRepeats"], SCHEDULING);
    const { key, timeout, headers, skipRepeats } = options;
    return new Job(this, name, argument, { key, timeout, headers, skipRepeats, scheduling: parseScheduling(options) });
  }

  /** Joins a job with a key, or gets its result; starts none. */
  join(name, key, { timeout, skipRepeats } = {}) {
    return new Job(this, "NApp.join", name, { key, timeout, skipRepeats });
  }

  /** Listens to the events whose names a pattern matches: `clock:tick`, `clock:*`. */
  async subscribe(pattern) {
    const subscription = new Subscription(this, pattern);
    await this.#subscribe(subscription, this.#napp.options.responseTimeout);
    subscription.isForNative = this.isNative;
    if (!this.isNative) subscription.missed = undefined;
    return subscription;
  }

  /** Asks what the other side declares now, with the JSON Schemas that it has. */
  introduce() {
    return this.request("NApp.introduce");
  }

  get isGateway() {
    return this.#theirs.isGateway === true;
  }

  /** Completes with the link when the other app is online, at once if it is. Rejects if it is not waited for any more. */
  async online() {
    for (;;) {
      // A link that was dropped may have a successor.
      const link = this.#refusal ? this : this.#napp.link(this.app);
      if (link.state === "online") return link;
      if (link.#refusal) throw new RequestError(link.#refusal);
      await new Promise((resolve) => this.#napp.waiting.add(resolve));
    }
  }

  /** Says goodbye: nothing is kept, and the app is not dialled any more. */
  async disconnect(reason = "no-route") {
    this.giveUp(reason);
    const reportDiscarded = this.#napp.handlers.cancel((hub) => hub === this, reason);
    if (this.state === "online") {
      await this.#call("unregister", {}, { payload: {}, timeout: 10_000 }).catch(() => {});
    }
    this.drop("peer-gone");
    reportDiscarded();
  }

  // What follows is between the parts of this module.

  get id() {
    return this.#theirs.own;
  }

  /** The id of this app. */
  get caller() {
    return this.#napp.app;
  }

  get isNative() {
    return this.#theirs.link !== undefined;
  }

  /** A dropped link knows nothing about its peer, so it is neither native nor foreign. */
  get isForeign() {
    return this.state !== "dropped" && !this.isNative;
  }

  /** Decodes a value that the peer has sent inside a byte string. */
  decode(bytes) {
    return this.#napp.decode(bytes, new DecodeBudget(this.#napp.limits.memoryMax));
  }

  /** The connection, or the `Relay` through a gateway, while the link is online. */
  get channel() {
    return this.#channel;
  }

  get isDirect() {
    return this.state === "online" && this.via === undefined;
  }

  get isLeaving() {
    return this.state === "online" && this.#refusal !== undefined;
  }

  /** Whether the peer dialled this app, and passed `admit` or presented a certificate. */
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

  /** Returns whether `no-route` completes a call: it is an unregister, or the app has received it and is responding itself. */
  acceptsNoRoute(id) {
    const call = this.#calls.get(id);
    return call !== undefined && (call.isAcked || call.type === "unregister");
  }

  /** Continues the current session through a gateway. */
  reroute(relay, greet) {
    this.bind(relay, { ...this.#theirs, decl: this.decl }, greet);
  }

  /** Sends a heartbeat now, so that the ACK timeout detects a dead connection. */
  probe() {
    if (this.state === "online" && !this.#heartbeat) this.#sendHeartbeat();
  }

  /** Like `probe`, but also if the last heartbeat is unanswered. */
  showLife() {
    if (this.#heartbeat) this.control(...this.#heartbeatRequest);
    else this.probe();
  }

  /** Reports that a slow transfer from the peer advances. Behind a full connection that would come too late. */
  sendReceipt() {
    if (this.peer.wire >= 2 && this.#channel.unsent < FULL) this.control("ack", { parentId: RECEIPT });
  }

  /** Whether a transfer, in either direction, may have occupied the connection during the last `period` milliseconds. */
  isTransferring(period) {
    if (this.state !== "online") return false;
    const flow = flowOf(this.#channel);
    return flow.isReceiving || performance.now() - flow.receivedAt < period || flow.unconfirmed > CHUNK;
  }

  /** What the peer announced about itself. `wire` is 0 for a foreign app. */
  get peer() {
    const { wire = 1, instance, link, session } = this.#theirs;
    return { wire: this.isNative ? wire : 0, instance, link, session };
  }

  /** The app is not dialled any more, for this reason. */
  giveUp(reason) {
    this.#refusal = reason;
    this.#napp.forget(this);
    if (this.state === "dropped") this.#endLost();
  }

  get source() {
    return this.account.source;
  }

  /** Returns the limit that queueing a notify of `size` bytes would exceed, if any. An empty backlog takes any one message. */
  exceededLimit(size) {
    const { waiting, waitingBytes } = this.#outbox;
    if (waiting === 0) return undefined;
    if (waiting >= this.#napp.limits.queueMaxCount) return "queueMaxCount";
    if (waitingBytes + size > this.#napp.limits.queueMaxBytes) return "queueMaxBytes";
    // Another link may be paying for the updates that wait here. This one still gets no more room than it would have alone.
    const isWithinShare = 2 * waitingBytes + size <= this.#napp.limits.memoryMax;
    return isWithinShare && this.account.hasCapacity(size) ? undefined : "memoryMax";
  }

  reportDrop(limit) {
    this.#warn("nacp:internal:backlog:warning", "notify-dropped", limit);
  }

  reportUnaccepted(key, error) {
    this.#napp.warn({ name: "napp:internal:job:warning", reason: "not-accepted", app: this.app, key, error });
  }

  /** Drops the link because the peer exceeded a limit. */
  evict(limit) {
    this.#warn("nact:peer:error", "limit-reached", limit);
    this.drop("peer-gone");
  }

  /** Refuses a request, or a subscribe if there is no `kind`. The response names the limit that applied. */
  refuse(id, { kind, reason, limit }) {
    this.#warn(`nacp:internal:${kind ? "request" : "subscribe"}:error`, reason, limit);
    const payload = limit && { error: `the receiver's limit \`${limit}\` was reached`, isUnavailable: kind && true };
    this.respond(id, { kind, isOk: false, whyNotOk: reason, payload });
  }

  /** A handler works on a request of the app. */
  runs(id, run) {
    this.#runs.set(id, run);
  }

  /** A report of a job was skipped: the newest goes out when there is room. */
  fallsBehind(run) {
    this.#behind.add(run);
  }

  /** Sends a request. Resolves with the answer's `payload` and `meta`. */
  ask(kind, target, payload, { key, timeout, headers, job, signal } = {}) {
    const limit = Number.isFinite(timeout) ? Math.min(Math.max(Math.ceil(timeout), 0), MAX_TIMER) : undefined;
    const meta = { kind, target, ...(this.isNative && { limit, key, headers }) };
    return this.#call("request", meta, { payload, timeout: limit, job, signal });
  }

  signal(parentId, kind, payload, settle) {
    this.#send(this.#message("signal", { parentId, kind }, payload), { settle, steers: parentId });
  }

  #notification(parentId, name, payload, seq, pattern = name) {
    return this.#message("notify", { parentId, targetSubName: pattern, hitSubName: name, ...(this.isNative && { seq }) }, payload);
  }

  /**
   * Tells how far a job is, and returns the id of that. Its newest report goes out again by the next connection until the answer has
   * arrived: by its number the reader knows whether he has had it. A foreign one does not.
   */
  report(parentId, value, seq, before) {
    this.#outbox.release(before);
    const message = this.#notification(parentId, `nacp:event:${parentId}:process`, value, seq);
    this.#notify(message, parentId, this.isNative);
    return message.id;
  }

  #notify(message, serves, isKept = false) {
    const settle = (reason) => reason === "too-large" && this.reportDrop("maxMessageBytes");
    this.#send(message, { isReliable: false, isKept, serves, settle });
  }

  respond(parentId, { isOk = true, whyNotOk, payload = {}, kind, seq, isJoined, report, onacked }) {
    const meta = { parentId, isOk, whyNotOk, kind, ...(this.isNative && { seq, isJoined }) };
    const message = this.#message("response", meta, payload);
    this.#runs.delete(parentId);
    const settle = (reason) => {
      if (!reason) onacked?.();
      // Some take not even the refusal.
      if (reason !== "too-large" || whyNotOk === "processor-rejected") return this.#outbox.take(report);
      const error = "the response exceeds the maximum message size of the caller";
      this.respond(parentId, { isOk: false, whyNotOk: "processor-rejected", payload: { error }, kind, seq, report });
    };
    this.#send(message, { settle, serves: parentId, isResponse: true });
  }

  /** Sends the status of a job to a native caller. Returns a function that stops waiting for the response. */
  tell(parentId, state, onanswered) {
    if (!this.isNative) return undefined;
    const message = this.#message("request", { kind: "ability", target: "NApp.state", parentId }, state);
    this.#statuses.set(message.id, onanswered);
    this.#send(message, { serves: parentId });
    return () => this.#statuses.delete(message.id);
  }

  /** An event of this app's own bus. */
  emit(name, payload) {
    for (const [id, listener] of this.#listeners) {
      if (!matches(listener.pattern, name)) continue;
      const seq = listener.events++;
      // A full backlog saves the encoding.
      const message = this.exceededLimit(0) ? undefined : this.#notification(id, name, payload, seq, listener.pattern);
      const limit = this.exceededLimit(message?.bytes.length ?? 0);
      if (limit) this.reportDrop(limit);
      else this.#notify(message, id);
    }
  }

  /** The app is online by this connection, and has told this of itself. `greet` says what comes before all that waits. */
  bind(channel, theirs, greet) {
    const before = this.#theirs;
    const isNew = this.state === "dropped";
    const hasForgotten = !isNew && !this.knows(theirs);
    const isUnchanged = this.state === "online" && !hasForgotten && this.via === channel.gateway?.app;
    if (this.#channel) this.#unbind();
    this.via = channel.gateway?.app;
    if (isNew) this.account = this.#napp.memory.open(theirs.source, () => this.evict("memoryMax"));
    this.account.set("declaration", theirs.size);
    this.#channel = channel;
    this.#theirs = { ...theirs, own: before.own };
    this.#refusal = undefined;
    this.decl = theirs.decl;
    clearTimeout(this.#timers.grace);
    this.#outbox.takeAll("too-large", ({ message }) => message.length > this.#largest);
    if (hasForgotten) {
      // The new session may reuse message ids.
      this.#received = this.#napp.dedupWindow();
      this.#sentinel = undefined;
      if (theirs.instance !== before.instance) this.#displaced = { link: before.link, instance: before.instance };
      this.#startAnew(theirs.instance === before.instance, this.#served);
    }
    if (!isUnchanged) this.resumed = isNew || hasForgotten ? false : this.isNative || undefined;
    greet?.();
    // Whoever was dialled waits, so that the two take turns.
    this.#timers.heartbeat = setTimeout(this.#beat, this.#napp.options.heartbeatInterval * (this.via ? 1 : greet ? 0.5 : 0));
    this.#scheduleProbe(this.#probeInterval);
    if (!isUnchanged) this.#become("online");
    if (this.isNative || !this.#sentinel?.id) this.#open(channel);
    else this.#checkSentinel(channel);
  }

  /** The connection is lost. What was on its way waits for the next one. */
  lose(reason) {
    if (this.state !== "online") return;
    // It was told goodbye, or is about to be.
    if (this.#refusal) return this.drop("peer-gone");
    const channel = this.#unbind();
    this.#timers.grace = setTimeout(() => this.drop("peer-gone"), this.#napp.options.grace);
    this.#become("offline");
    channel.close(reason);
  }

  /** Forgets the app: whatever waits for it ends, except subscriptions if it is dialled again. */
  drop(reason) {
    if (this.state === "dropped") return;
    // Whoever hears below that it is over may call again at once.
    this.state = "dropped";
    const channel = this.#unbind();
    this.#lost.push(...this.#subscriptions);
    for (const subscription of this.#lost) subscription.restart();
    if (!this.#napp.keeps(this)) this.#endLost();
    this.#outbox.takeAll(reason);
    for (const call of [...this.#calls.values()]) call.lose(reason);
    this.#stopServing(this.#served);
    this.account.close();
    this.#forget();
    this.#become("dropped");
    channel?.close(reason);
  }

  /** A message that overtakes all others, and is not sent again. */
  control(type, meta, payload) {
    this.#acknowledge();
    const { id, bytes } = this.#encodeControl(type, meta, payload);
    this.writeControl(bytes);
    return id;
  }

  #encodeControl(type, meta, payload) {
    const message = this.#napp.message(type, this.app, meta, payload);
    if (type === "request") message.id = unqueuedId(message.id);
    return { id: message.id, bytes: this.#napp.encode(message) };
  }

  get #controlChunk() {
    return Math.min(CHUNK, this.#napp.limits.chunkSize);
  }

  get #heartbeatRequest() {
    return ["request", { kind: "ability", target: "NApp.heartbeat" }, { from: this.#napp.app }];
  }

  /** Handles a message of the app. */
  receive(message) {
    const { type, id, payload, size } = message;
    if (type === "ack") return this.#acknowledged(message.meta ?? {});
    if (type !== "notify") {
      if (this.#acks.push(id) === 1) queueMicrotask(() => this.#acknowledge());
      if (!this.#received.insert(id)) return;
      this.account.set("ids", this.#received.bytes);
    }
    const meta = parseMeta(message);
    if (!meta) {
      this.#warn("nacp:internal:message:error", "malformed");
      if (type === "request") this.respond(id, { isOk: false, whyNotOk: "malformed" });
      return;
    }
    switch (type) {
      case "request": return this.#requested(id, meta, payload, size);
      case "response": return this.#answered(meta, payload);
      case "notify": return this.#notified(meta, payload, size);
      case "signal": return this.#signalled(meta, payload, size);
      case "subscribe": return this.#subscribed(id, payload);
      case "unsubscribe": return this.#unsubscribed(id, payload);
      case "register": return this.respond(id, { payload: this.#napp.describe(this) });
      case "unregister":
        this.control("response", { parentId: id, isOk: true }, {});
        return this.drop("peer-gone");
    }
  }

  #signalled({ parentId, kind }, payload, size) {
    const run = this.#runs.get(parentId);
    // Input cannot be refused, and a later eviction would not free it. The ACK has not been sent yet.
    if (run && kind === "normal" && !this.account.hasCapacity(size)) return this.evict("memoryMax");
    run?.receive(kind, payload, () => this.account.hold(size));
  }

  #acknowledged({ parentId, more }) {
    if (!Array.isArray(more ?? [])) throw new FrameError("decode-failed");
    if (parentId === RECEIPT) return this.#outbox.handleReceipt();
    for (const id of [parentId, ...(more ?? [])]) this.#outbox.take(id);
  }

  #warn(name, reason, limit) {
    this.#napp.warn({ name, reason, app: this.app, ...(limit && { limit }) });
  }

  #become(state) {
    this.state = state;
    call(this.onstate, state);
    this.#napp.changed(this);
  }

  #forget() {
    this.#theirs = { own: this.#napp.random(16) };
    this.#displaced = undefined;
    this.#sentinel = undefined;
    this.#notices.discard();
    this.#received = this.#napp.dedupWindow();
    for (const known of [this.#calls, this.#streams, this.#behind]) known.clear();
  }

  /** Takes the connection away, with all that belongs to it alone. */
  #unbind() {
    const channel = this.#channel;
    this.#channel = undefined;
    this.#outbox.unbind();
    for (const timer of Object.values(this.#timers)) clearTimeout(timer);
    this.#timers = {};
    this.#heartbeat?.answer(false);
    this.#heartbeat = undefined;
    this.#acks = [];
    for (const gauge of ["socket", "reassembly"]) this.account.set(gauge, 0);
    return channel;
  }

  /** The largest message that the other side takes. */
  get #largest() {
    const gateway = this.#channel?.gateway;
    return Math.min(this.#theirs.maxMessageBytes ?? Infinity, gateway ? gateway.#largest : Infinity);
  }

  /** All that waits may go out. */
  #open(channel) {
    // The TypeScript implementation remembers one window of ids for all its peers together, so a long replay would run handlers twice.
    const window = Math.min(PROTOCOL.sendWindow, this.isNative ? Infinity : this.#napp.limits.foreignWindow);
    const chunk = Math.min((channel.gateway ?? this).isNative ? CHUNK : Infinity, this.#napp.limits.chunkSize);
    this.#outbox.bind(channel, chunk, window, this.peer);
    this.#subscribeAgain(this.#lost.splice(0));
    if (!this.isNative) this.#setSentinel();
  }

  /** The ids of the peer's requests and subscriptions that have any state here. */
  get #served() {
    return new Set([...this.#runs.keys(), ...this.#listeners.ids, ...this.#parts.keys(), ...this.#outbox.served]);
  }

  /** Ends requests and subscriptions of the peer. Their queued replies go too, or a new session could take them for its own. */
  #stopServing(ids) {
    const runs = new Set();
    for (const id of ids) {
      runs.add(this.#runs.get(id));
      this.#parts.get(id)?.();
      for (const table of [this.#runs, this.#listeners, this.#parts]) table.delete(id);
    }
    for (const run of runs) run?.leave(this, ids);
    this.#outbox.takeAll("session-lost", ({ serves }) => ids.has(serves));
  }

  /** The other side has forgotten everything (section 11). `served` has the ids of its previous session. */
  #startAnew(isSameInstance, served) {
    this.#notices.discard();
    const wasHandled = ({ id }) => this.#outbox.wasSent(id);
    const subscriptions = this.#subscriptions;
    for (const [id, call] of [...this.#calls]) {
      if (call.isAcked || (isSameInstance && wasHandled({ id }))) call.lose("session-lost");
    }
    if (isSameInstance) this.#outbox.takeAll("session-lost", wasHandled);
    // It would acknowledge signals for jobs that it does not know any more, and nobody would get them.
    this.#outbox.takeAll("session-lost", ({ steers }) => steers && !this.#calls.has(steers));
    this.#stopServing(served);
    subscriptions.forEach(({ id }) => this.#streams.delete(id));
    this.#subscribeAgain(subscriptions);
  }

  /** Those that the other side has. One that waits for its answer is on its way, or asks again by itself. */
  get #subscriptions() {
    return [...this.#streams.values()].filter(({ id }) => !this.#calls.has(id));
  }

  /** Subscriptions that were lost with the other side's memory are made anew, when it is back if it has gone. */
  #subscribeAgain(subscriptions) {
    if (this.state === "dropped") return void this.#lost.push(...subscriptions);
    for (const subscription of subscriptions.filter(({ hasEnded }) => !hasEnded)) {
      subscription.restart();
      // A foreign app may have replaced the native one that the pattern was meant for.
      if (subscription.isForNative && !this.isNative && triggersItself(subscription.pattern)) {
        subscription.end();
        continue;
      }
      this.#subscribe(subscription).catch(({ reason }) => {
        if (reason === "peer-gone" && this.#napp.keeps(this)) this.#subscribeAgain([subscription]);
        else subscription.end();
      });
    }
  }

  #endLost() {
    for (const subscription of this.#lost.splice(0)) subscription.end();
  }

  // A foreign app does not tell whether it still knows us. It is asked to end a subscription that it should have.

  #setSentinel() {
    const pattern = this.#napp.sentinel();
    if (!pattern || this.#sentinel) return;
    const sentinel = (this.#sentinel = {});
    const forget = () => {
      if (this.#sentinel === sentinel) this.#sentinel = undefined;
    };
    this.#call("subscribe", {}, { payload: { targetSubName: pattern } }).then(({ id }) => (sentinel.id = id), forget);
  }

  /** Behind a gateway, a foreign app can restart while the link stays online. */
  async #renewSentinel() {
    const previous = this.#sentinel;
    if (!previous?.id || previous.check || previous.isRenewing) return;
    previous.isRenewing = true;
    // Later requests may come from a new process, so only these end if the next check fails.
    const confirmed = this.#served;
    try {
      const { id } = await this.#call("subscribe", {}, { payload: { targetSubName: this.#napp.sentinel() } });
      if (this.#sentinel !== previous || previous.check) return void this.#unsubscribe(id);
      this.#sentinel = { id, confirmed };
      await this.#call("unsubscribe", {}, { payload: { targetSubId: previous.id } });
    } catch ({ reason }) {
      previous.isRenewing = false;
      if (reason !== "unknown-subscription") return;
      this.resumed = false;
      this.#startAnew(true, previous.confirmed ?? new Set());
    }
  }

  #checkSentinel(channel) {
    const sentinel = this.#sentinel;
    // The same question until it is answered: another one would find the subscription ended.
    sentinel.check ??= this.#message("unsubscribe", {}, { targetSubId: sentinel.id });
    // What arrives before the answer belongs to the current session in either case.
    sentinel.served ??= this.#served;
    const checked = (knowsUs) => {
      if (this.#channel !== channel) return;
      clearTimeout(this.#timers.sentinel);
      this.#sentinel = undefined;
      this.resumed = knowsUs;
      if (!knowsUs) this.#startAnew(true, sentinel.served);
      this.#open(channel);
    };
    sentinel.answered = checked;
    this.#timers.sentinel = setTimeout(checked, this.#napp.options.responseTimeout, false);
    this.writeControl(sentinel.check.bytes);
  }

  #message(type, meta, payload) {
    const message = this.#napp.message(type, this.app, meta, payload);
    return { id: message.id, bytes: this.#napp.encode(message) };
  }

  /** Writes an encoded message ahead of the outbox. */
  writeControl(bytes) {
    if (this.#channel?.gateway) return this.#channel.gateway.writeControl(bytes);
    for (const frame of frames(bytes, this.#controlChunk)) this.#channel?.send(frame);
    // Control messages ignore backpressure. They are small, so their bookkeeping outweighs their bytes.
    this.account.set("socket", 4 * (this.#channel?.unsent ?? 0));
  }

  #send({ id, bytes }, { settle, ...how } = {}) {
    if (this.state === "dropped") return settle?.("no-route");
    if (bytes.length > this.#largest) return settle?.("too-large");
    this.#acknowledge();
    // The peer is charged for what it asked for, not for this app's own calls.
    this.#outbox.push(id, bytes, { settle, ...how, free: how.serves && this.account.holdMessage(bytes) });
  }

  /** Sends what is answered by a response. `sent` is called with its id before it goes. */
  #call(type, meta, { payload, timeout, job, sent, signal }) {
    return new Promise((resolve, reject) => {
      const message = this.#message(type, meta, payload);
      const { id } = message;
      const over = (done) => (outcome) => {
        clearTimeout(call.timer);
        call.unwatch?.();
        this.#calls.delete(id);
        done(outcome);
      };
      const call = { type, job, isAcked: false, resolve: over(resolve), reject: over(reject) };
      // Nobody will answer it.
      call.lose = (reason) => {
        if (this.#calls.has(id)) job?.lose(reason);
        call.reject(new RequestError(reason));
      };
      if (signal) call.unwatch = onAbort(signal, () => this.#dropCall(id, call, signal.reason));
      this.#calls.set(id, call);
      job?.requested(id);
      if (job) this.#scheduleProbe(job.probeInterval);
      sent?.(id);
      if (timeout !== undefined) {
        call.timer = setTimeout(() => {
          this.#outbox.giveUp(id);
          call.reject(new RequestError("timeout"));
        }, timeout);
      }
      const settle = (reason, sentTo) => {
        call.isAcked = true;
        if (sentTo) job?.transmitted(id, sentTo);
        if (reason) call.lose(reason);
        else if (!meta.key) job?.stands({});
      };
      this.#send(message, { settle });
    });
  }

  /** Stops waiting for a call. The peer is told only if it may have the request. */
  #dropCall(id, call, error) {
    const wasSent = call.isAcked || this.#outbox.wasSent(id);
    call.reject(error);
    this.#outbox.giveUp(id);
    if (wasSent && this.peer.wire >= 2) this.#notices.add(id);
  }

  /** One ACK for all that has come since the last; one for each to a foreign app. */
  #acknowledge() {
    const [parentId, ...more] = this.#acks.splice(0);
    if (parentId === undefined) return;
    if (this.isNative) {
      this.control("ack", more.length > 0 ? { parentId, more } : { parentId });
    } else {
      for (const id of [parentId, ...more]) this.control("ack", { parentId: id });
    }
  }

  /** Whether the connection answers within so many milliseconds. One that does not is lost. */
  async isAlive(limit) {
    const channel = this.#channel;
    const { answered, answer } = this.#heartbeat ?? this.#sendHeartbeat();
    setTimeout(answer, limit, false);
    if (await answered) return true;
    if (this.#channel === channel) this.lose("takeover");
    return false;
  }

  /** The other side must have answered the last heartbeat when the next one is due, unless a transfer holds the answer up. */
  #beat = () => {
    if (this.#heartbeat && this.#outbox.isDelayed(this.#heartbeat.sentAt)) return void (this.#timers.heartbeat = setTimeout(this.#beat, 1000));
    if (this.#heartbeat) return this.lose("heartbeat-timeout");
    this.#sendHeartbeat();
    if (this.via && !this.isNative) this.#renewSentinel();
  };

  /** The shortest interval at which an unfinished job wants its hub probed, or `Infinity`. */
  get #probeInterval() {
    let shortest = Infinity;
    for (const { job } of this.#calls.values()) shortest = Math.min(shortest, job?.probeInterval ?? Infinity);
    return shortest;
  }

  /** A frozen hub keeps its connection open, so only an unacknowledged message reveals it to a caller that waits. */
  #scheduleProbe(interval) {
    if (interval === Infinity || !this.#channel || this.#timers.probe) return;
    this.#timers.probe = backgroundTimer(() => {
      this.#timers.probe = undefined;
      const next = this.#probeInterval;
      if (next !== Infinity) this.probe();
      this.#scheduleProbe(next);
    }, interval);
  }

  #sendHeartbeat() {
    clearTimeout(this.#timers.heartbeat);
    this.#timers.heartbeat = setTimeout(this.#beat, this.#napp.options.heartbeatInterval);
    const heartbeat = { sentAt: performance.now() };
    heartbeat.answered = new Promise((resolve) => (heartbeat.answer = resolve));
    heartbeat.id = this.control(...this.#heartbeatRequest);
    this.#outbox.expectAck(heartbeat.id);
    return (this.#heartbeat = heartbeat);
  }

  #answered(meta, payload) {
    if (meta.parentId === this.#heartbeat?.id) {
      this.roundTrip = performance.now() - this.#heartbeat.sentAt;
      this.#heartbeat.answer(true);
      this.#heartbeat = undefined;
      return this.#outbox.take(meta.parentId);
    }
    if (meta.parentId === this.#sentinel?.check?.id) return this.#sentinel.answered(meta.isOk);
    this.#statuses.get(meta.parentId)?.();
    this.#statuses.delete(meta.parentId);
    const call = this.#calls.get(meta.parentId);
    if (!call) return this.#notices.answered(meta.parentId);
    this.#outbox.take(meta.parentId);
    call.job?.answered(meta);
    if (meta.isOk) call.resolve({ payload, meta, id: meta.parentId });
    else call.reject(new RequestError(meta.whyNotOk ?? "rejected", payload));
  }

  #notified({ parentId, hitSubName: name, seq, joined }, payload, size) {
    const stream = this.#streams.get(parentId) ?? this.#calls.get(parentId)?.job;
    if (!stream) return;
    const items = joined === undefined ? [payload] : payload;
    items.forEach((item, index) => {
      const value = stream instanceof Subscription ? { name, payload: item } : item;
      const dropped = stream.take(value, seq === undefined ? undefined : seq + index, Math.ceil(size / items.length));
      for (let n = 0; n < dropped; n++) this.#warn("napp:internal:notify:warning", "stream-overflow");
    });
  }

  async #subscribe(subscription, timeout) {
    const payload = { targetSubName: subscription.pattern };
    // Events may come before the answer.
    const sent = (id) => this.#streams.set((subscription.id = id), subscription);
    for (;;) {
      try {
        return await this.#call("subscribe", {}, { payload, timeout, sent });
      } catch (error) {
        this.#streams.delete(subscription.id);
        if (error.reason === "timeout") this.#unsubscribe(subscription.id);
        if (error.reason !== "session-lost" || subscription.hasEnded) throw error;
      }
    }
  }

  async unsubscribe(subscription) {
    subscription.end();
    if (this.#streams.delete(subscription.id)) await this.#unsubscribe(subscription.id);
  }

  /** Completes when the other side has done it, or is forgotten: there is no end to events that nobody has ended. */
  #unsubscribe(targetSubId) {
    return this.#call("unsubscribe", {}, { payload: { targetSubId } }).catch(() => {});
  }

  #subscribed(id, payload) {
    const refusal = this.#listeners.add(id, payload?.targetSubName, this.account);
    if (refusal) return this.refuse(id, refusal);
    this.respond(id, { payload: { targetSubId: id } });
  }

  #unsubscribed(id, payload) {
    const isKnown = this.#listeners.delete(payload?.targetSubId);
    this.respond(id, isKnown ? {} : { isOk: false, whyNotOk: "unknown-subscription" });
  }

  #requested(id, meta, payload, size) {
    const { kind, target, parentId } = meta;
    if (target === "NApp.heartbeat") return this.control("response", { parentId: id, isOk: true, kind }, true);
    // A duplicate that is older than the dedup window.
    if (this.#runs.has(id) || this.#parts.has(id)) return;
    // It precedes the limits, because it is how a caller at a limit gets below it.
    if (target === ABANDON && kind === "ability") return this.#abandoned(id, parseNotice(payload));
    const open = this.#runs.size + this.#parts.size + this.#outbox.responses;
    if (open >= this.#napp.limits.maxRequests) return this.refuse(id, { kind, reason: "processor-rejected", limit: "maxRequests" });
    if (!this.account.hasCapacity(size)) return this.refuse(id, { kind, reason: "processor-rejected", limit: "memoryMax" });
    const job = this.#calls.get(parentId)?.job;
    const answer = (result) => this.respond(id, { kind, payload: result });
    switch (target) {
      case "NApp.introduce":
        return answer(this.#napp.decl);
      case "NApp.declare": {
        const { peer, refusal } = parsePeer({ decl: payload }, this.#napp.limits.maxDeclBytes);
        if (refusal) return this.refuse(id, { kind, reason: refusal });
        this.decl = peer.decl;
        this.account.set("declaration", size);
        return answer({});
      }
      case "NApp.part":
      case "NApp.state": {
        if (!job) return this.respond(id, { kind, isOk: false, whyNotOk: "has-no-consumer" });
        if (target === "NApp.part") return job.takePart(payload, this.#holdPart(id, size));
        const state = parsePayload(target, payload);
        if (!state) return this.refuse(id, { kind, reason: "malformed" });
        answer({});
        job.stands(state);
        return this.#scheduleProbe(job.probeInterval);
      }
    }
    return this.#napp.handlers.serve(this, { ...meta, id, payload, size });
  }

  #abandoned(id, requests) {
    if (!requests) return this.refuse(id, { kind: "ability", reason: "malformed" });
    this.respond(id, { kind: "ability" });
    for (const request of requests) this.#runs.get(request)?.abandon();
  }

  /** Counts a partial result as an open request. The returned function answers it, unless its session has ended. */
  #holdPart(id, size) {
    const free = this.account.hold(size);
    this.#parts.set(id, free);
    return () => {
      if (this.#parts.get(id) !== free) return;
      this.#parts.delete(id);
      free();
      this.respond(id, { kind: "ability" });
    };
  }

  #catchUp() {
    if (this.#behind.size === 0) return;
    const behind = [...this.#behind];
    this.#behind.clear();
    for (const run of behind) run.catchUp(this);
  }
}
