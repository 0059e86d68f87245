// CBOR (RFC 8949), as section 3 of the specification has it: what JavaScript can hold goes out in the forms that every peer
// reads, and whatever is well-formed is read.

import { bigintFromBytes, bigintToBytes } from "./bigint.js";
import { DecodeBudget } from "./budget.js";
import { PROTOCOL } from "../base/limits.js";

/** A tagged value whose tag has no meaning here. */
export class Tagged {
  constructor(tag, value) {
    this.tag = tag;
    this.value = value;
  }
}

const MAX_DEPTH = PROTOCOL.maxDepth;
const [UINT, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAG, SIMPLE] = [0, 1, 2, 3, 4, 5, 6, 7];
const [TAG_EPOCH, TAG_BIG, TAG_NEGATIVE_BIG, TAG_BYTES, TAG_SET, TAG_MAP] = [1, 2, 3, 64, 258, 259];

const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Bytes from which a message refers to an `Encoded` or `Prefixed` value instead of copying it. */
const MIN_SHARED = 4096;

/** A value as it was at one moment, which any number of messages can carry. Throws if it cannot be the payload of a message. */
export class Encoded {
  constructor(value) {
    const writer = new Writer();
    writer.value(value, 1);
    this.bytes = writer.finish();
    this.length = writer.at;
    /** Levels of nesting. */
    this.height = writer.deepest - 1;
  }
}

/** A byte string of a short `prefix` and of `bytes` that nobody changes, so that a message need not copy them. */
export class Prefixed {
  constructor(prefix, bytes) {
    this.prefix = prefix;
    this.bytes = bytes;
  }
}

/** The bytes of a message around large ones that it refers to, and may share with other messages. */
class Spliced {
  constructor(own, at, shared) {
    this.pieces = [own.subarray(0, at), shared, own.subarray(at)];
    this.shared = shared;
    this.length = own.length + shared.length;
  }
}

/** Like `encode`, but the result may have only a `length`, its `pieces`, and the `shared` one of those. */
export function encodeMessage(message) {
  const writer = new Writer();
  writer.maySplice = true;
  writer.value(message, 0);
  const own = writer.finish();
  return writer.splice ? new Spliced(own, writer.splice.at, writer.splice.bytes) : own;
}

/** The CBOR of a value, as a Uint8Array. Properties that are undefined are left out, as by JSON. */
export function encode(value) {
  const writer = new Writer();
  writer.value(value, 0);
  return writer.finish();
}

/** The value in a Uint8Array that holds one item of CBOR. Byte strings are parts of it, not copies. */
export function decode(bytes, budget = new DecodeBudget()) {
  const reader = new Reader(bytes, budget);
  const value = reader.item(0);
  if (reader.at !== bytes.length) throw new SyntaxError("unexpected bytes follow the CBOR value");
  return value;
}

/** Returns the entries of a map that precede the first one which is truncated or invalid. */
export function leadingEntries(bytes) {
  const [reader, entries] = [new Reader(bytes, new DecodeBudget()), []];
  try {
    const first = bytes[reader.take(1)];
    if (first >> 5 !== MAP) return entries;
    for (let left = (first & 31) === 31 ? Infinity : reader.number(first & 31); left > 0; left--) {
      const [key, value] = [reader.item(1), reader.item(1)];
      if (typeof key === "string") entries.push([key, value]);
    }
    return entries;
  } catch {
    return entries;
  }
}

/** Returns a text that can be sent, for a message or a log, which must not fail because it was cut inside a character. */
export function wellFormed(text) {
  return text.toWellFormed?.() ?? text;
}

/** Returns the keys of an object. Throws for one that would arrive empty although it has content, such as a promise or an error. */
export function keysOf(object) {
  const keys = Object.keys(object);
  const type = keys.length > 0 ? "Object" : Object.prototype.toString.call(object).slice(8, -1);
  if (type !== "Object") throw new TypeError(`a value of the type ${type} cannot be sent: ${type === "Promise" ? "await" : "convert"} it first`);
  return keys;
}

/** The most bytes of a buffer that is kept for the next writer. */
const MAX_SPARE = 1 << 20;
/** Characters up to which a loop copies a text faster than a call to the platform's encoder. */
const MAX_LOOPED = 48;
/** Characters up to which a text is encoded in place. That needs room for three bytes each, and a head of at most three bytes. */
const MAX_IN_PLACE = 16 << 10;

/** V8 has so many kinds of string that it would otherwise look these methods up at each call. */
const { charCodeAt, isWellFormed } = String.prototype;

/** The buffer of the last writer that has finished, since allocating one costs more than filling it. A `toJSON` may start a second writer. */
let spare;

