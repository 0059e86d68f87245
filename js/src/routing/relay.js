// @ts-check
// Shares the connection to a gateway among the links behind it.

import { FULL } from "../transport/channel.js";
import { Queue } from "../base/collections.js";

/** @typedef {import("../link/userlink.js").UserLink} Link */
/** @typedef {{ unsent: number, send(frame: Uint8Array): void, drained(callback: () => void): void }} Channel */

/** @typedef {{ app: unknown, user?: import("../link/user.js").User }} Notice Names the user of a sender. */

/** The gateway relies on this many notices being remembered (specification, rule 20.4.3). */
const MAX_NOTICES = 8;

/**
 * The sending half of a gateway's connection. Messages leave whole and in order, even if their link goes offline, because a gateway
 * closes a connection that leaves messages unfinished.
 */
export class Uplink {
  /** @type {Queue<{ frame: Uint8Array, onsent: () => void }>} */
  #queue = new Queue();
  /** The bytes in that queue. */
  unsent = 0;
  /** @type {Notice[]} Newest first. */
  #notices = [];
  #isBlocked = false;
  #channel;

  /**
   * @param {Link} gateway
   * @param {Channel} channel
   */
  constructor(gateway, channel) {
    this.gateway = gateway;
    this.#channel = channel;
    /** Carries introductions and their responses, which belong to no outbox. */
    this.handshakes = new Relay(this);
  }

  /**
   * Returns the user that the gateway has named for the message of `app` that is being handled.
   * @param {string} app
   */
  senderOf(app) {
    return this.#notices.find((notice) => notice.app === app)?.user;
  }

  /** @param {Notice} notice */
  addNotice(notice) {
    if (this.#notices.unshift(notice) > MAX_NOTICES) this.#notices.pop();
  }

  /**
   * @param {Uint8Array} frame
   * @param {() => void} onsent
   */
  push(frame, onsent) {
    this.#queue.push({ frame, onsent });
    this.unsent += frame.length;
    if (!this.#isBlocked) this.#flush();
  }

  #flush() {
    this.#isBlocked = true;
    while (this.#channel.unsent < FULL) {
      const next = this.#queue.shift();
      if (!next) return void (this.#isBlocked = false);
      this.unsent -= next.frame.length;
      this.#channel.send(next.frame);
      next.onsent();
    }
    this.#channel.drained(() => this.#flush());
  }
}

/** One link's share of an uplink. It has the interface of a connection. */
export class Relay {
  /** Bytes of this link that wait for the connection. */
  unsent = 0;
  written = 0;
  /** @type {(() => void) | undefined} */
  #ondrained;
  #uplink;

  /**
   * @param {Uplink} uplink
   * @param {{ isLeader?: boolean }} [role] Whether this app's heartbeats serve both ends of the link (specification, rule 4.7.8).
   */
  constructor(uplink, { isLeader = false } = {}) {
    this.#uplink = uplink;
    this.isLeader = isLeader;
    this.gateway = uplink.gateway;
  }

  /** Bytes of all links that wait for the connection. */
  get backlog() {
    return this.#uplink.unsent;
  }

  /** @param {Uint8Array} frame */
  send(frame) {
    this.written += frame.length;
    this.unsent += frame.length;
    this.#uplink.push(frame, () => {
      this.unsent -= frame.length;
      if (this.unsent > 0 || !this.#ondrained) return;
      queueMicrotask(this.#ondrained);
      this.#ondrained = undefined;
    });
  }

  /** @param {() => void} callback */
  drained(callback) {
    this.#ondrained = callback;
  }

  /**
   * Leaves the connection open for the other links, but probes it after a timeout.
   * @param {string} reason
   */
  close(reason) {
    if (reason === "ack-timeout" || reason === "heartbeat-timeout") this.gateway.suspect();
  }
}
