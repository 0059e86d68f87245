// Seeded property and fuzz tests of every parser and printer. NACP_FUZZ_SEED and NACP_FUZZ_RUNS widen the search.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";

import * as fc from "fast-check";

import { parse, print } from "../../nacp-cli/console/json.mjs";
import { isLocal, parseTarget } from "../src/transport/address.js";
import { Tagged, decode, encode } from "../src/wire/cbor.js";
import { digest } from "../src/worker/digest.js";
import { Assembler, Cutter, FrameError, frames } from "../src/wire/frames.js";
import { NApp } from "../nacp.js";
import { sha256 } from "../src/base/sha256.js";
import { Stream, matches } from "../src/base/stream.js";
import { Wire, native } from "./apps.js";
import { range, request, responseTo, settled } from "./scenario.js";

fc.configureGlobal({ seed: Number(process.env.NACP_FUZZ_SEED ?? 1), numRuns: Number(process.env.NACP_FUZZ_RUNS ?? 500) });
const property = (name, ...parts) => test(name, () => fc.assert(fc.property(...parts)));

const string = fc.oneof(fc.string(), fc.string({ unit: "binary" }));
const bigint = fc.oneof(fc.bigInt({ min: 2n ** 53n }), fc.bigInt({ max: -(2n ** 53n) - 1n }));
const list = (item) => fc.array(item, { maxLength: 4 });
const record = (item) => list(fc.tuple(string, item)).map(Object.fromEntries);
const plain = [fc.constantFrom(null, true, false), fc.maxSafeInteger(), fc.integer(), bigint, string];
const { json, value } = fc.letrec((tie) => ({
  json: fc.oneof({ maxDepth: 4 }, fc.oneof(...plain), list(tie("json")), record(tie("json"))),
  value: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(...plain, fc.double(), fc.uint8Array(), fc.integer({ min: -1e13, max: 1e13 }).map((time) => new Date(time))),
    list(tie("value")),
    record(tie("value")),
    list(tie("value")).map((items) => new Set(items)),
    list(tie("value")).map((items) => new Map([0, ...items].entries())),
    tie("value").map((item) => new Tagged(1000, item)),
  ),
}));
const mutations = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 });

function mutate(bytes, changes) {
  for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
  return bytes;
}

function reassemble(stream, readSize) {
  const [cutter, assembler, messages] = [new Cutter(), new Assembler(), []];
  for (let at = 0; at < stream.length; at += readSize) {
    for (const frame of cutter.push(new Uint8Array(stream.subarray(at, at + readSize)))) messages.push(assembler.push(frame));
  }
  return messages.filter(Boolean);
}

property("CBOR round-trips", value, (given) => assert.deepEqual(decode(encode(given)), given));

property("truncated CBOR is a SyntaxError", value, fc.nat(), (given, at) => {
  const bytes = encode(given);
  assert.throws(() => decode(bytes.subarray(0, at % bytes.length)), SyntaxError);
});

property("corrupt CBOR is a SyntaxError, or a value that can be encoded, compared and printed", value, mutations, (given, changes) => {
  try {
    const decoded = decode(mutate(encode(given), changes));
    for (const use of [encode, digest, print]) assert.notEqual(use(decoded).length, 0);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
  }
});

const sizes = [fc.integer({ min: 33, max: 99 }), fc.integer({ min: 1, max: 200 })];
property("frames round-trip, and corruption throws only FrameError", fc.uint8Array({ size: "medium" }), ...sizes, mutations, (message, chunk, read, changes) => {
  const stream = Buffer.concat([...frames(message, chunk)]);
  assert.deepEqual(reassemble(stream, read), [message]);
  try {
    reassemble(mutate(stream, changes), read);
  } catch (error) {
    if (!(error instanceof FrameError)) throw error;
  }
});

property("SHA-256 agrees with Node's", fc.uint8Array({ maxLength: 300, size: "max" }), (bytes) => {
  assert.equal(sha256(bytes), createHash("sha256").update(bytes).digest("hex"));
});

property("a digest ignores the order of a map, but not its content", record(value), (given) => {
  const entries = Object.entries(given);
  assert.equal(digest(new Map(entries.toReversed())), digest(given));
  assert.notEqual(digest(new Map([...entries, [0, 0]])), digest(given));
});

test("similar values have different digests", () => {
  const values = ["null", 1, "1", "x1", 1.5, true, [], {}, new Set(), [[]], [1, 2], [2, 1], [[1], 2], ["a", "b"], ['a,"1"b'], { 1: 2 },
    new Map([[1.5, 2]]), { 1.5: 2 }, [null], Uint8Array.of(1, 3), new Date(2), new Tagged(9, 1),
    `${"a".repeat(2000)}b`, `${"a".repeat(2000)}c`];
  assert.equal(new Set(values.map(digest)).size, values.length);
});

property("the console's JSON round-trips with exact integers", json, fc.nat(2), (given, indent) => {
  assert.deepEqual(parse(`\ufeff${print(given, indent)}`), given);
});