class Writer {
  bytes;
  view;
  at = 0;
  deepest = 0;
  maySplice = false;
  /** The `bytes` that were left out, and where they belong. */
  splice;

  constructor() {
    this.bytes = spare?.bytes ?? new Uint8Array(256);
    this.view = spare?.view ?? new DataView(this.bytes.buffer);
    spare = undefined;
  }

  /** Returns what was written, and ends the use of this writer. */
  finish() {
    const { bytes, view } = this;
    if (bytes.length <= MAX_SPARE) spare = { bytes, view };
    return bytes.slice(0, this.at);
  }

  reserve(len) {
    if (this.at + len <= this.bytes.length) return;
    const bytes = new Uint8Array(Math.max(2 * this.bytes.length, this.at + len));
    bytes.set(this.bytes.subarray(0, this.at));
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer);
  }

  /** The major type and the number behind it, in as few bytes as it needs. */
  head(major, number) {
    this.reserve(9);
    const type = major << 5;
    if (number < 24) {
      this.view.setUint8(this.at++, type | number);
    } else if (number < 0x100) {
      this.view.setUint8(this.at, type | 24);
      this.view.setUint8(this.at + 1, number);
      this.at += 2;
    } else if (number < 0x10000) {
      this.view.setUint8(this.at, type | 25);
      this.view.setUint16(this.at + 1, number);
      this.at += 3;
    } else if (number < 0x100000000) {
      this.view.setUint8(this.at, type | 26);
      this.view.setUint32(this.at + 1, number);
      this.at += 5;
    } else {
      this.view.setUint8(this.at, type | 27);
      this.view.setBigUint64(this.at + 1, BigInt(number));
      this.at += 9;
    }
  }

  reach(depth) {
    if (depth > MAX_DEPTH) throw new RangeError("a value is nested too deeply, or is circular");
    if (depth > this.deepest) this.deepest = depth;
  }

  value(value, depth) {
    this.reach(depth);
    switch (typeof value) {
      case "string": return this.text(value);
      case "number": return this.number(value);
      case "boolean": return this.head(SIMPLE, value ? 21 : 20);
      case "undefined": return this.head(SIMPLE, 23);
      case "bigint": return this.bigint(value);
      case "object": return this.object(value, depth + 1);
      default: throw new TypeError(`a ${typeof value} cannot be sent`);
    }
  }

  text(text) {
    const { length } = text;
    if (length <= MAX_LOOPED && this.ascii(text, length)) return;
    // The encoder would replace it. Older browsers lack the method.
    if (isWellFormed?.call(text) === false) throw new TypeError("a string with a lone surrogate cannot be sent: call `toWellFormed()` on it");
    if (length > MAX_IN_PLACE) return this.string(TEXT, textEncoder.encode(text));
    // The head depends on the number of bytes, so they are written behind the longest one, and then moved up.
    this.reserve(9 + 3 * length);
    const start = this.at + 3;
    const { written } = textEncoder.encodeInto(text, this.bytes.subarray(start));
    this.head(TEXT, written);
    this.bytes.copyWithin(this.at, start, start + written);
    this.at += written;
  }

  /** Writes a text only if it is ASCII, and returns whether it is. */
  ascii(text, length) {
    const start = this.at;
    this.head(TEXT, length);
    this.reserve(length);
    const { bytes, at } = this;
    let bits = 0;
    for (let index = 0; index < length; index++) bits |= bytes[at + index] = charCodeAt.call(text, index);
    this.at = bits < 0x80 ? at + length : start;
    return bits < 0x80;
  }

  string(major, bytes) {
    this.head(major, bytes.length);
    this.append(bytes);
  }

  append(bytes) {
    this.reserve(bytes.length);
    this.bytes.set(bytes, this.at);
    this.at += bytes.length;
  }

  encoded(value, depth) {
    this.reach(depth + value.height);
    this.share(value.bytes);
  }

  prefixed({ prefix, bytes }) {
    this.head(BYTES, prefix.length + bytes.length);
    this.append(prefix);
    this.share(bytes);
  }

  share(bytes) {
    if (this.maySplice && !this.splice && bytes.length >= MIN_SHARED) this.splice = { at: this.at, bytes };
    else this.append(bytes);
  }

  /** Integers of more than 32 bits go out as floats: peers in JavaScript would read them as BigInt. */
  number(number) {
    if (Number.isInteger(number) && !Object.is(number, -0) && Math.abs(number) < 0x100000000) {
      return number < 0 ? this.head(NEGATIVE, -1 - number) : this.head(UINT, number);
    }
    this.reserve(9);
    this.view.setUint8(this.at, 0xfb);
    this.view.setFloat64(this.at + 1, number);
    this.at += 9;
  }

  bigint(number) {
    const isNegative = number < 0n;
    const rest = isNegative ? -1n - number : number;
    if (rest < 1n << 64n) return this.head(isNegative ? NEGATIVE : UINT, rest < 1n << 32n ? Number(rest) : rest);
    this.head(TAG, isNegative ? TAG_NEGATIVE_BIG : TAG_BIG);
    this.string(BYTES, bigintToBytes(rest));
  }

  object(value, depth) {
    if (value === null) return this.head(SIMPLE, 22);
    if (value instanceof Encoded) return this.encoded(value, depth - 1);
    if (value instanceof Prefixed) return this.prefixed(value);
    if (value instanceof Uint8Array) return this.string(BYTES, value);
    if (value instanceof ArrayBuffer) return this.string(BYTES, new Uint8Array(value));
    if (ArrayBuffer.isView(value)) throw new TypeError(`a ${value[Symbol.toStringTag]} cannot be sent: make it an Array or a Uint8Array`);
    if (Array.isArray(value)) {
      this.head(ARRAY, value.length);
      for (const item of value) this.value(item, depth);
    } else if (value instanceof Date) {
      this.head(TAG, TAG_EPOCH);
      this.number(value.getTime() / 1000);
    } else if (value instanceof Set) {
      this.object(new Tagged(TAG_SET, [...value]), depth);
    } else if (value instanceof Tagged) {
      this.head(TAG, value.tag);
      this.value(value.value, depth);
    } else if (typeof value.toJSON === "function") {
      this.value(value.toJSON(), depth);
    } else if (value instanceof Map) {
      // Without the tag, NASDK cannot decode such a key, and closes the connection at every replay.
      const isTagged = [...value.keys()].some((key) => typeof key === "object" && key !== null);
      if (isTagged) this.head(TAG, TAG_MAP);
      this.map([...value].flat(), isTagged ? depth + 1 : depth);
    } else {
      this.map(definedProperties(value), depth);
    }
  }

  /** Keys and values alternate in `items`. */
  map(items, depth) {
    this.head(MAP, items.length / 2);
    for (const item of items) this.value(item, depth);
  }
}

