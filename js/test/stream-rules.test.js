// The rules of streams that need no link (specification, section 17).

import assert from "node:assert/strict";
import { test } from "node:test";

import fc from "fast-check";

import { encode } from "../src/wire/cbor.js";
import { Credit } from "../src/streams/credit.js";
import { Flight } from "../src/streams/flight.js";
import { Inflow } from "../src/streams/inflow.js";
import { Allowance, Ledger, Share } from "../src/streams/ledger.js";
import { resolveLimits } from "../src/base/limits.js";
import { Memory } from "../src/base/memory.js";
import { Outflow } from "../src/streams/outflow.js";
import { END, RESET, encodeSegment, parseSegment } from "../src/wire/segment.js";

const [KIB, MIB] = [1 << 10, 1 << 20];
const hex = (text) => Uint8Array.from(Buffer.from(text.replaceAll(" ", ""), "hex"));
const content = (offset, data, flags = 0) => ({ flags, offset, data: hex(data) });

function outflowOf(items, credit) {
  const outflow = new Outflow();
  outflow.handleCredit(credit);
  for (const item of items) outflow.push(item);
  outflow.finish(END);
  return outflow;
}

test("17.2: the specification's example is the whole input with the item 5", () => {
  const bytes = hex("02 0000000000000007 0000000000010000 0000000000000000 00000001 05");
  const segment = { ...outflowOf([encode(5)], 5).poll(100), id: 7, credit: 65_536 };
  assert.deepEqual(encodeSegment(segment), bytes);
  assert.deepEqual(parseSegment(bytes), segment);
});

test("17.2.4: a short payload, another type or a number from 2^53 is no segment", () => {
  const withId = (id) => encodeSegment({ ...content(0, ""), id, credit: 0 });
  assert.equal(parseSegment(withId(2 ** 53 - 1)).id, 2 ** 53 - 1);
  for (const payload of [withId(2 ** 53), new Uint8Array(24), "x".repeat(25), null]) assert.equal(parseSegment(payload), undefined);
});

test("17.2.3: segments that repeat, overlap and arrive out of order give each item once and in order", () => {
  const step = fc.record({ size: fc.integer({ min: 1, max: 5000 }), isRepeated: fc.boolean(), rank: fc.nat() });
  fc.assert(fc.property(fc.array(fc.nat(9000)), fc.array(step, { maxLength: 40, size: "max" }), (sizes, steps) => {
    const items = sizes.map((length, n) => new Uint8Array(length).map((_, at) => (at + n) % 251));
    const [outflow, inflow, sent, read] = [outflowOf(items, MIB), new Inflow(MIB), [], []];
    while (outflow.isDue) {
      const { size = 5000, isRepeated, rank = 0 } = steps[sent.length] ?? {};
      sent.push({ ...outflow.poll(size), rank });
      outflow[isRepeated ? "handleLoss" : "handleAck"](sent.at(-1));
    }
    for (const segment of sent.sort((one, other) => one.rank - other.rank)) {
      assert.equal(inflow.handleContent(segment, MIB), undefined);
      for (let item; (item = inflow.poll()); ) read.push(item);
      if (inflow.ending) assert.equal(read.length, items.length);
    }
    assert.deepEqual([read, inflow.ending, outflow.isDelivered], [items, END, true]);
  }));
});

test("17.2: reset overrides end, and may fall within an item", () => {
  const inflow = new Inflow(10);
  assert.equal(inflow.handleContent(content(0, "00000001 05 0000", END | RESET), 10), undefined);
  assert.deepEqual([inflow.poll(), inflow.poll(), inflow.ending], [hex("05"), undefined, RESET]);
});

test("17.3.5: an end or a reset may lie at the credit, but not beyond it", () => {
  for (const flag of [END, RESET]) {
    const violations = [10, 11].map((offset) => new Inflow(10).handleContent(content(offset, "", flag), 10));
    assert.deepEqual(violations, [undefined, "an end beyond the credit"]);
  }
});

