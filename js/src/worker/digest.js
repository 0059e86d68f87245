// @ts-check
// Compares job arguments by value (specification, section 15.3). A digest never leaves the process.

import { Tagged } from "../wire/cbor.js";
import { sha256 } from "../base/sha256.js";

/** A longer canonical form is replaced by its hash, so that nesting does not copy it again at each level. */
const MAX_INLINE = 1024;

/** No integer type of Rust reaches this, and converting far larger keys to decimal takes more than linear time. */
const KEY_LIMIT = 2n ** 128n;

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

const encoder = new TextEncoder();

/**
 * Returns a digest of a decoded value that ignores what depends on the sender's language: the order of maps and sets, the type of a number
 * or a key, null versus undefined, entries with either as their value, and how a date, bytes, a UUID or a float of 32 bits is spelled.
 * @param {unknown} value
 */
export function digest(value) {
  return sha256(encoder.encode(canonical(value ?? {})));
}

/**
 * @param {unknown} value
 * @returns {string}
 */
function canonical(value) {
  const form = describe(value);
  return form.length > MAX_INLINE ? `#${sha256(encoder.encode(form))}` : form;
}

/**
 * Every form is self-delimiting, so different values have different forms.
 * @param {unknown} value
 * @returns {string}
 */
function describe(value) {
  if (value === null || value === undefined) return "null";
  if (typeof value === "string" && UUID.test(value)) return describe(value.match(/\w\w/g)?.map((pair) => Number.parseInt(pair, 16)));
  if (typeof value === "string") return `"${value.length}"${value}`;
  if (isInteger(value)) return `x${BigInt(value).toString(16)}`;
  if (typeof value === "number") return String(shortest(value));
  if (typeof value !== "object") return String(value);
  if (value instanceof Uint8Array) return describeBytes(value);
  if (value instanceof Date) return describe(value.getTime());
  if (value instanceof Tagged) return `tag(${value.tag},${canonical(value.value)})`;
  if (value instanceof Set) return `set(${Array.from(value, canonical).sort()})`;
  if (Array.isArray(value) && value.every((item) => typeof item === "number" && item === (item & 0xff))) return describeBytes(value);
  if (Array.isArray(value)) return `[${value.map(canonical)}]`;
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  const present = entries.filter(([, item]) => item !== null && item !== undefined);
  return `{${present.map(([key, item]) => `${canonical(normalizeKey(key))}:${canonical(item)}`).sort()}}`;
}

/**
 * Returns the decimal that identifies a float of 32 bits, and any other number as it is. With more digits, two numbers that people write,
 * such as 2500000.75 and 2500000.8, would be equal.
 * @param {number} float
 */
function shortest(float) {
  if (Math.fround(float) !== float) return float;
  const decimal = Number(float.toPrecision(6));
  return Math.fround(decimal) === float ? decimal : float;
}

/** @param {Uint8Array | number[]} bytes A hash of a few would cost far more than reading them. */
function describeBytes(bytes) {
  return `bytes(${bytes.length > MAX_INLINE ? `#${sha256(Uint8Array.from(bytes))}` : bytes.join()})`;
}

/**
 * Returns the text of an integer or a boolean, which is all that an object can have as its key.
 * @param {unknown} key
 * @returns {unknown}
 */
function normalizeKey(key) {
  if (key instanceof Date) return normalizeKey(key.getTime());
  if (typeof key === "boolean") return String(key);
  return isInteger(key) && -KEY_LIMIT < key && key < KEY_LIMIT ? String(BigInt(key)) : key;
}

/**
 * @param {unknown} value
 * @returns {value is number | bigint}
 */
function isInteger(value) {
  return typeof value === "bigint" || Number.isInteger(value);
}
