// @ts-check
// Message ids, which are UUIDs of version 8 (specification, section 3), and the random bytes of these and other ids.

const NATIVE = /^[\da-f]{8}-[\da-f]{4}-8[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/;

/** The parent id of a receipt: an ACK that reports the progress of a slow transfer (specification, section 4.8). */
export const RECEIPT = "ffffffff-ffff-8ffc-8000-000000000000";

/** The parent id of the ACK that announces a deliberate close (specification, rule 10.1.6). */
export const CLOSING = "ffffffff-ffff-8ffc-8000-000000000002";

/** The parent id of an ACK that settles nothing. Unlike a receipt, it counts only as a message of its sender (specification, rule 4.8.4). */
export const KEEPALIVE = "ffffffff-ffff-8ffc-8000-000000000003";

/**
 * Returns a new id.
 * @param {Entropy} entropy
 * @param {string} [tag] Its last eight digits.
 */
export function nativeId(entropy, tag = entropy.hex(4)) {
  return `${entropy.hex(4)}-${entropy.hex(2)}-8${entropy.hex(2).slice(1)}-a${entropy.hex(2).slice(1)}-${entropy.hex(2)}${tag}`;
}

/**
 * Returns whether an id has the form that only native apps use.
 * @param {string} id
 */
export function isNativeId(id) {
  return NATIVE.test(id);
}

/**
 * Returns whether an id is of a message that no outbox holds.
 * @param {string} id
 */
export function isUnqueuedId(id) {
  return /^ffffffff-ffff-8ff[c-f]-/.test(id);
}

/**
 * Sets all 58 bits of the queue position, keeping 64 random bits. A gateway recognises heartbeats and introductions by this mark.
 * @param {string} id A random native id.
 */
export function unqueuedId(id) {
  const bits = Number.parseInt(id[0], 16);
  return `ffffffff-ffff-8ff${"cdef"[bits >> 2]}-${"89ab"[bits & 3]}${id.slice(20)}`;
}

/**
 * Returns the digits that end the ids of an instance's ACKs and responses (specification, rule 9.2.14). A short text is padded, so that
 * no id has them by chance.
 * @param {string} instance
 */
export function tagOf(instance) {
  return instance.slice(0, 8).padStart(8, "0");
}

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

/** Secure random bytes. They are fetched in blocks, because a call to the platform costs more than encoding a small message. */
export class Entropy {
  #block = new Uint8Array(0);
  #used = 0;
  #blockBytes;

  constructor(blockBytes = 4096) {
    this.#blockBytes = blockBytes;
  }

  /** @param {number} count */
  bytes(count) {
    const start = this.#take(count);
    return this.#block.subarray(start, start + count);
  }

  /**
   * Returns two hexadecimal digits for each of `count` bytes.
   * @param {number} count
   */
  hex(count) {
    let text = "";
    for (let at = this.#take(count); at < this.#used; at++) text += HEX[this.#block[at]];
    return text;
  }

  /**
   * Returns where `count` unused bytes start in the block.
   * @param {number} count
   */
  #take(count) {
    if (this.#used + count > this.#block.length) {
      // A new array, since `bytes` has returned views of the previous one.
      this.#block = crypto.getRandomValues(new Uint8Array(Math.max(this.#blockBytes, count)));
      this.#used = 0;
    }
    this.#used += count;
    return this.#used - count;
  }
}
