// @ts-check
// Tells an app's current messages from late ones: copies of requests that may have moved, and the ACKs and responses of another
// instance (specification, rules 9.2.13 and 9.2.14).

import { encode } from "../wire/cbor.js";
import { PROTOCOL } from "../base/limits.js";
import { RECEIPT, isNativeId, isUnqueuedId, tagOf } from "../wire/ids.js";
import { parseOpenRequests } from "../wire/validation.js";

/** The peer keeps the list for the whole session. */
const MAX_OPEN = 256;
/** The encoded size of one of this app's ids, rounded up. */
const ID_BYTES = 40;
/** The bytes of a response beside its payload, with the longest app ids. */
const ENVELOPE = 768;

/**
 * Adds the requests of an outbox to the payload of an introduction or its response.
 * @param {object} payload
 * @param {{ id: string, t: number }[]} requests Oldest first.
 * @param {number} now
 * @param {number} maxBytes Of the whole message.
 */
export function describeRequests(payload, requests, now, maxBytes) {
  const dated = { ...payload, since: requests[0]?.t ?? now };
  const count = Math.min(requests.length, MAX_OPEN, Math.floor((maxBytes - encode(dated).length - ENVELOPE) / ID_BYTES));
  return count > 0 ? { ...dated, open: requests.slice(0, count).map(({ id }) => id), until: requests[count]?.t ?? now } : dated;
}

/** What the peer's introductions and its responses to ours have said. Each stays true for the rest of its session. */
export class CurrentMessages {
  #since = -Infinity;
  #until = -Infinity;
  /** @type {string[]} */
  #open = [];
  /** @type {string | undefined} Absent if the peer does not tag its ids. */
  #tag;

  /** An upper bound, since a character can take two bytes. */
  get bytes() {
    return this.#open.length * 2 * PROTOCOL.maxIdBytes;
  }

  /**
   * @param {string | undefined} id Of a response. That of an introduction says nothing about tags.
   * @param {{ instance?: string, since?: unknown }} payload
   */
  read(id, payload) {
    const tag = payload.instance && tagOf(payload.instance);
    if (id !== undefined) this.#tag = tag && id.endsWith(tag) ? tag : undefined;
    if (Number.isFinite(payload.since)) this.#since = Math.max(this.#since, Number(payload.since));
    const listed = parseOpenRequests(payload);
    if (listed && listed.open.length <= MAX_OPEN && listed.until > this.#until) [this.#open, this.#until] = [listed.open, listed.until];
  }

  /**
   * Returns whether this is an ACK or a response of another instance.
   * @param {{ type: string, id: string, meta?: { parentId?: unknown, whyNotOk?: unknown } }} message
   */
  isOfOtherInstance({ type, id, meta }) {
    if (this.#tag === undefined || id.endsWith(this.#tag)) return false;
    const isResponse = type === "response" && !isUnqueuedId(id) && meta?.whyNotOk !== "no-route";
    return (isResponse || (type === "ack" && meta?.parentId !== RECEIPT)) && isNativeId(id);
  }

  /** @param {{ id: string, t?: unknown }} request */
  isLate({ id, t }) {
    return typeof t === "number" && (t < this.#since || (t < this.#until && !this.#open.includes(id)));
  }
}
