// @ts-check
// Reads and prints JSON with exact integers, in linear time. `JSON.parse` rounds integers beyond 2^53.

import { PROTOCOL } from "../../js/src/base/limits.js";

/** Decimal conversion is not linear, so longer integers are refused as input and printed in hexadecimal. */
const MAX_DIGITS = 4096;
const DECIMAL_BOUND = 10n ** BigInt(MAX_DIGITS);

/**
 * Parses a number. An integer that a `number` would round becomes a BigInt.
 * @param {string} text
 * @returns {number | bigint}
 */
export function parseNumber(text) {
  const number = Number(text);
  const digits = /^-?(\d+)$/.exec(text)?.[1];
  if (digits && digits.length > MAX_DIGITS) throw new RangeError(`an integer may have at most ${MAX_DIGITS} digits`);
  if (digits && !Number.isSafeInteger(number)) return BigInt(text);
  if (!Number.isFinite(number)) throw new RangeError("the number is too large for a 64-bit float");
  return number;
}

/**
 * Parses JSON, ignoring a byte order mark. Throws a `SyntaxError`, or a `RangeError` that names a limit.
 * @param {string} text
 * @returns {unknown}
 */
export function parse(text) {
  const json = text.trim();
  // The engine checks the syntax and words the errors, so the code below sees only valid JSON.
  JSON.parse(json);
  const tokens = tokenize(json);
  const next = () => /** @type {string} */ (tokens.next().value);
  /** @type {(token: string, depth: number) => unknown} */
  const value = (token, depth) => {
    if (token !== "[" && token !== "{") return /^[-\d]/.test(token) ? parseNumber(token) : JSON.parse(token);
    if (depth >= PROTOCOL.maxDepth) throw new RangeError(`a value may be nested at most ${PROTOCOL.maxDepth} levels deep`);
    const items = [];
    for (let item = next(); item !== "]" && item !== "}"; item = next()) {
      items.push(token === "[" ? value(item, depth + 1) : [JSON.parse(item), value(next(), depth + 1)]);
    }
    return token === "[" ? items : Object.fromEntries(/** @type {[string, unknown][]} */ (items));
  };
  return value(next(), 0);
}

/**
 * Yields the brackets and scalars of valid JSON.
 * @param {string} json
 */
function* tokenize(json) {
  const start = /[[\]{}"]|[-+.\w]+/g;
  for (let match = start.exec(json); match; match = start.exec(json)) {
    if (match[0] === '"') {
      let end = start.lastIndex;
      while (json[end] !== '"') end += json[end] === "\\" ? 2 : 1;
      start.lastIndex = end + 1;
    }
    yield json.slice(match.index, start.lastIndex);
  }
}

/**
 * Prints a decoded value as JSON, extended where JSON has no form for it. Byte strings are shown as their length.
 * @param {unknown} root
 * @param {number} indent Spaces for each level; 0 prints one line.
 * @param {number} maxLength The text is cut off there, and the rest of the value is not visited.
 */
export function print(root, indent = 0, maxLength = Infinity) {
  let text = "";
  /** @param {number} depth */
  const newline = (depth) => (indent > 0 ? `\n${" ".repeat(indent * depth)}` : "");
  /** @type {(value: unknown, depth: number) => void} */
  const write = (value, depth) => {
    if (typeof value !== "object" || value === null || value instanceof Date || value instanceof Uint8Array) return void (text += scalar(value));
    const isList = Array.isArray(value) || value instanceof Set;
    let isEmpty = true;
    text += isList ? "[" : "{";
    for (const [key, item] of isList || value instanceof Map ? value.entries() : Object.entries(value)) {
      if (text.length >= maxLength) return;
      text += (isEmpty ? "" : ",") + newline(depth + 1);
      isEmpty = false;
      if (!isList) {
        // Keys of other types are not quoted: escaping nested keys would double their length at each level.
        write(key, depth + 1);
        text += indent > 0 ? ": " : ":";
      }
      write(item, depth + 1);
    }
    text += (isEmpty ? "" : newline(depth)) + (isList ? "]" : "}");
  };
  write(root, 0);
  return text.slice(0, maxLength);
}

/** @param {unknown} value */
function scalar(value) {
  if (value instanceof Uint8Array) return `"${value.length} bytes"`;
  if (typeof value === "string" || value instanceof Date) return JSON.stringify(value);
  if (typeof value !== "bigint") return String(value);
  const magnitude = value < 0n ? -value : value;
  return magnitude < DECIMAL_BOUND ? String(value) : `${value < 0n ? "-" : ""}0x${magnitude.toString(16)}`;
}
