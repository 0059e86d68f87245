// @ts-check
// Compares job arguments by value (specification, section 15.3). A digest never leaves the process.

import { Tagged } from "../wire/cbor.js";
import { sha256 } from "../base/sha256.js";

/** A longer canonical form is replaced by its hash, so that nesting does not copy it again at each level. */
const MAX_INLINE = 1024;

const encoder = new TextEncoder();

/**
 * Returns a digest of a decoded value that ignores the order of maps and sets, the type of a number, and null versus undefined.
 * @param {unknown} value
 */
export function digest(value) {
  return sha256(encoder.encode(canonical(value)));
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
  if (typeof value === "string") return `"${value.length}"${value}`;
  if (typeof value === "bigint" || (typeof value === "number" && Number.isInteger(value))) return `x${BigInt(value).toString(16)}`;
  if (typeof value !== "object") return String(value);
  if (value instanceof Uint8Array) return `bytes(${sha256(value)})`;
  if (value instanceof Date) return `date(${value.getTime()})`;
  if (value instanceof Tagged) return `tag(${value.tag},${canonical(value.value)})`;
  if (value instanceof Set) return `set(${Array.from(value, canonical).sort()})`;
  if (Array.isArray(value)) return `[${value.map(canonical)}]`;
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  return `{${entries.map(([key, item]) => `${canonical(key)}:${canonical(item)}`).sort()}}`;
}
