// @ts-check
// The keys of the successes that a worker has evicted, so that they do not run again (specification, rule 15.3.14).

import { Queue, maxBy } from "../base/collections.js";
import { sha256 } from "../base/sha256.js";
import { backgroundTimer } from "../base/timer.js";

/** The keys of all shares together. One share may have half of them. */
const MAX_KEYS = 2 ** 21;
/** Milliseconds between the sweeps that free expired keys. */
const SWEEP_INTERVAL = 600_000;

/** @typedef {{ scope: string, name: string, key: string }} JobKey */
/** @typedef {{ id: string, scope: string, entries: Map<bigint, Entry> }} Group The keys of one scope and name. */
/** @typedef {{ group: Group, hash: bigint, until: number }} Entry `until` is comparable with `performance.now()`. */

const encoder = new TextEncoder();

/** @type {(key: JobKey) => string} */
const groupIdOf = ({ scope, name }) => `${scope.length}:${scope}${name}`;
/** @type {(key: JobKey) => bigint} A key has up to 256 bytes. */
const hashOf = ({ key }) => BigInt(`0x${sha256(encoder.encode(key)).slice(0, 16)}`);

export class EvictedKeys {
  /** @type {Map<string, Group>} */
  #groups = new Map();
  /** @type {Map<string, Queue<Entry>>} Oldest first. A deleted key keeps its place until it is the oldest. */
  #shares = new Map();
  #count = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #onforget;
  #capacity;

  /** @param {() => void} onforget Called for each key that is displaced before its time. */
  constructor(onforget, capacity = MAX_KEYS) {
    this.#onforget = onforget;
    this.#capacity = capacity;
  }

  get scopes() {
    return Array.from(this.#groups.values(), ({ scope }) => scope);
  }

  /** @param {JobKey} key */
  has(key) {
    return (this.#find(key)?.until ?? -Infinity) > performance.now();
  }

  /**
   * @param {JobKey} key
   * @param {string} share
   * @param {number} until
   */
  add(key, share, until) {
    const id = groupIdOf(key);
    const group = this.#groups.get(id) ?? { id, scope: key.scope, entries: new Map() };
    const [entry, queue] = [{ group, hash: hashOf(key), until }, this.#shares.get(share) ?? new Queue()];
    this.#groups.set(id, group);
    this.#shares.set(share, queue);
    group.entries.set(entry.hash, entry);
    queue.push(entry);
    this.#count += 1;
    this.#timer ??= backgroundTimer(() => this.#sweep(), SWEEP_INTERVAL);
    if (2 * queue.length > this.#capacity) this.#removeOldest(share);
    else if (this.#count > this.#capacity) this.#removeOldest(this.#largestShare);
  }

  /** @param {JobKey} key */
  delete(key) {
    const entry = this.#find(key);
    if (entry) this.#unlist(entry);
  }

  close() {
    clearTimeout(this.#timer);
  }

  get #largestShare() {
    return /** @type {[string, unknown]} */ (maxBy(this.#shares, ([, queue]) => queue.length))[0];
  }

  /** @param {JobKey} key */
  #find(key) {
    return this.#groups.get(groupIdOf(key))?.entries.get(hashOf(key));
  }

  #sweep() {
    const now = performance.now();
    for (const [share, queue] of this.#shares) while (queue.first && queue.first.until <= now) this.#removeOldest(share);
    this.#timer = this.#count > 0 ? backgroundTimer(() => this.#sweep(), SWEEP_INTERVAL) : undefined;
  }

  /** @param {string} share */
  #removeOldest(share) {
    const queue = /** @type {Queue<Entry>} */ (this.#shares.get(share));
    const entry = /** @type {Entry} */ (queue.shift());
    if (queue.length === 0) this.#shares.delete(share);
    this.#count -= 1;
    if (this.#unlist(entry) && entry.until > performance.now()) this.#onforget();
  }

  /**
   * Returns `false` if the key was deleted, or has been evicted again since.
   * @param {Entry} entry
   */
  #unlist(entry) {
    const { id, entries } = entry.group;
    if (entries.get(entry.hash) !== entry) return false;
    entries.delete(entry.hash);
    if (entries.size === 0) this.#groups.delete(id);
    return true;
  }
}
