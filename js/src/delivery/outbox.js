// What is on its way to one app (specification, section 5): each message is encoded once, stays until it is acknowledged, and
// goes out again, in order, over the next connection.

import { FULL } from "../transport/channel.js";
import { MIB, MIN_BULK, flowOf } from "./flow.js";
import { frames } from "../wire/frames.js";
import { LULL } from "./lull.js";
import { Overtaking } from "./overtaking.js";
import { Deadline } from "../base/timer.js";

/** Bytes of a message between two interludes. Each takes a place in the receiver's deduplication window. */
const INTERLUDE_BYTES = 256 << 10;
/** Milliseconds between looks at a socket with waiting bytes. Its progress is dated by the look that sees it. */
const SOCKET_POLL = 2000;
/** The same through a gateway, where a lull, a check and the gateway's own probe follow, all within 15 s. */
const RELAY_POLL = 250;
/** The least milliseconds between a look and the one that finds a record overdue. */
const MIN_LOOK = 1000;
/** An app that talks, but does not acknowledge the oldest message, goes offline after so many ACK timeouts. */
const MAX_TIMEOUTS = 12;

export class Outbox {
  /** All that is not over, by id, in the order of sending. */
  #records = new Map();
  /** Of them, what has not gone out over this connection, except the signals that `#overtaking` holds back. */
  #waiting = new Set();
  /** Of them, what has, and when. */
  #out = new Map();
  #outBytes = 0;
  #outCapped = 0;
  /** How many reliable records have been transmitted. */
  #position = 0;
  #channel;
  #flow;
  #chunk;
  #entropy;
  #window;
  #peer;
  /** The heartbeat that awaits its ACK, as `{ id, sentAt, askedAt, end, unreported, events }`. It is timed like a record, but never replayed. */
  #probe;
  /** The connection, while it takes no more. */
  #full;
  /** Whether the connection is kept, but nothing is transmitted or timed. */
  #isSuspended = false;
  /** The record that is partly written and expects receipts, as `{ record, sentAt, end }`. It is timed from its latest frame. */
  #upload;
  #watch;
  /** Through a gateway: when it last sent a receipt in the app's name, and when the oldest record was last seen waiting in the relay. */
  #receiptAt = -Infinity;
  #relayedAt = -Infinity;
  /** Through a gateway: when the app's last message arrived, and when the last marker and the last check were due. */
  #heardAt = -Infinity;
  #markedAt = -Infinity;
  #checkedAt = -Infinity;
  /** When the oldest record was last acknowledged. What follows it may have waited behind it. */
  #advancedAt = -Infinity;
  /** The heartbeat that follows an overdue record through a gateway, as `{ id, bytes, record, hasArrived }`. */
  #marker;
  /** Set while the route is a gateway, or the app is foreign. */
  #overtaking;
  /** How many events were queued, and how many of those the ACK of a later message has confirmed. */
  #events = 0;
  #confirmedEvents = 0;

  /** Bytes of the messages that wait to go out. */
  waitingBytes = 0;
  /** Responses that have not been acknowledged. */
  responses = 0;

  /** Called when nothing was acknowledged for `ackTimeout` milliseconds. */
  onstalled;
  /** Called when an upload through a gateway has shown no progress for a while, so that a check is due. */
  onlull;
  /** Called when all has gone out. */
  onempty;
  /** Returns frames to send between those of one message through a gateway. */
  interlude;
  /** Returns the `id` and `bytes` of a heartbeat that a gateway keeps in order. */
  encodeMarker;

  constructor({ ackTimeout, grace }, entropy) {
    this.#entropy = entropy;
    this.ackTimeout = ackTimeout;
    this.grace = grace;
  }

  /** How many messages wait to go out. */
  get waiting() {
    return this.#waiting.size;
  }

  /** Messages that are queued or await an ACK. */
  get pending() {
    return this.#waiting.size + (this.#overtaking?.waiting ?? 0) + this.#out.size;
  }

  /** Whether it has a connection. */
  get isOpen() {
    return this.#channel !== undefined;
  }

