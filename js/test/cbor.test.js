// The codec, against what the reference implementation has sent.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";

import * as cborX from "cbor-x";

import { Encoded, Prefixed, Tagged, decode, encode, encodeMessage } from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";

const vectors = new URL("../../nacp-proto/tests/vectors/", import.meta.url);
const bytes = Uint8Array.fromHex;
const hex = (value) => encode(value).toHex();

test("recorded messages are read as the reference reads them", () => {
  let read = 0;
  for (const file of readdirSync(vectors).filter((name) => /^[a-g]\d.*json$/.test(name))) {
    const { steps = [] } = JSON.parse(readFileSync(new URL(file, vectors)));
    for (const { body_hex, message } of steps) {
      // Those with marks for what JSON cannot hold are looked at below.
      if (!body_hex || !message || JSON.stringify(message).includes('"$')) continue;
      assert.deepEqual(decode(bytes(body_hex)), message, file);
      read += 1;
    }
  }
  assert.ok(read > 300, `${read} messages`);
});

test("values come back as they were", () => {
  const zoo = [
    0, -1, 23, 24, 255, 256, 65536, 4294967295, -4294967296, 2 ** 32, 2 ** 53 - 1, 0.1, -0, NaN, Infinity,
    1 - 2 ** 53, -(2n ** 53n), 2n ** 53n, 2n ** 63n, -(2n ** 64n), 2n ** 100n, "", "\ufeffx", "ä€😀", "x".repeat(70000), true, false, null, [], {}, [[[]]],
    { a: { b: [1, "2"] } }, new Uint8Array([1, 2]), new Date(1.5e12), new Map([[1, "one"]]), new Set([1, 2]),
    new Tagged(1000, "?"), JSON.parse('{"__proto__": 1}'),
  ];
  for (const value of zoo) assert.deepEqual(decode(encode(value)), value);
});

test("what JavaScript has beside is sent as by JSON, or refused", () => {
  const sent = (value) => decode(encode(value));
  assert.deepEqual([10n, 24n, 2n ** 32n, -1n].map(sent), [10, 24, 2 ** 32, -1]);
  assert.equal(sent(new URL("https://example.org/")), "https://example.org/");
  for (const value of [new Float32Array(2), () => 1, Symbol("s")]) assert.throws(() => encode(value), TypeError);
});

test("numbers have the forms that every peer reads", () => {
  assert.equal(hex(2 ** 32 - 1), "1affffffff");
  assert.equal(hex(2 ** 32), "fb41f0000000000000");
  assert.equal(hex({ a: undefined, b: 1 }), "a1616201");
});

test("every well-formed item is read", () => {
  for (const [item, value] of [
    ["5f42010243030405ff", new Uint8Array([1, 2, 3, 4, 5])],
    ["7f61616162ff", "ab"],
    ["9f018202039fffff", [1, [2, 3], []]],
    ["bf6161016162f6ff", { a: 1, b: null }],
    ["b900016161f7", { a: undefined }],
    ["f93c00", 1],
    ["f90001", 2 ** -24],
    ["fa47c35000", 100000],
    ["1b0000000000000005", 5],
    ["d84043010203", new Uint8Array([1, 2, 3])],
  ]) {
    assert.deepEqual(decode(bytes(item)), value, item);
  }
});

test("what is not well-formed is refused", () => {
  const deep = "81".repeat(100000) + "00";
  for (const item of ["", "18", "1c", "1f", "3f", "df", "ff", "81ff", "a1ff", "bf61ff", "0000", "5f01ff", "9affffffff00", deep]) {
    assert.throws(() => decode(bytes(item)), SyntaxError, item.slice(0, 20));
  }
});

test("a message that shares bytes has the same frames as one that does not", () => {
  const payload = (length) => Uint8Array.from({ length }, (_, n) => n);
  const framesOf = (message, size) => Array.from(frames(message, size), (frame) => frame.subarray(16));
  const forms = [(bytes) => new Encoded(bytes), (bytes) => new Prefixed(bytes.subarray(0, 3), bytes.subarray(3))];
  for (const form of forms) {
    for (const length of [10, 5000]) {
      const plain = encode({ before: 1, payload: [payload(length), payload(length)], after: 2 });
      const message = encodeMessage({ before: 1, payload: [form(payload(length)), form(payload(length))], after: 2 });
      assert.deepEqual([message.length, "shared" in message], [plain.length, length === 5000]);
      for (const size of [39, 4000, 1e6]) assert.deepEqual(framesOf(message, size), framesOf(plain, size));
    }
  }
});

test("an encoded value counts towards the depth of its message", () => {
  const deepest = new Encoded(JSON.parse("[".repeat(128) + "]".repeat(128)));
  assert.doesNotThrow(() => decode(encode({ payload: deepest })));
  assert.throws(() => encode({ payload: [deepest] }), RangeError);
});

test("a value that would arrive changed is refused", () => {
  const opaque = [Promise.resolve(), new Error("no"), /a/, new Blob(["a"]), new URLSearchParams("a=1"), new WeakMap(), [1].values(), new Number(1)];
  for (const value of opaque) assert.throws(() => encode({ value }), { name: "TypeError", message: /^a value of the type [\w ]+ cannot be sent/ });
  for (const value of ["😀".slice(0, 1), { "\udc00": 1 }]) assert.throws(() => encode(value), { name: "TypeError", message: /lone surrogate/ });
  assert.deepEqual([new (class Empty {})(), Object.create(null)].map(hex), ["a0", "a0"]);
});

test("a text round-trips at each length where its head or its way of encoding changes", () => {
  for (const length of [0, 16, 17, 23, 24, 48, 49, 85, 86, 255, 256, 16_384, 16_385, 65_536]) {
    for (const text of ["a".repeat(length), `${"a".repeat(length)}é`, "\u0100".repeat(length), "汉".repeat(length), "😀".repeat(length)]) {
      assert.equal(hex([text, 1]), cborX.encode([text, 1]).toString("hex"));
      assert.deepEqual(decode(encode([text, 1])), [text, 1]);
    }
  }
});

test("short texts stay distinct when there are more than the reader remembers", () => {
  const texts = Array.from({ length: 5000 }, (_, n) => `${n.toString(36)}${n % 3 === 0 ? "é" : ""}`);
  assert.deepEqual(decode(encode([...texts, ...texts])), [...texts, ...texts]);
  // As Latin-1, the second would spell the first.
  assert.deepEqual(decode(bytes("8262c3a961e9")), ["é", "\ufffd"]);
});

test("a key of `Object.prototype` becomes an own property", () => {
  const value = JSON.parse('{ "__proto__": { "isAdmin": true }, "toString": 1 }');
  const decoded = decode(encode(value));
  assert.deepEqual([Object.entries(decoded), Object.getPrototypeOf(decoded)], [[["__proto__", { isAdmin: true }], ["toString", 1]], Object.prototype]);
});

test("an encoding is changed neither by a later one nor by one within it", () => {
  const first = encode(["a", { toJSON: () => encode("b") }, "c"]);
  assert.throws(() => encode(["d", Symbol()]), TypeError);
  encode(["e", "f", "g"]);
  assert.deepEqual([first, first.buffer.byteLength], [bytes("8361614261626163"), 8]);
});
