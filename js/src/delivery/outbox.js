// What is on its way to one app (specification, section 5): each message is encoded once, stays until it is acknowledged, and
// goes out again, in order, over the next connection.

import { FULL } from "../transport/channel.js";
import { MIB, MIN_BULK, flowOf } from "./flow.js";
import { frames } from "../wire/frames.js";
import { Deadline } from "../base/timer.js";

/** Unacknowledged bytes through a gateway, which drops messages instead of applying backpressure. */
const RELAY_WINDOW = 4 * MIB;
/** Bytes of a message between two interludes. Each takes a place in the receiver's deduplication window. */
const INTERLUDE_BYTES = 256 << 10;
/** Milliseconds between looks at a socket with waiting bytes. Its progress is dated by the look that sees it. */
const SOCKET_POLL = 2000;

export class Outbox {
  /** All that is not over, by id, in the order of sending. */
  #records = new Map();
  /** Of them, what has not gone out over this connection. */
  #waiting = new Set();
  /** Of them, what has, and when. */
  #out = new Map();
  #outBytes = 0;
  /** How many reliable records have been transmitted. */
  #position = 0;
  #channel;
  #flow;
  #chunk;
  #window;
  #peer;
  /** The heartbeat that awaits its ACK, as `{ id, sentAt, end }`. It is timed like a record, but never replayed. */
  #probe;
  /** The connection, while it takes no more. */
  #full;
  /** The record that is partly written and expects receipts, as `{ record, sentAt, end }`. It is timed from its latest frame. */
  #upload;
  #watch;
  /** Through a gateway: when it last sent a receipt in the app's name, and when the oldest record was last seen waiting in the relay. */
  #receiptAt = -Infinity;
  #relayedAt = -Infinity;
  /** The heartbeat that follows an overdue record through a gateway, as `{ id, bytes, record, hasArrived }`. */
  #marker;

  /** Bytes of the messages that wait to go out. */
  waitingBytes = 0;
  /** Responses that have not been acknowledged. */
  responses = 0;

  /** Called when nothing was acknowledged for `ackTimeout` milliseconds. */
  onstalled;
  /** Called when all has gone out. */
  onempty;
  /** Returns frames to send between those of one message through a gateway. */
  interlude;
  /** Returns the `id` and `bytes` of a heartbeat that a gateway keeps in order. */
  encodeMarker;

  constructor({ ackTimeout, grace }) {
    this.ackTimeout = ackTimeout;
    this.grace = grace;
  }

  /** How many messages wait to go out. */
  get waiting() {
    return this.#waiting.size;
  }

