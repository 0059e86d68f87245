// @ts-check
// Bounds the memory and time that decoding one message may take. One byte of CBOR can become an object of a hundred bytes.

import { LimitError } from "../base/limits.js";

/** Estimated heap bytes of a decoded item, indexed by its CBOR major type. The estimates are deliberately high. */
const ITEM_BYTES = [48, 48, 512, 96, 256, 256, 512, 48];
/** V8 takes linear time for each further property once an object has 2^23 of them. */
const MAX_ENTRIES = 2 ** 22;
/** V8 hashes a longer string by its length alone, and a BigInt by its lowest 64 bits. */
const LONGEST_HASHED = 16_383;
/** Keys of one map or set that may share such a hash. Inserting them takes quadratic time. */
const MAX_COLLISIONS = 128;

export class DecodeBudget {
  /** Estimated bytes that the decoded value takes. */
  used = 0;
  #maxBytes;
  #maxEntries;

  /**
   * @param {number} maxBytes
   * @param {number} maxEntries Of one map or set.
   */
  constructor(maxBytes = Infinity, maxEntries = MAX_ENTRIES) {
    this.#maxBytes = maxBytes;
    this.#maxEntries = maxEntries;
  }

  /** @param {number} bytes */
  charge(bytes) {
    this.used += bytes;
    if (this.used > this.#maxBytes) throw new LimitError("memoryMax");
  }

  /** @param {number} major */
  chargeItem(major) {
    this.charge(ITEM_BYTES[major]);
  }

  /**
   * Checks the keys of a map or set before they are inserted.
   * @param {unknown[]} items
   * @param {1 | 2} stride 2 if keys and values alternate.
   */
  checkKeys(items, stride) {
    if (items.length > stride * this.#maxEntries) throw new LimitError("map entries");
    if (items.length <= MAX_COLLISIONS) return;
    /** @type {Map<string, number>} */
    const counts = new Map();
    for (let at = 0; at < items.length; at += stride) {
      const hash = weakHash(items[at]);
      if (hash === undefined) continue;
      const count = (counts.get(hash) ?? 0) + 1;
      if (count > MAX_COLLISIONS) throw new LimitError("colliding keys");
      counts.set(hash, count);
    }
  }
}

/**
 * Returns the part of a key that the engine hashes, for keys of which it ignores the rest.
 * @param {unknown} key
 */
function weakHash(key) {
  if (typeof key === "bigint") return `bits ${BigInt.asUintN(64, key)}`;
  return typeof key === "string" && key.length > LONGEST_HASHED ? `length ${key.length}` : undefined;
}
