// @ts-check
// The ways from a link to its connection: the outbox, control messages that overtake it, and ACKs (specification, sections 4 and 5).

import { FULL } from "../transport/channel.js";
import { frames } from "../wire/frames.js";
import { RECEIPT, KEEPALIVE, unqueuedId } from "../wire/ids.js";
import { PROTOCOL } from "../base/limits.js";
import { LULL } from "./lull.js";
import { Outbox } from "./outbox.js";

/** Frames that every app of ours takes between others, and those that a foreign one takes whole. */
export const CHUNK = 256 << 10;
/** Unacknowledged messages of all types towards a foreign app. It remembers 1024 ids, and a reconnect takes some before the replay. */
const FOREIGN_SPAN = 512;
/** The bytes of notifies that count as one message in an online backlog. That is the size of a batch of events in Rust. */
const BATCH_BYTES = 16 << 10;

/** @typedef {{ id: string, bytes: Uint8Array, t?: number }} Outgoing An encoded message. `t` is the date of a request. */
/** @typedef {{ isNative: boolean, instance?: string, link?: string }} Peer What the peer announced about itself. */
/** @typedef {(reason?: string, sentTo?: Peer) => void} Settle Called without a reason if the message was acknowledged. */

/** @typedef {{ isReliable?: boolean, isKept?: boolean, isResponse?: boolean, isEvent?: boolean, isCapped?: boolean, needsNative?: boolean }} Traits */

/**
 * A connection, or the relay through a gateway.
 * @typedef {object} Channel
 * @property {number} unsent
 * @property {(frame: Uint8Array) => void} send
 * @property {(callback: () => void) => void} drained
 * @property {boolean} [isOpen] Only a WebSocket has it.
 * @property {{ isNative: boolean, relayWindow: number, writeControl(bytes: Uint8Array): void }} [gateway]
 */

/**
 * What the parts of a link read of it.
 * @typedef {object} LinkState
 * @property {string} app
 * @property {string} state
 * @property {boolean} isNative
 * @property {Peer} peer
 * @property {(login: number) => boolean} allows Returns whether the requests of a login may be sent to the peer.
 * @property {(time: number) => number} patience Extends a wait for the peer to suit the round trip.
 * @property {import("../base/memory.js").Account} account
 * @property {(reason: string, message?: { size?: number, mayHaveRun?: boolean }) => import("../base/error.js").RequestError} errorOf
 */

/**
 * What `Sender` needs of its app.
 * @typedef {object} App
 * @property {import("../base/limits.js").Limits} limits
 * @property {import("../wire/ids.js").Entropy} entropy
 * @property {{ ackTimeout: number, grace: number }} options
 * @property {(type: string, to: string, meta: object, payload?: unknown) => { id: string, t: number }} message
 * @property {(message: object) => Uint8Array} encode
 */

export class Sender {
  /** @type {Channel | undefined} */
  #channel;
  /** @type {string[]} Received messages that have not been acknowledged yet. */
  #acks = [];
  /** @type {number | undefined} Since when the peer's messages have arrived, and none of ours has been sent. */
  #silentSince;
  #napp;
  #link;
  #largest;

  /**
   * @param {App} napp
   * @param {LinkState} link
   * @param {() => number} largest Returns the size of the largest message that the peer takes.
   */
  constructor(napp, link, largest) {
    this.#napp = napp;
    this.#link = link;
    this.#largest = largest;
    this.outbox = new Outbox(napp.options, napp.entropy);
  }

  /** The largest message that the peer and its gateway take. */
  get maxMessageBytes() {
    return this.#largest();
  }

  /** Whether the route is a gateway, which may drop a message and forward later ones. */
  get isRelayed() {
    return this.#channel?.gateway !== undefined;
  }

  /** The bytes that may be unacknowledged behind a gateway. A direct connection has backpressure instead. */
  get relayWindow() {
    return this.#channel?.gateway?.relayWindow ?? Infinity;
  }

  get channel() {
    return this.#channel;
  }

  /**
   * Takes a connection for control messages. The outbox waits for `open`.
   * @param {Channel} channel
   */
  bind(channel) {
    this.#channel = channel;
  }