  /** Messages that are queued or await an ACK. */
  get pending() {
    return this.#waiting.size + this.#out.size;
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

  /** Whether a transfer may be delaying the response to a message. The ACK timeout still ends a connection on which it has stopped. */
  isDelayed(sentAt) {
    if (!this.#channel) return false;
    const oldest = this.#oldest;
    return performance.now() - this.#movedAt(sentAt) < this.ackTimeout || (oldest !== undefined && this.#scale(oldest) > 1);
  }

  /** The peer, or its gateway in its name, has reported that a slow transfer advances. */
  handleReceipt() {
    if (this.#channel?.gateway) this.#receiptAt = performance.now();
    else this.#flow?.handleReceipt();
  }

  /** Applies the ACK timeout to a heartbeat that was written directly to the connection. */
  expectAck(id) {
    this.#probe = { id, sentAt: performance.now(), end: this.#flow?.written ?? 0 };
    this.#startWatch();
  }

  /** Times the awaited heartbeat from the peer's latest message, because its ACK may wait behind a transfer. */
  extendProbe() {
    if (this.#probe) this.#probe.isExtended = true;
  }

  /** A message of the peer has arrived. */
  handleMessage() {
    if (this.#probe?.isExtended) this.#probe.sentAt = performance.now();
  }

  /** Whether a message is neither acknowledged nor taken out. */
  has(id) {
    return this.#records.has(id);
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
   * `t` is the date of a request. Other messages have none.
   */
  push(id, message, { isReliable = true, isKept = isReliable, isResponse = false, settle, steers, serves, free, t } = {}) {
    const record = { id, message, isReliable, isKept, isResponse, settle, steers, serves, free, t, sentTo: undefined, isWanted: true };
    this.waitingBytes += message.length;
    if (isResponse) this.responses += 1;
    this.#records.set(id, record);
    this.#waiting.add(record);
    this.#pump();
  }

  /** It has been acknowledged, or will never be for this reason. */
  take(id, reason) {
    if (this.#probe && id === this.#probe.id) {
      this.#flow?.confirm(this.#probe.end);
      this.#probe = undefined;
    }
    if (this.#marker && id === this.#marker.id) this.#marker.hasArrived = true;
    const record = this.#records.get(id);
    if (!record) return;
    if (!reason && this.#out.has(record)) this.#flow.confirm(record.end);
    this.#remove(record);
    record.settle?.(reason, record.sentTo);
    this.#pump();
  }

  /** Transmits a message again if it awaits its ACK. Its ACK timeout keeps running. */
  repeat(id) {
    const record = this.#records.get(id);
    if (this.#out.has(record)) for (const frame of frames(record.message, this.#chunk)) this.#channel?.send(frame);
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
   * @param {(record: { id: string, message: Uint8Array, serves?: string, steers?: string }) => unknown} isOver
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

  /** Goes out over this connection from the start, in frames of at most `chunk` bytes, with at most `window` unacknowledged. */
  bind(channel, chunk, window, peer) {
    this.unbind();
    this.#window = window;
    this.#peer = peer;
    this.#channel = channel;
    this.#flow = flowOf(channel);
    this.#chunk = chunk;
    this.#pump();
  }

  unbind() {
    this.#channel = this.#flow = this.#full = this.#upload = this.#probe = this.#marker = undefined;
    this.#receiptAt = -Infinity;
    this.#watch?.cancel();
    this.#watch = undefined;
    this.#out.clear();
    this.#outBytes = 0;
    for (const record of this.#records.values()) if (!record.isWanted) this.#remove(record);
    this.#waiting = new Set(this.#records.values());
    this.waitingBytes = 0;
    for (const record of this.#waiting) {
      record.frames = undefined;
      this.waitingBytes += record.message.length;
    }
  }

  #remove(record) {
    this.#records.delete(record.id);
    this.#dequeue(record);
    if (this.#out.delete(record)) this.#outBytes -= record.message.length;
    if (this.#marker?.record === record) this.#marker = undefined;
    if (record.isResponse) this.responses -= 1;
    record.free?.();
  }

  #dequeue(record) {
    if (this.#upload?.record === record) this.#upload = undefined;
    if (this.#waiting.delete(record)) this.waitingBytes -= record.message.length;
  }

  #pump = () => {
    if (this.#full) return;
    for (const record of this.#waiting) {
      if (!this.#channel || (record.isReliable && !this.#fitsWindow(record))) return;
      if (!record.frames) record.start = this.#flow.written;
      record.frames ??= frames(record.message, this.#chunk);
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

  #fitsWindow({ message }) {
    if (!this.#channel.gateway) return this.#out.size < this.#window;
    // A gateway can lose a single ACK. The receiver must still remember that message when it is replayed.
    const [oldest] = this.#out.keys();
    return !oldest || (this.#position - oldest.position < this.#window && this.#outBytes + message.length <= RELAY_WINDOW);
  }

  /** Early releases with wire 2 send no receipts, so a record that has timed out does not rely on them again. */
  #expectsReceipts({ isReliable, hasStalled }) {
    return isReliable && !hasStalled && !this.#channel.gateway && this.#peer.wire >= 2;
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
    this.#outBytes += record.message.length;
    record.position = this.#position++;
    // What waits in a relay has not been written to the connection yet.
    record.end = this.#flow.written + (this.#channel.gateway ? this.#channel.unsent : 0);
    record.relayEnd = this.#channel.written;
    this.#startWatch();
  }

  #startWatch() {
    if (this.#watch) return;
    this.#flow?.lookAtSending();
    this.#watch = new Deadline(this.#look, this.#lookInterval);
  }

  get #lookInterval() {
    return this.#channel?.unsent >= MIN_BULK && !this.#channel.gateway && this.#peer.wire >= 2 ? Math.min(SOCKET_POLL, this.ackTimeout) : this.ackTimeout;
  }

  /** What has waited longest for its ACK, as `{ record, sentAt, end }`. The bytes up to `end` may drain unseen. */
  get #oldest() {
    const [[record, sentAt] = []] = this.#out;
    const oldest = record ? { record, sentAt, end: this.#expectsReceipts(record) ? record.start : record.end } : this.#upload;
    if (!oldest || !this.#probe) return oldest ?? this.#probe;
    return this.#probe.sentAt < oldest.sentAt ? { ...oldest, sentAt: this.#probe.sentAt, end: Math.min(this.#probe.end, oldest.end) } : oldest;
  }

  /** Returns when a transfer that may be delaying the ACK of a message last advanced. */
  #movedAt(sentAt) {
    const [flow, channel] = [this.#flow, this.#channel];
    if (!channel.gateway) return Math.max(flow.lookAtSending(), flow.receivedAt);
    const [record] = this.#out.keys();
    if (channel.written - channel.unsent < record?.relayEnd) this.#relayedAt = performance.now();
    // The gateway's connection says nothing of the app, so the traffic of others must not excuse a silent one for ever.
    const shared = Math.max(flow.lookAtSending(), flow.isReceiving ? flow.receivedAt : -Infinity);
    const excused = Math.min(shared, Math.max(sentAt, this.#relayedAt) + this.grace);
    return this.#marker?.hasArrived ? excused : Math.max(excused, this.#receiptAt);
  }

  /** Sends a marker after the oldest record while receipts defer its timeout. If the marker arrives first, the gateway has dropped it. */
  #mark() {
    const [record] = this.#out.keys();
    if (!record || performance.now() - this.#receiptAt >= this.ackTimeout) return;
    this.#marker ??= { ...this.encodeMarker(), record, hasArrived: false };
    for (const frame of frames(this.#marker.bytes, this.#chunk)) this.#channel.send(frame);
  }

  /** Transfers out of socket buffers, and from a gateway to the app, are invisible here. They get one timeout for each MiB. */
  #scale({ end }) {
    return Math.max(this.#flow.hiddenBefore(end), this.#channel.gateway ? Math.ceil(this.#outBytes / MIB) : 1);
  }

  /** Whether the oldest has been out for too long. */
  #look = () => {
    this.#watch = undefined;
    const oldest = this.#oldest;
    if (!oldest || !this.#channel) return;
    const deadline = Math.max(oldest.sentAt, this.#movedAt(oldest.sentAt)) + this.#scale(oldest) * this.ackTimeout;
    const left = Math.min(deadline - performance.now(), this.#lookInterval);
    if (left <= 0) {
      if (oldest.record) oldest.record.hasStalled = true;
      return void this.onstalled?.();
    }
    this.#mark();
    this.#watch = new Deadline(this.#look, Math.max(left, 1000));
  };
}