  /** Whether the ACK timeout of any message is running. */
  get awaitsAck() {
    return this.#out.size > 0;
  }

  /** Whether the peer may have missed the last event. */
  get hasUnconfirmedEvents() {
    return this.#events > this.#confirmedEvents;
  }

  /** When a message of the app last arrived, or a transfer on its route advanced. */
  get lastMovedAt() {
    if (!this.#channel) return -Infinity;
    const heardAt = this.#channel.gateway ? this.#heardAt : this.#flow.heardAt;
    return Math.max(heardAt, this.#movedAt(this.#oldest ?? { sentAt: performance.now(), end: Infinity }));
  }

  /** The ids of the peer's requests and subscriptions that queued messages belong to. */
  get served() {
    return Array.from(this.#records.values(), ({ serves }) => serves).filter(Boolean);
  }

  /** The ids of the peer's messages whose responses are unacknowledged. */
  get answered() {
    return [...this.#records.values()].filter(({ isResponse }) => isResponse).map(({ serves }) => serves);
  }

  /** The requests that may still be sent, oldest first. */
  get requests() {
    return [...this.#records.values()].filter(({ t, isWanted }) => t !== undefined && isWanted);
  }

  /**
   * Whether a transfer or a queue may be delaying the response to a message. The ACK timeout still ends a connection on which it has stopped.
   * @param {number} sentAt
   * @param {number} dueAt When the response was due.
   */
  isDelayed(sentAt, dueAt) {
    if (!this.#channel) return false;
    const [oldest, now] = [this.#oldest, performance.now()];
    if (now < this.#excusedUntil(dueAt)) return true;
    // A foreign app keeps the original rule, under which the ACK of the previous heartbeat excuses nothing.
    const patience = this.#peer.isNative ? this.ackTimeout : Math.min(this.ackTimeout, Math.max(dueAt - sentAt, MIN_LOOK));
    return now - this.#movedAt({ sentAt, end: oldest?.end ?? -Infinity }) < patience || (oldest !== undefined && this.#scale(oldest) > 1);
  }

  /**
   * Returns for how many more milliseconds the messages that have arrived since a heartbeat was sent excuse its answer.
   * @param {number} sentAt
   */
  excuseLeft(sentAt) {
    if (!this.#channel || this.#talkedAt <= sentAt) return 0;
    return Math.max(this.#excusedUntil(sentAt + this.ackTimeout) - performance.now(), 0);
  }

  /** The peer, or its gateway in its name, has reported that a slow transfer advances. */
  handleReceipt() {
    if (this.#channel?.gateway) this.#receiptAt = performance.now();
    else this.#flow?.handleReceipt();
  }

  /** Applies the ACK timeout to a heartbeat that was written directly to the connection. */
  expectAck(id) {
    const [now, flow] = [performance.now(), this.#flow];
    // A heartbeat overtakes the backlog, and the queue of a gateway.
    const events = this.#waiting.size > 0 || this.#channel?.gateway ? 0 : this.#events;
    this.#probe = { id, sentAt: now, askedAt: now, end: flow?.written ?? 0, unreported: flow?.unreported ?? 0, events };
    this.#startWatch();
  }

  /**
   * Gives the awaited heartbeat only `limit` milliseconds, if the connection has then been silent for a whole ACK timeout.
   * @param {number} limit
   */
  hastenProbe(limit) {
    const askedAt = performance.now() + limit - this.ackTimeout;
    if (!this.#probe || this.#probe.askedAt <= askedAt) return;
    this.#probe.askedAt = askedAt;
    this.#lookWithin(limit);
  }

  /** Times the awaited heartbeat from the peer's latest message, because its ACK may wait behind a transfer. */
  extendProbe() {
    if (this.#probe) this.#probe.isExtended = true;
  }

  /** A message of the peer has arrived on this route. */
  handleMessage() {
    if (this.#channel?.gateway) this.#heardAt = this.#flow.heardAt;
    if (this.#probe?.isExtended) this.#probe.sentAt = performance.now();
  }

  /** Whether a message is neither acknowledged nor taken out. */
  has(id) {
    return this.#records.has(id);
  }

  /** Whether a message has gone out over this connection, and awaits its ACK. */
  isOut(id) {
    return this.#out.has(this.#records.get(id));
  }

  /** Whether a message was given to a transport, over this connection or the last. */
  wasSent(id) {
    return this.#records.get(id)?.sentTo !== undefined;
  }

  /**
   * `settle` is called with nothing when it is acknowledged, or with the reason why it will never be. What nobody acknowledges may
   * be kept all the same, to go out again by the next connection. `steers` is the id of the request that a signal is for.
   * The second argument of `settle` is the last `peer` that the message was transmitted to, if any.
   * `serves` is the id of the peer's request or subscription that the message belongs to. `free` is called when the record is removed.
   * `t` is the date of a request. Other messages have none. `Entry` in `overtaking.js` describes `toggle`, `encodeCopy` and `isLast`,
   * and `CallOptions` in `calls.js` describes `isCapped` and `needsNative`.
   */
  push(id, message, how = {}) {
    const { isReliable = true, isKept = isReliable, isResponse = false, isEvent, isCapped, needsNative } = how;
    const { settle, steers, toggle, encodeCopy, isLast, serves, free, t } = how;
    const events = isEvent ? ++this.#events : this.#events;
    const record = {
      id, message, isReliable, isKept, isResponse, isCapped, needsNative, settle, steers, toggle, encodeCopy, isLast, serves, free, t, events,
      sentTo: undefined, isWanted: true,
    };
    this.waitingBytes += message.length;
    if (isResponse) this.responses += 1;
    this.#records.set(id, record);
    this.#waiting.add(record);
    this.#pump();
  }

  /** It has been acknowledged, or will never be for this reason. */
  take(id, reason) {
    if (this.#probe && id === this.#probe.id) {
      this.#flow?.confirm(this.#probe);
      this.confirmEvents(this.#probe.events);
      this.#probe = undefined;
    }
    if (this.#marker && id === this.#marker.id) this.#handleMarker();
    const record = this.#records.get(id);
    if (!record) return;
    if (!reason && this.#out.has(record)) this.#confirm(record);
    this.#remove(record);
    record.settle?.(reason, record.sentTo);
    this.#overtaking?.handleSettled(id, reason);
    this.#pump();
  }

  /** Notes that the peer has the first `count` events, or no use for them. */
  confirmEvents(count = this.#events) {
    this.#confirmedEvents = Math.max(this.#confirmedEvents, count);
  }

  /** Calls `repeat` at the ACK of a request if a notice that is sent now may overtake it. */
  noteNotice(id, repeat) {
    this.#overtaking?.noteNotice(id, repeat);
  }

  /** Transmits a message again if it awaits its ACK. Its ACK timeout keeps running. */
  repeat(id) {
    const record = this.#records.get(id);
    if (this.#out.has(record)) this.#write(record.message);
  }

  /** It is not kept any more, but goes out if it has not yet. */
  release(id) {
    const record = this.#records.get(id);
    if (!record) return;
    record.isKept = false;
    if (!this.#waiting.has(record)) this.#remove(record);
  }

  /**
   * Takes out whatever `isOver` says, for this reason.
   * @param {string} reason
   * @param {(record: { id: string, message: Uint8Array, serves?: string, steers?: string, needsNative?: boolean }) => unknown} isOver
   */
  takeAll(reason, isOver = () => true) {
    for (const record of [...this.#records.values()].filter(isOver)) this.take(record.id, reason);
  }

  /** Nobody waits for it any more. What is out waits for its acknowledgement, and does not go out again. */
  giveUp(id) {
    const record = this.#records.get(id);
    if (record?.sentTo) record.isWanted = false;
    else this.take(id, "timeout");
  }

  /** Goes out over this connection from the start, in frames of at most `chunk` bytes, with a `window` of `{ all, capped }` unacknowledged. */
  bind(channel, chunk, window, peer) {
    this.unbind();
    this.#window = window;
    this.#peer = peer;
    this.#channel = channel;
    this.#flow = flowOf(channel);
    this.#chunk = chunk;
    if (channel.gateway || !peer.isNative) {
      this.#overtaking = new Overtaking({ has: (id) => this.has(id), passOver: (signal) => this.#dequeue(signal), write: (bytes) => this.#write(bytes) });
    }
    this.#pump();
  }

  suspend() {
    this.#isSuspended = true;
    this.#watch?.cancel();
    this.#watch = this.#probe = undefined;
  }

  /** Continues where `suspend` has stopped. What is out gets a whole ACK timeout again. */
  resume() {
    this.#isSuspended = false;
    this.#advancedAt = performance.now();
    this.#startWatch();
    this.#pump();
  }

  unbind() {
    this.#isSuspended = false;
    this.#channel = this.#flow = this.#full = this.#upload = this.#probe = this.#marker = this.#overtaking = undefined;
    this.#receiptAt = this.#markedAt = -Infinity;
    this.#watch?.cancel();
    this.#watch = undefined;
    this.#out.clear();
    this.#outBytes = this.#outCapped = 0;
    for (const record of this.#records.values()) if (!record.isWanted) this.#remove(record);
    this.#waiting = new Set(this.#records.values());
    this.waitingBytes = 0;
    for (const record of this.#waiting) {
      record.frames = undefined;
      this.waitingBytes += record.message.length;
    }
  }

  /** The ACK of a later message excuses nothing, since a gateway may have dropped the earlier one. */
  #confirm(record) {
    const [oldest] = this.#out.keys();
    if (record === oldest && record.end <= (this.#probe?.end ?? Infinity)) this.#advancedAt = this.#flow.heardAt;
    this.#flow.confirm(record);
    this.confirmEvents(record.events);
  }

  #remove(record) {
    this.#records.delete(record.id);
    this.#dequeue(record);
    if (this.#out.delete(record)) this.#countOut(record, -1);
    if (this.#marker?.record === record) this.#marker = undefined;
    if (record.isResponse) this.responses -= 1;
    record.free?.();
  }

  #countOut({ message, isCapped }, sign) {
    this.#outBytes += sign * message.length;
    if (isCapped) this.#outCapped += sign;
  }

  #dequeue(record) {
    if (this.#upload?.record === record) this.#upload = undefined;
    if (this.#waiting.delete(record)) this.waitingBytes -= record.message.length;
    else this.#overtaking?.forget(record);
  }

  /** Writes a whole message without regard to the window. */
  #write(message) {
    for (const frame of frames(message, this.#chunk, this.#entropy)) this.#channel?.send(frame);
  }

  #pump = () => {
    if (this.#full || this.#isSuspended) return;
    for (const record of this.#overtaking?.arrange(this.#waiting) ?? this.#waiting) {
      if (!this.#channel || (record.isReliable && !this.#fitsWindow(record))) return;
      if (!record.frames) this.#begin(record);
      let sinceInterlude = 0;
      for (let next = record.frames.next(); !next.done; next = record.frames.next()) {
        if (this.#channel.gateway && sinceInterlude >= INTERLUDE_BYTES) {
          for (const frame of this.interlude()) this.#channel.send(frame);
          sinceInterlude = 0;
        }
        this.#channel.send(next.value);
        sinceInterlude += next.value.length;
        record.sentTo = this.#peer;
        // A shared connection takes only whole messages.
        if (this.#channel.unsent >= FULL && !this.#channel.gateway) return this.#pauseWithin(record);
      }
      this.#sent(record);
      if (this.#channel?.gateway && this.#channel.unsent >= FULL) return this.#pause();
    }
    if (this.#channel) this.onempty?.();
  };

  #begin(record) {
    if (!record.isReliable || record.hasStalled) this.#flow.unreported += record.message.length;
    record.start = this.#flow.written;
    record.unreported = this.#flow.unreported;
    record.frames = frames(record.message, this.#chunk, this.#entropy);
  }

  #fitsWindow({ message, isCapped }) {
    const [{ gateway }, { all, capped }] = [this.#channel, this.#window];
    if (isCapped && this.#outCapped >= capped) return false;
    if (!gateway) return this.#out.size < all;
    // A gateway can lose a single ACK. The receiver must still remember that message when it is replayed.
    const [oldest] = this.#out.keys();
    return !oldest || (this.#position - oldest.position < all && this.#outBytes + message.length <= gateway.relayWindow);
  }

  /** A browser sends a receipt only for a whole frame, which can take too long. So a record that has timed out does not rely on them again. */
  #expectsReceipts({ isReliable, hasStalled }) {
    return isReliable && !hasStalled && !this.#channel.gateway && this.#peer.isNative;
  }

  /** Whether every hop to the app reports slow transfers, so that a live route is never silent for long. */
  get #isReported() {
    const [record] = this.#out.keys();
    return this.#peer.isNative && (this.#channel.gateway?.isNative ?? true) && !record?.hasStalled;
  }

  #pauseWithin(record) {
    if (this.#expectsReceipts(record)) {
      this.#upload = { record, sentAt: performance.now(), end: record.start };
      this.#startWatch();
    }
    this.#pause();
  }

  #pause() {
    const channel = this.#channel;
    this.#full = channel;
    channel.drained(() => {
      if (this.#full !== channel) return;
      this.#full = undefined;
      this.#pump();
    });
  }

  #sent(record) {
    this.#dequeue(record);
    if (!record.isReliable) {
      if (!record.isKept) this.#remove(record);
      record.settle?.();
      return;
    }
    this.#out.set(record, performance.now());
    this.#countOut(record, 1);
    record.position = this.#position++;
    // What waits in the relays has not been written to the connection yet.
    record.end = this.#flow.written + (this.#channel.gateway ? this.#channel.backlog : 0);
    record.relayEnd = this.#channel.written;
    this.#startWatch();
  }

  #lookWithin(delay) {
    this.#watch?.cancel();
    this.#watch = new Deadline(this.#look, Math.min(delay, this.#lookInterval));
  }

  #startWatch() {
    if (this.#watch) return;
    this.#flow?.lookAtSending();
    this.#watch = new Deadline(this.#look, this.#lookInterval);
  }

  get #lookInterval() {
    const channel = this.#channel;
    if (!channel || !this.#peer.isNative) return this.ackTimeout;
    if (!channel.gateway) return channel.unsent >= MIN_BULK ? Math.min(SOCKET_POLL, this.ackTimeout) : this.ackTimeout;
    return Math.min(channel.gateway.channel?.unsent >= MIN_BULK ? RELAY_POLL : LULL, this.ackTimeout);
  }

  /** What has waited longest for its ACK, as `{ record, sentAt, end }`. The bytes up to `end` may drain unseen. */
  get #oldest() {
    const [[record, sentAt] = []] = this.#out;
    const oldest = record ? { record, sentAt, end: this.#expectsReceipts(record) ? record.start : record.end } : this.#upload;
    if (!oldest || !this.#probe) return oldest ?? this.#probe;
    return this.#probe.sentAt < oldest.sentAt ? { ...oldest, sentAt: this.#probe.sentAt, end: Math.min(this.#probe.end, oldest.end) } : oldest;
  }

  /** Returns when a transfer that may be delaying the ACK of a message last advanced. */
  #movedAt({ sentAt, end }) {
    const [flow, channel] = [this.#flow, this.#channel];
    const sending = Math.max(flow.lookAtSending(), flow.approachedAt(end));
    if (!channel.gateway) return Math.max(sending, flow.receivedAt, this.#advancedAt);
    if (this.#marker?.hasArrived) return -Infinity;
    const [record] = this.#out.keys();
    if (channel.written - channel.unsent < record?.relayEnd) this.#relayedAt = performance.now();
    // The gateway's connection says nothing of the app, so the traffic of others must not excuse a silent one for ever.
    const shared = Math.max(flow.hasPassed(end) ? -Infinity : sending, flow.isReceiving ? flow.receivedAt : -Infinity);
    return Math.max(Math.min(shared, Math.max(sentAt, this.#relayedAt) + this.grace), this.#advancedAt, this.#receiptAt);
  }

  /**
   * Returns until when the app's messages excuse an ACK or a response, which may wait in a queue, behind them or behind ours.
   * @param {number} dueAt
   */
  #excusedUntil(dueAt) {
    if (this.#marker?.hasArrived || this.ackTimeout === Infinity) return -Infinity;
    const last = Math.max(dueAt, this.#advancedAt + this.ackTimeout) + (MAX_TIMEOUTS - 1) * this.ackTimeout;
    return Math.min(this.#talkedAt + this.ackTimeout, last);
  }

  /** When a native app last showed that it is alive. A foreign one keeps the original rule. */
  get #talkedAt() {
    if (!this.#peer.isNative) return -Infinity;
    return this.#channel.gateway ? this.#heardAt : this.#flow.heardAt;
  }

  /** The record has been lost, so nothing defers its timeout any more. */
  #handleMarker() {
    this.#marker.hasArrived = true;
    this.#lookWithin(0);
  }

  /** Sends a marker after the oldest record while the app defers its timeout. If the marker arrives first, the gateway has dropped it. */
  #mark(now) {
    const [[record, sentAt] = []] = this.#out;
    const isDeferred = this.#channel.gateway && now - Math.max(this.#receiptAt, this.#talkedAt) < this.ackTimeout;
    if (!record || !isDeferred || now < this.#markDue(sentAt)) return;
    this.#markedAt = now;
    this.#marker ??= { ...this.encodeMarker(), record, hasArrived: false };
    this.#write(this.#marker.bytes);
  }

  #markDue(sentAt) {
    return Math.max(sentAt, this.#markedAt) + this.ackTimeout;
  }

  /** Transfers out of socket buffers, and from a gateway to the app, are invisible here. They get one timeout for each MiB. */
  #scale({ end }) {
    return Math.max(this.#flow.hiddenBefore(end), this.#channel.gateway ? Math.ceil(this.#outBytes / MIB) : 1);
  }

  /** When silence ends the wait for the heartbeat. The size of the backlog does not count, since a live route reports its progress. */
  get #probeDeadline() {
    const probe = this.#probe;
    if (!probe || !this.#isReported) return Infinity;
    const heardAt = this.#channel.gateway ? this.#heardAt : this.#flow.heardAt;
    const silentSince = Math.max(probe.askedAt, heardAt, this.#movedAt(probe));
    return silentSince + this.#flow.unreportedBefore(probe.unreported) * this.ackTimeout;
  }

  /**
   * Returns when a check is due. An upload through a gateway has several timeouts, because receipts do not cross a fabric. But a
   * heartbeat overtakes it there, and so tells a slow route from a silent one.
   * @param {{ end: number }} oldest
   * @param {number} movedAt
   */
  #checkDue(oldest, movedAt) {
    if (this.#probe || !this.#channel.gateway || !this.#isReported || this.#scale(oldest) === 1) return Infinity;
    return Math.max(movedAt, this.#heardAt, this.#checkedAt) + LULL;
  }

  /** Whether the oldest has been out for too long. */
  #look = () => {
    this.#watch = undefined;
    const oldest = this.#oldest;
    if (!oldest || !this.#channel) return;
    const movedAt = Math.max(oldest.sentAt, this.#movedAt(oldest));
    const deadline = Math.max(movedAt + this.#scale(oldest) * this.ackTimeout, this.#excusedUntil(oldest.sentAt + this.ackTimeout));
    const [probeDeadline, now] = [this.#probeDeadline, performance.now()];
    if (Math.min(deadline, probeDeadline) <= now) {
      if (oldest.record) oldest.record.hasStalled = true;
      return void this.onstalled?.();
    }
    this.#mark(now);
    const checkDue = this.#checkDue(oldest, movedAt);
    const upcoming = [checkDue, this.#channel.gateway ? this.#markDue(oldest.sentAt) : Infinity].filter((at) => at > now);
    const next = Math.min(Math.max(deadline, now + MIN_LOOK), probeDeadline, ...upcoming);
    this.#watch = new Deadline(this.#look, Math.min(next - now, this.#lookInterval));
    if (checkDue > now) return;
    this.#checkedAt = now;
    this.onlull?.();
  };
}
