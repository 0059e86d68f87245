// @ts-check
// Converts the values of a page as `JSON.stringify` would, except those that JSON would lose or reject, and gives what it receives
// the shape of its schema.

import { Tagged, keysOf, setOwn } from "../wire/cbor.js";
import { isPlainObject } from "../base/fields.js";
import { PROTOCOL } from "../base/limits.js";
import { checkSendable } from "../streams/source.js";

/**
 * Returns a copy in which a `Date` is ISO text. Bytes, a `bigint`, a `Map`, a `Set` and non-finite numbers are kept.
 * @param {unknown} value
 */
export function toSendable(value) {
  // The encoder rejects these, whereas JSON would send nothing.
  if (typeof value === "function" || typeof value === "symbol") return value;
  return convert(value, "", 0) ?? null;
}

/**
 * Returns `undefined` for a value that JSON omits.
 * @param {any} given
 * @param {string} key The argument of `toJSON`.
 * @param {number} depth
 * @returns {unknown}
 */
function convert(given, key, depth) {
  // A `Buffer` has a `toJSON`.
  if (isBytes(given)) return given;
  if (given instanceof Date && Number.isNaN(given.getTime())) throw new RangeError("an invalid Date cannot be sent");
  const value = typeof given === "object" && typeof given?.toJSON === "function" ? given.toJSON(key) : given;
  if (typeof value === "function" || typeof value === "symbol") return undefined;
  // The encoder would send -0 as a float, which is not a valid integer.
  if (value === 0) return 0;
  if (typeof value !== "object" || value === null || isBytes(value)) return value;
  if (value instanceof Number || value instanceof String || value instanceof Boolean) return value.valueOf();
  if (depth > PROTOCOL.maxDepth) throw new RangeError("a value is nested too deeply, or is circular");
  return convertContainer(value, depth + 1);
}

/** @param {unknown} value */
function isBytes(value) {
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
}

/**
 * @param {object} container
 * @param {number} depth
 */
function convertContainer(container, depth) {
  const item = (/** @type {unknown} */ value, /** @type {unknown} */ key = "") => convert(value, String(key), depth) ?? null;
  if (Array.isArray(container)) return Array.from(container, item);
  if (container instanceof Set) return new Set(Array.from(container, item));
  if (container instanceof Map) return new Map(Array.from(container, ([key, value]) => [item(key), item(value)]));
  if (container instanceof Tagged) return new Tagged(container.tag, item(container.value));
  checkSendable(container);
  const copy = {};
  for (const key of keysOf(container)) setOwn(copy, key, convert(Reflect.get(container, key), key, depth));
  return copy;
}

/**
 * Turns each `Date` into its milliseconds, and each `Map` with a number or a boolean as a key into an object, as JSON has those Rust values.
 * @param {any} value It has just been decoded, so it is changed in place, and its depth is bounded.
 * @returns {unknown}
 */
export function toReceived(value) {
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Date) return value.getTime();
  if (value instanceof Map) return receivedMap(value);
  if (Array.isArray(value)) return value.map(toReceived);
  for (const key of isPlainObject(value) ? Object.keys(value) : []) value[key] = toReceived(value[key]);
  return value;
}

/** @param {Map<unknown, unknown>} map */
function receivedMap(map) {
  const entries = Array.from(map, ([key, value]) => /** @type {[any, unknown]} */ ([toReceived(key), toReceived(value)]));
  const object = entries.every(([key]) => typeof key !== "object") && Object.fromEntries(entries);
  // The keys 1 and "1" would be one.
  return object && Object.keys(object).length === map.size ? object : new Map(entries);
}