test("17.3.1: neither data nor the end passes the highest credit", () => {
  const outflow = outflowOf([hex("05")], 3);
  outflow.handleCredit(1);
  assert.deepEqual([outflow.poll(100), outflow.isDue, outflow.wantsItem(100)], [content(0, "000000"), false, false]);
  outflow.handleCredit(5);
  assert.deepEqual([outflow.poll(100), outflow.isDue], [content(3, "01 05", END), false]);
});

test("unlimited credit does not let unsent items pile up", () => {
  const outflow = outflowOf([hex("05")], 2 ** 53 - 1);
  assert.deepEqual([outflow.wantsItem(5), outflow.wantsItem(6)], [false, true]);
});

test("17.3.2: a grant follows when half of the window is free, and doubles it only after a wait", () => {
  const [inflow, limits] = [{ taken: 0, received: 0, allocated: 0 }, resolveLimits({ streamWindow: 200 * KIB })];
  const credit = new Credit(inflow, new Allowance(new Share(new Ledger(limits, new Memory(limits.memoryMax)))));
  credit.open();
  const limitAfter = (taken, hasWaited) => {
    if (hasWaited) credit.handleWait();
    inflow.taken = inflow.received = taken * KIB;
    credit.handleRead();
    return credit.limit / KIB;
  };
  assert.deepEqual([limitAfter(31), limitAfter(32), limitAfter(64, true), limitAfter(128), limitAfter(192, true)], [64, 96, 192, 256, 392]);
});

for (const [violation, ...contents] of [
  ["data beyond the credit", content(9999, "00"), content(10_000, "00")],
  ["data beyond the end", content(5, "", END), content(5, "00")],
  ["data beyond the end", content(5, "00"), content(5, "", END)],
  ["two different ends", content(5, "", END), content(6, "", END)],
  ["two different ends", content(5, "", END), content(5, "", RESET)],
  ["an end within an item", content(5, "", END), content(0, "00000002 05")],
  ["an end within an item", content(0, "0000", END)],
  ["an item above the size limit", content(0, "00000002 1818"), content(6, "00000003")],
  ["too many gaps", ...Array.from({ length: 4097 }, (_, n) => content(2 * n + 1, "00"))],
]) {
  test(`17.3.5: a violation is ${violation}`, () => {
    const inflow = new Inflow(2);
    assert.deepEqual(contents.map((each) => inflow.handleContent(each, 10_000)), [...contents.slice(1).fill(undefined), violation]);
  });
}

test("17.3.5: data for a complete stream is ignored", () => {
  const inflow = new Inflow(2);
  for (const each of [content(0, "", END), content(0, "00000001 05", RESET)]) assert.equal(inflow.handleContent(each, 10), undefined);
  assert.deepEqual([inflow.poll(), inflow.ending], [undefined, END]);
});

test("17.4.2: segments take a quarter of each cap and a thirty-second of the memory, or one segment", () => {
  const admitted = ({ freeMemory = Infinity, ...limits }) => {
    const flight = new Flight(resolveLimits(limits));
    let count = 0;
    for (; flight.hasRoom(KIB, freeMemory); count++) flight.add(KIB, 0);
    return count;
  };
  assert.deepEqual([{}, { queueMaxCount: 11 }, { queueMaxBytes: 12 * KIB }, { memoryMax: MIB }, { queueMaxBytes: 1 }].map(admitted), [64, 2, 3, 32, 1]);
  assert.deepEqual([{ freeMemory: 480 * KIB }, { freeMemory: 0 }].map(admitted), [10, 1]);
});

test("17.4.3: timely ACKs raise a flight limit that is in use; late ones and disconnects lower it", () => {
  const flight = new Flight(resolveLimits());
  const acked = (size, time) => (flight.handleAck(flight.add(size * KIB, 0), time), flight.limit / KIB);
  const lost = () => (flight.handleDisconnect(), flight.limit / KIB);
  assert.deepEqual([acked(1, 10), acked(64, 70), acked(16, 71), acked(480, 10), acked(16, 21)], [64, 128, 120, 600, 592]);
  assert.equal(flight.segmentBytes, 64 * KIB);
  assert.deepEqual([lost(), lost(), lost(), lost(), lost(), flight.segmentBytes], [64, 32, 16, 8, 8, KIB]);
});
