// Frames, cut and put together in every way that section 2 of the specification allows.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Assembler, Cutter, EDGE, frames } from "../src/wire/frames.js";
import { Entropy } from "../src/wire/ids.js";

const message = Uint8Array.from({ length: 1000 }, (_, n) => n);

test("a message comes back whatever the stream does to its frames", () => {
  const stream = Buffer.concat([...frames(message, 300), ...frames(message, 2000)]);
  for (const size of [1, 31, 33, 500, 5000]) {
    const [cutter, assembler, came] = [new Cutter(), new Assembler(), []];
    for (let at = 0; at < stream.length; at += size) {
      for (const frame of cutter.push(new Uint8Array(stream.subarray(at, at + size)))) came.push(assembler.push(frame));
    }
    assert.deepEqual(came.filter(Boolean), [message, message]);
  }
});

test("a message that is skipped comes as its two ends, and is never held whole", () => {
  const large = Uint8Array.from({ length: 50_000 }, (_, n) => n % 251);
  const ends = Object.assign(Uint8Array.of(...large.subarray(0, EDGE), ...large.subarray(-EDGE)), { total: large.length });
  for (const [chunk, size] of [[96, 1000], [30_000, 33], [1 << 20, 7000], [1 << 20, 1 << 20]]) {
    const stream = Buffer.concat([...frames(large, chunk), ...frames(message, 2000)]);
    const [cutter, assembler, came] = [new Cutter(), new Assembler(), []];
    for (let at = 0; at < stream.length; at += size) {
      for (const frame of cutter.push(new Uint8Array(stream.subarray(at, at + size)), 2000, true)) {
        came.push(assembler.push(frame, 2000, true));
        assert.ok(frame.length <= size + 2032 && assembler.buffered < 3 * EDGE);
      }
    }
    assert.deepEqual([came.filter(Boolean), assembler.buffered], [[ends, message], 0]);
  }
});

test("frames may come in any order", () => {
  const assembler = new Assembler();
  const came = [...frames(message, 300)].reverse().map((frame) => assembler.push(frame));
  assert.deepEqual(came, [undefined, undefined, undefined, message]);
});

test("faults have the words of the specification", () => {
  const [first, second] = frames(message, 600);
  const changed = (frame, at, byte) => Uint8Array.from(frame, (old, index) => (index === at ? byte : old));
  for (const [reason, ...bad] of [
    ["version-mismatch", changed(first, 31, 2)],
    ["bad-magic", changed(first, 30, 0)],
    ["frame-size-mismatch", first.subarray(0, 599)],
    ["frame-out-of-bounds", changed(second, 18, 4)],
    ["total-size-changed", first, changed(second, 22, 4)],
    ["overlapping-frame", first, first],
  ]) {
    const assembler = new Assembler();
    assert.throws(() => bad.forEach((frame) => assembler.push(frame)), { reason }, reason);
  }
});

test("random bytes are used once, and a view of them outlives its block", (t) => {
  let next = 0;
  t.mock.method(crypto, "getRandomValues", (block) => (block.set(block.map(() => next++)), block));
  const entropy = new Entropy(4);
  const first = entropy.bytes(3);
  assert.deepEqual([entropy.hex(1), entropy.hex(2), entropy.hex(5), [...first]], ["03", "0405", "08090a0b0c", [0, 1, 2]]);
});