property("the console's JSON agrees with the engine's, apart from rounding", fc.json(), fc.nat(2), (text, indent) => {
  assert.equal(print(parse(text), indent), JSON.stringify(JSON.parse(text), undefined, indent));
});

test("the console refuses numbers and nesting that it cannot send exactly", () => {
  for (const text of ["9".repeat(4097), "1e999", "[".repeat(129) + "]".repeat(129)]) assert.throws(() => parse(text), RangeError);
});

test("keys that the engine hashes alike are refused", () => {
  for (const key of [(n) => BigInt(n + 1) << 64n, (n) => String(n).padStart(16_384)]) {
    assert.equal(decode(encode(new Set(range(128).map(key)))).size, 128);
    assert.throws(() => decode(encode(new Set(range(129).map(key)))), { reason: "limit-reached" });
  }
});

test("arbitrary messages neither break a link nor leak memory", async () => {
  const mostly = (...usual) => fc.oneof({ arbitrary: fc.constantFrom(...usual), weight: 12 }, value);
  const builtIn = ["join", "resubmit", "locate", "supersede", "declare", "state", "part", "introduce"].map((name) => `NApp.${name}`);
  const id = fc.nat(9).map(String);
  const message = fc.record({
    type: fc.constantFrom("request", "request", "request", "response", "notify", "signal", "subscribe", "unsubscribe", "ack", "register"),
    id,
    meta: fc.record({
      kind: mostly("ability", "event", "event", "normal", "pause", "abort"),
      target: mostly("echo", "echo", "wait", "wait", ...builtIn),
      key: mostly("k", null),
      parentId: id,
      headers: mostly(null),
      limit: mostly(1, 2n ** 63n),
      isOk: mostly(true),
    }),
    payload: fc.oneof(value, mostly("echo", { targetSubName: "*", name: "echo", key: "k" }, [{ name: "echo", mode: "abort", id: "1" }, 1])),
  });
  await fc.assert(fc.property(fc.array(message), async (messages) => {
    const handlers = { echo: (given) => given, wait: () => settled() };
    const app = new NApp("app", { abilities: handlers, jobs: handlers });
    const wire = new Wire("peer", "app");
    try {
      await wire.register(app, native("1"));
      for (const { type, ...fields } of messages) wire.say(type, fields);
      assert.equal(wire.closed, undefined);
      assert.equal((await responseTo(wire, request(wire, "echo", 5))).payload, 5);
    } finally {
      await app.close();
    }
    await settled();
    assert.equal(app.memory.total, 0);
  }));
});

// At this size a quadratic algorithm takes minutes, and a linear one a fraction of a second. CPU time does not depend on machine load.
const SIZE = 1 << 20;
const CPU_SECONDS = 10;
const roundTrip = (given) => [digest, print].map((use) => use(decode(encode(given))));
const fill = (unit) => unit.repeat(SIZE / unit.length);

for (const [shape, run] of Object.entries({
  "a big integer": (unit) => roundTrip(BigInt(`0x${fill(Buffer.from(unit).toString("hex"))}`)),
  "a wide map": (unit) => roundTrip(new Map(range(SIZE / 16).map((n) => [`${unit}${n}`, n]))),
  // Each of these is sent with a tag, which is a level of its own.
  "maps nested in keys": (unit) => roundTrip(range(64).reduce((key) => new Map([[key, '"']]), fill(unit))),
  "untagged maps nested in keys": (unit) => {
    const value = decode(Buffer.concat([Buffer.alloc(100, 0xa1), encode(fill(unit)), ...range(100).map(() => encode('"'))]));
    return [digest(value), print(value)];
  },
  "a string in one-byte pieces": (unit) => decode(Buffer.from(`\x7f${fill(`a${unit[0]}`)}\xff`, "latin1")),
  "one-byte frames in reverse": () => reassemble(Buffer.concat([...frames(new Uint8Array(SIZE / 16), 33)].reverse()), SIZE),
  "a frame in tiny reads": () => reassemble(frames(new Uint8Array(SIZE), 2 * SIZE).next().value, 4),
  "JSON escapes and numbers": (unit) => parse(`[${fill("1,")}${JSON.stringify(fill(`\\"${unit}`))}]`),
  "addresses and patterns": (unit) => [unit, "a", "1:", "*:"].map((part) => [parseTarget(`${fill(part)}@a`), isLocal(`${fill(part)}\n`), matches(fill(part), fill(part))]),
  "progress behind unread parts": () => {
    const stream = new Stream();
    for (const n of range(SIZE / 4)) stream.keep(n);
    for (const n of range(SIZE / 4)) stream.take(n, n);
  },
})) {
  test(`time is not quadratic for ${shape}`, async () => {
    for (const unit of await fc.sample(fc.string({ minLength: 1 }), { numRuns: 1 })) {
      const before = process.cpuUsage();
      run(unit);
      const seconds = process.cpuUsage(before).user / 1e6;
      assert.ok(seconds < CPU_SECONDS, `${seconds} s of CPU for the unit ${JSON.stringify(unit)}`);
    }
  });
}