  /** Ends the waiting messages that the peer cannot take, by what it has just announced. */
  discardUnfit() {
    this.outbox.takeAll("too-large", ({ message }) => message.length > this.#largest());
    if (!this.#link.isNative) this.outbox.takeAll("not-exposed", ({ needsNative }) => needsNative);
  }

  /**
   * Lets all that waits go out.
   * @param {Channel} channel
   */
  open(channel) {
    const { foreignWindow, chunkSize, queueMaxCount } = this.#napp.limits;
    const nativeWindow = Math.max(PROTOCOL.sendWindow, channel.gateway ? 0 : Math.min(queueMaxCount, PROTOCOL.maxSendWindow));
    // The TypeScript implementation remembers one window of ids for all its peers together, so a long replay would run handlers twice.
    const foreign = { all: Math.min(PROTOCOL.sendWindow, Math.max(FOREIGN_SPAN, foreignWindow)), capped: foreignWindow };
    const window = this.#link.isNative ? { all: nativeWindow, capped: Infinity } : foreign;
    const chunk = Math.min((channel.gateway ?? this.#link).isNative ? CHUNK : Infinity, chunkSize);
    this.outbox.bind(channel, chunk, window, this.#link.peer);
  }

  /** Gives up the connection, and returns it. */
  unbind() {
    const channel = this.#channel;
    this.#channel = this.#silentSince = undefined;
    this.outbox.unbind();
    this.#acks = [];
    return channel;
  }

  /**
   * @param {string} type
   * @param {object} meta
   * @param {unknown} [payload]
   * @returns {Outgoing}
   */
  encode(type, meta, payload) {
    const message = this.#napp.message(type, this.#link.app, meta, payload);
    return { id: message.id, bytes: this.#napp.encode(message), t: type === "request" ? message.t : undefined };
  }

  /**
   * Queues a message. `Outbox.push` describes the options.
   * @param {Outgoing} message
   * @param {import("./overtaking.js").Entry & Traits & { settle?: Settle, serves?: string }} how
   */
  send({ id, bytes, t }, how) {
    if (this.#link.state === "dropped") return how.settle?.("no-route");
    if (bytes.length > this.#largest()) return how.settle?.("too-large");
    if (how.needsNative && !this.#link.isNative) return how.settle?.("not-exposed");
    this.#flushAcks();
    this.#silentSince = undefined;
    // The peer is charged for what it asked for, not for this app's own calls.
    const options = { ...how, t, free: how.serves && this.#link.account.holdMessage(bytes) };
    this.outbox.push(id, bytes, options);
  }

  /**
   * Returns the limit that queueing a notify of `size` bytes would exceed, if any. An empty backlog takes any one message.
   * @param {number} size
   */
  exceededLimit(size) {
    const { waiting, waitingBytes } = this.outbox;
    if (waiting === 0) return undefined;
    const { limits } = this.#napp;
    if (waitingBytes + size > limits.queueMaxBytes) return "queueMaxBytes";
    // Another link may be paying for the updates that wait here. This one still gets no more room than it would have alone.
    const isWithinShare = 2 * waitingBytes + size <= limits.memoryMax;
    if (!isWithinShare || !this.#link.account.hasCapacity(size)) return "memoryMax";
    // A socket takes nothing while a loop emits, however fast its reader is.
    const count = this.#link.state === "online" ? Math.min(waiting, waitingBytes / BATCH_BYTES) : waiting;
    return count >= limits.queueMaxCount ? "queueMaxCount" : undefined;
  }

  /**
   * Sends a message that overtakes all others, and is not sent again. Returns its id.
   * @param {string} type
   * @param {object} meta
   * @param {unknown} [payload]
   */
  control(type, meta, payload) {
    this.#flushAcks();
    const { id, bytes } = this.#encodeControl(type, meta, payload);
    this.writeControl(bytes);
    return id;
  }

  /**
   * Returns the frames of a control message, for a caller that writes them itself.
   * @param {string} type
   * @param {object} meta
   * @param {unknown} [payload]
   */
  controlFrames(type, meta, payload) {
    return frames(this.#encodeControl(type, meta, payload).bytes, this.#controlChunk);
  }

  /**
   * Writes an encoded message ahead of the outbox.
   * @param {Uint8Array} bytes
   */
  writeControl(bytes) {
    if (this.#channel?.gateway) return this.#channel.gateway.writeControl(bytes);
    for (const frame of frames(bytes, this.#controlChunk, this.#napp.entropy)) this.#channel?.send(frame);
    // Control messages ignore backpressure. They are small, so their bookkeeping outweighs their bytes.
    this.#link.account.set("socket", 4 * (this.#channel?.unsent ?? 0));
  }

  /**
   * Acknowledges a message at the end of this turn, or before anything else is sent.
   * @param {string} id
   */
  acknowledge(id) {
    this.#silentSince = undefined;
    if (this.#acks.push(id) === 1) queueMicrotask(() => this.#flushAcks());
  }

  /** Notifies and ACKs earn no ACK, so a series of them gets keepalive ACKs. Those that are further apart than the ACK timeout form no queue. */
  keepAlive() {
    const [now, { ackTimeout }] = [performance.now(), this.#napp.options];
    const waited = now - (this.#silentSince ??= now);
    if (waited < Math.min(LULL, ackTimeout / 4)) return;
    this.#silentSince = now;
    if (waited < ackTimeout) this.#report(KEEPALIVE);
  }

  /** Reports that a slow transfer from the peer advances. */
  sendReceipt() {
    this.#report(RECEIPT);
  }

  /**
   * Sends an ACK that settles nothing. Behind a full connection it would come too late.
   * @param {string} parentId
   */
  #report(parentId) {
    if (this.#link.isNative && this.#channel && this.#channel.unsent < FULL) this.control("ack", { parentId });
  }

  /** One ACK for all that has come since the last; one for each to a foreign app. */
  #flushAcks() {
    const [parentId, ...more] = this.#acks.splice(0);
    if (parentId === undefined) return;
    if (this.#link.isNative) {
      this.control("ack", more.length > 0 ? { parentId, more } : { parentId });
    } else {
      for (const id of [parentId, ...more]) this.control("ack", { parentId: id });
    }
  }

  /**
   * @param {string} type
   * @param {object} meta
   * @param {unknown} payload
   * @returns {Outgoing}
   */
  #encodeControl(type, meta, payload) {
    const message = this.#napp.message(type, this.#link.app, meta, payload);
    if (type === "request") message.id = unqueuedId(message.id);
    return { id: message.id, bytes: this.#napp.encode(message) };
  }

  get #controlChunk() {
    return Math.min(CHUNK, this.#napp.limits.chunkSize);
  }
}