/** Returns the keys and values of an object in turn, without those that are undefined. */
function definedProperties(object) {
  const items = [];
  for (const key of keysOf(object)) {
    const item = object[key];
    if (item !== undefined) items.push(key, item);
  }
  return items;
}

/** What an indefinite string, array or map ends with. */
const BREAK = Symbol("break");

class Reader {
  at = 0;

  constructor(bytes, budget) {
    this.budget = budget;
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  take(len) {
    const from = this.at;
    if (len > this.bytes.length - from) throw new SyntaxError("the CBOR value is truncated");
    this.at += len;
    return from;
  }

  item(depth) {
    const value = this.next(depth);
    if (value === BREAK) throw new SyntaxError("a CBOR break code is outside an indefinite-length item");
    return value;
  }

  next(depth) {
    if (depth > MAX_DEPTH) throw new SyntaxError("the value is nested too deeply");
    const first = this.bytes[this.take(1)];
    const major = first >> 5;
    const info = first & 31;
    this.budget.chargeItem(major);
    if (major === SIMPLE) return this.simple(info);
    const number = info === 31 ? undefined : this.number(info);
    switch (major) {
      case UINT: return given(number);
      case NEGATIVE: return given(number) < Number.MAX_SAFE_INTEGER ? -1 - number : -1n - BigInt(number);
      case BYTES: return this.string(BYTES, number);
      case TEXT: return this.text(number);
      case ARRAY: return this.list(number, depth + 1);
      case MAP: return this.map(number, depth + 1);
      default: return this.tagged(given(number), depth + 1);
    }
  }

  number(info) {
    if (info < 24) return info;
    switch (info) {
      case 24: return this.view.getUint8(this.take(1));
      case 25: return this.view.getUint16(this.take(2));
      case 26: return this.view.getUint32(this.take(4));
      case 27: return toNumber(this.view.getBigUint64(this.take(8)));
      default: throw new SyntaxError("a CBOR item has a reserved length code");
    }
  }

  simple(info) {
    switch (info) {
      case 20: return false;
      case 21: return true;
      case 22: return null;
      case 25: return half(this.view.getUint16(this.take(2)));
      case 26: return this.view.getFloat32(this.take(4));
      case 27: return this.view.getFloat64(this.take(8));
      case 31: return BREAK;
      case 24: this.take(1); return undefined;
      case 28: case 29: case 30: throw new SyntaxError("reserved initial byte");
      default: return undefined;
    }
  }

  text(len) {
    if (len <= MAX_SHORT) {
      this.budget.charge(2 * len);
      return shortText(this.bytes, this.take(len), len);
    }
    const bytes = this.string(TEXT, len);
    this.budget.charge(2 * bytes.length);
    return textDecoder.decode(bytes);
  }

  map(len, depth) {
    const items = this.list(len === undefined ? len : 2 * Number(len), depth);
    this.budget.checkKeys(items, 2);
    return toObject(items);
  }

  string(major, len) {
    if (len !== undefined) {
      const from = this.take(Number(len));
      return this.bytes.subarray(from, this.at);
    }
    const pieces = [];
    while (this.bytes[this.at] !== 0xff) {
      const first = this.bytes[this.take(1)];
      if (first >> 5 !== major || (first & 31) === 31) throw new SyntaxError("an indefinite-length string has an invalid chunk");
      this.budget.chargeItem(BYTES);
      pieces.push(this.string(major, this.number(first & 31)));
    }
    this.at += 1;
    return concat(pieces);
  }

  list(len, depth) {
    const items = [];
    // Each item has a byte at least: what is announced and cannot come ends soon.
    for (let left = len ?? Infinity; left > 0; left--) {
      const item = this.next(depth);
      if (item === BREAK) {
        if (len !== undefined) throw new SyntaxError("a definite-length item contains a break code");
        break;
      }
      items.push(item);
    }
    return items;
  }

  tagged(tag, depth) {
    const value = this.item(depth);
    if (tag === TAG_BYTES && value instanceof Uint8Array) return value;
    if (tag === TAG_EPOCH && typeof value === "number") return new Date(Math.round(value * 1000));
    if ((tag === TAG_BIG || tag === TAG_NEGATIVE_BIG) && value instanceof Uint8Array) {
      // The conversion makes temporary copies in hexadecimal.
      this.budget.charge(8 * value.length);
      const big = bigintFromBytes(value);
      return tag === TAG_BIG ? big : -1n - big;
    }
    if (tag === TAG_SET && Array.isArray(value)) {
      this.budget.checkKeys(value, 1);
      return new Set(value);
    }
    if (tag === TAG_MAP && value instanceof Map) return value;
    if (tag === TAG_MAP && value?.constructor === Object) return new Map(Object.entries(value));
    return new Tagged(tag, value);
  }
}

function given(number) {
  if (number === undefined) throw new SyntaxError("an integer or tag cannot have an indefinite length");
  return number;
}

/** A number, if it loses nothing as one. */
function toNumber(big) {
  const number = Number(big);
  return Number.isSafeInteger(number) ? number : big;
}

/** Bytes of a text for which a loop is faster than a call to the platform's decoder. */
const MAX_SHORT = 16;
/** Recent short texts of ASCII, by a hash of their bytes. Most are keys, and the engine finds a property sooner by a string that it knows. */
const recentTexts = new Array(1024).fill("");

function shortText(bytes, start, len) {
  let hash = len;
  for (let at = start; at < start + len; at++) hash = (31 * hash + bytes[at]) & (recentTexts.length - 1);
  if (spells(bytes, start, len, recentTexts[hash])) return recentTexts[hash];
  const codes = [];
  for (let at = start; at < start + len; at++) codes.push(bytes[at]);
  if (codes.some((code) => code >= 0x80)) return textDecoder.decode(bytes.subarray(start, start + len));
  return (recentTexts[hash] = String.fromCharCode(...codes));
}

function spells(bytes, start, len, ascii) {
  if (ascii.length !== len) return false;
  for (let index = 0; index < len; index++) if (bytes[start + index] !== ascii.charCodeAt(index)) return false;
  return true;
}

/** An object, or a Map if a key is no text. */
function toObject(items) {
  if (items.length % 2 === 1) throw new SyntaxError("a map has a key without a value");
  const object = {};
  for (let at = 0; at < items.length; at += 2) {
    if (typeof items[at] !== "string") return toMap(items);
    setOwn(object, items[at], items[at + 1]);
  }
  return object;
}

function toMap(items) {
  const map = new Map();
  for (let at = 0; at < items.length; at += 2) map.set(items[at], items[at + 1]);
  return map;
}

/** An assignment would call the setter of `__proto__`, and fail for any property of a frozen prototype. */
export function setOwn(object, key, value) {
  if (key in Object.prototype) Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  else object[key] = value;
}

function half(bits) {
  const exponent = (bits >> 10) & 31;
  const fraction = bits & 1023;
  const sign = bits >> 15 ? -1 : 1;
  if (exponent === 0) return sign * fraction * 2 ** -24;
  if (exponent === 31) return fraction ? NaN : sign * Infinity;
  return sign * (1 + fraction / 1024) * 2 ** (exponent - 15);
}

/** One array of several; the same if there is one. */
export function concat(pieces) {
  if (pieces.length === 1) return pieces[0];
  const whole = new Uint8Array(pieces.reduce((len, piece) => len + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}
