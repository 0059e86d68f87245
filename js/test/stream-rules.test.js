// The rules of streams that need no link (specification, section 17).

import assert from "node:assert/strict";
import { test } from "node:test";

import * as fc from "fast-check";

import { decode, encode } from "../src/wire/cbor.js";
import { Credit } from "../src/streams/credit.js";
import { Flight } from "../src/streams/flight.js";
import { FlightLimit } from "../src/streams/limit.js";
import { Inflow } from "../src/streams/inflow.js";
import { Allowance, Ledger, Share } from "../src/streams/ledger.js";
import { resolveLimits } from "../src/base/limits.js";
import { Memory } from "../src/base/memory.js";
import { Outflow } from "../src/streams/outflow.js";
import { Pages } from "../src/streams/pages.js";
import { BLOCKED, END, RESET, encodeSegment, parseSegment } from "../src/wire/segment.js";

const [KIB, MIB] = [1 << 10, 1 << 20];
const hex = (text) => Uint8Array.fromHex(text.replaceAll(" ", ""));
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
  assert.deepEqual(decode(encode(encodeSegment(segment))), bytes);
  assert.deepEqual(parseSegment(bytes), segment);
});

test("a page that is used again changes no bytes that were taken from it, and shows none of them", () => {
  const [one, other] = [new Pages(), new Pages()];
  const filled = (length, byte) => new Uint8Array(length).fill(byte);
  one.push(filled(100_000, 1), 0);
  const taken = one.take(65_536);
  other.push(filled(65_000, 2), 0);
  other.push(filled(65_000, 3), 65_536);
  assert.deepEqual([taken, one.take(34_464)], [filled(65_536, 1), filled(34_464, 1)]);
  assert.deepEqual([other.take(65_000), other.take(65_000), other.length], [filled(65_000, 2), filled(65_000, 3), 0]);
});

test("17.2.4: a short payload, another type or a number from 2^53 is no segment", () => {
  const withId = (id) => decode(encode(encodeSegment({ ...content(0, ""), id, credit: 0 })));
  assert.equal(parseSegment(withId(2 ** 53 - 1)).id, 2 ** 53 - 1);
  for (const payload of [withId(2 ** 53), new Uint8Array(24), "x".repeat(25), null]) assert.equal(parseSegment(payload), undefined);
});

test("17.2.3: segments that repeat, overlap and arrive out of order give each item once and in order", async () => {
  const step = fc.record({ size: fc.integer({ min: 1, max: 5000 }), isRepeated: fc.boolean(), rank: fc.nat() });
  await fc.assert(fc.property(fc.array(fc.nat(9000)), fc.array(step, { maxLength: 40, size: "max" }), (sizes, steps) => {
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
  assert.deepEqual([outflow.poll(100), outflow.isDue, outflow.wantsItem(100)], [content(0, "000000", BLOCKED), false, false]);
  outflow.handleCredit(5);
  assert.deepEqual([outflow.poll(100), outflow.isDue], [content(3, "01 05", END), false]);
});

test("17.2: only data that ends at the credit has `blocked`, also when it is sent again", () => {
  const outflow = outflowOf([hex("05"), hex("06")], 6);
  const sent = [outflow.poll(5), outflow.poll(5), outflow.poll(5)];
  assert.deepEqual(sent, [content(0, "00000001 05"), content(5, "00", BLOCKED), content(6, "")]);
  outflow.handleLoss(sent[1]);
  assert.deepEqual(outflow.poll(5), sent[1]);
  outflow.handleLoss(sent[1]);
  outflow.handleCredit(7);
  assert.deepEqual(outflow.poll(5), content(5, "00"));
});

test("17.3.2: `blocked` counts once, and only on the last new data", () => {
  const blockedAfter = (...contents) => {
    const inflow = new Inflow(10);
    for (const each of contents) inflow.handleContent(each, 10);
    return [inflow.takeBlocked(), inflow.takeBlocked()];
  };
  assert.deepEqual(blockedAfter(content(1, "00", BLOCKED), content(0, "00"), content(2, "")), [true, false]);
  assert.deepEqual(blockedAfter(content(0, "00", BLOCKED), content(1, "00")), [false, false]);
  assert.deepEqual(blockedAfter(content(0, "00"), content(0, "00", BLOCKED), content(1, "", BLOCKED)), [false, false]);
});

test("unlimited credit does not let unsent items pile up", () => {
  const outflow = outflowOf([hex("05")], 2 ** 53 - 1);
  assert.deepEqual([outflow.wantsItem(5), outflow.wantsItem(6)], [false, true]);
});

/** Returns a function that lets the reader take all up to some KiB, and returns the credit in KiB. */
function reading(streamWindow) {
  const [inflow, limits] = [{ taken: 0, received: 0, allocated: 0, takeBlocked: () => false }, resolveLimits({ streamWindow })];
  const credit = new Credit(inflow, new Allowance(new Share(new Ledger(limits, new Memory(limits.memoryMax)))));
  credit.open();
  return (taken, hasWaited) => {
    if (hasWaited) credit.handleWait();
    inflow.taken = inflow.received = taken * KIB;
    credit.handleRead();
    return credit.limit / KIB;
  };
}

test("17.3.2: a grant follows once 1/32 of the window is free, and also 32 KiB or half of it", () => {
  const [small, large] = [reading(8 * KIB), reading(2 * MIB)];
  assert.deepEqual([small(3), small(4)], [8, 12]);
  assert.deepEqual([large(31), large(32), large(96, true), large(127), large(128)], [64, 96, 224, 224, 256]);
  for (const taken of [256, 512, 1024, 2048]) large(taken, true);
  assert.deepEqual([large(2111), large(2112)], [4096, 4160]);
});

test("17.3.2: the window doubles each time half of it is taken, if the reader has had to wait meanwhile", () => {
  const limitAfter = reading(300 * KIB);
  const windows = [[32, false], [64, true], [96, true], [128, false], [256, false], [384, true]].map(([taken, hasWaited]) => limitAfter(taken, hasWaited) - taken);
  assert.deepEqual(windows, [64, 128, 128, 256, 256, 300]);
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
  const admitted = ({ freeMemory = Infinity, relayWindow = Infinity, ...limits }) => {
    const [flight, segment] = [new Flight(resolveLimits(limits)), { bytes: 512, size: KIB }];
    let count = 0;
    for (; flight.hasRoom(segment, freeMemory, relayWindow); count++) flight.add(segment, 0);
    return count;
  };
  assert.deepEqual([{}, { queueMaxCount: 11 }, { queueMaxBytes: 12 * KIB }, { memoryMax: MIB }, { queueMaxBytes: 1 }].map(admitted), [128, 2, 3, 32, 1]);
  assert.deepEqual([{ freeMemory: 480 * KIB }, { freeMemory: 0 }].map(admitted), [10, 1]);
  assert.deepEqual([{ relayWindow: 5 * KIB }, { relayWindow: 0 }].map(admitted), [5, 1]);
});

/** A limit whose shortest round trip is known. `ack` returns the limit in KiB. */
function measured(roundTrip) {
  const limit = new FlightLimit();
  const ack = (size, sentAt, now, inFlight = Infinity) => (limit.handleAck({ bytes: size * KIB, sentAt }, now, inFlight * KIB), limit.bytes / KIB);
  ack(0, -roundTrip, 0);
  return { limit, ack };
}

test("17.4.3: an ACK raises the limit to what its round's rate carries in two round trips", () => {
  const { ack } = measured(100);
  // The last ACK is of a segment that was sent when the round began, so it begins the next.
  assert.deepEqual([ack(20, 0, 140), ack(40, 0, 160), ack(20, 139, 280), ack(60, 140, 280)], [100, 200, 200, 300]);
});

test("17.4.3: the limit rises to at most 16 times a round's bytes and 16 MiB, and not at a connection's first ACK", () => {
  const { limit, ack } = measured(100);
  assert.deepEqual([ack(8, 0, 100), ack(8, 0, 101), ack(2048, 0, 101)], [128, 256, 16_384]);
  limit.handleDisconnect();
  assert.deepEqual([ack(8, 200, 400), ack(8, 200, 400)], [64, 256]);
});

test("17.4.3: beyond an eighth of a relayed payload, the limit only doubles", () => {
  const { limit, ack } = measured(100);
  limit.handleRelayed(2 * MIB);
  assert.deepEqual([ack(64, 0, 100), ack(256, 100, 200), ack(512, 200, 300)], [256, 512, 1024]);
  limit.handleDirect();
  assert.equal(ack(512, 300, 400), 8192);
});

test("17.4.3: the bytes that the shortest round trip has carried do not count towards the rate", () => {
  const limit = new FlightLimit();
  const ack = (now) => (limit.handleAck({ bytes: 8 * KIB, sentAt: 0 }, now), limit.bytes / KIB);
  assert.deepEqual([100, 110, 120, 130].map(ack), [64, 160, 160, 160]);
});

test("17.4.3: a round lasts at least one tick of the clock", () => {
  const limit = new FlightLimit();
  const ack = () => (limit.handleAck({ bytes: 8 * KIB, sentAt: 0 }, 0), limit.bytes / KIB);
  assert.deepEqual([ack(), ack(), ack()], [64, 256, 384]);
});

test("17.4.3: a limit can rise from below the bytes that the shortest round trip has carried", () => {
  const { ack } = measured(100);
  ack(64, 0, 90);
  assert.deepEqual([ack(2048, 2000, 3000), ack(4, 3000, 3090), ack(4, 3000, 3090)], [8, 8, 128]);
});

test("17.4.3: a late ACK of data that begins a round first lowers the limit to the bytes in flight, or to 512 KiB", () => {
  const { ack } = measured(100);
  const late = (size, sentAt, inFlight) => ack(size, sentAt, sentAt + 201, inFlight);
  const limits = [ack(512, 0, 100), late(0, 2000, 0), late(8, 3000, 1024), late(8, 3000, 8), late(8, 4000, 8)];
  assert.deepEqual(limits, [8192, 8192, 1020, 1016, 508]);
});

test("17.4.3: the first 512 KiB of the limit have 50 ms more than the shortest round trip", () => {
  const { ack } = measured(10);
  assert.deepEqual([ack(40, 0, 20), ack(60, 0, 20), ack(200, 0, 20)], [240, 512, 600]);
  assert.deepEqual([ack(16, 200, 220), ack(200, 200, 221), ack(16, 200, 260), ack(16, 200, 261)], [600, 500, 500, 492]);
});

test("17.4.3: no ACK is late until ten shortest round trips after the first ACK of data", () => {
  const { ack } = measured(100);
  assert.deepEqual([ack(2, 4000, 5000), ack(2, 5000, 5999), ack(2, 5000, 6000), ack(2, 6000, 6200)], [64, 64, 63, 63]);
});

test("17.4.3: a late ACK at the lowest limit replaces the shortest round trip", () => {
  const { ack } = measured(100);
  ack(1, 0, 100);
  assert.deepEqual([ack(200, 10_000, 10_300), ack(1, 11_000, 11_300), ack(2, 12_000, 12_300)], [8, 8, 32]);
});

test("17.4.3: a disconnect halves the limit, to between 8 and 64 KiB", () => {
  const { limit, ack } = measured(100);
  const lost = () => (limit.handleDisconnect(), limit.bytes / KIB);
  assert.deepEqual([ack(64, 0, 100), lost(), lost(), lost(), lost(), lost()], [1024, 64, 32, 16, 8, 8]);
});

test("17.4.7: a loss caps the limit at half of the flight, once in a round and until a disconnect", () => {
  const { limit, ack } = measured(100);
  const lost = (sentAt, now, inFlight) => (limit.handleLoss({ bytes: 0, sentAt }, now, inFlight * KIB), limit.bytes / KIB);
  assert.deepEqual([ack(64, 0, 100), lost(200, 300, 1024), lost(300, 400, 512), lost(301, 401, 512), lost(402, 502, 64)], [1024, 512, 512, 256, 256]);
  assert.deepEqual([lost(402, 502, 65), ack(64, 600, 700)], [64, 68]);
  limit.handleDisconnect();
  assert.deepEqual([ack(0, 700, 800), ack(32, 800, 900)], [34, 512]);
});

test("17.4.7: behind a gateway, an eighth of the places is left to markers, up to 8", () => {
  const filled = (queueMaxCount, isRelayed) => {
    const [flight, segment] = [new Flight(resolveLimits({ queueMaxCount })), { bytes: 1, size: 1 }];
    flight.follow({ isRelayed, largestPayload: Infinity });
    let count = 0;
    for (; flight.hasRoom(segment, Infinity, Infinity); count++) flight.add(segment, 0);
    return [count, flight.hasFreePlace];
  };
  assert.deepEqual([filled(1024, true), filled(64, true), filled(28, true), filled(1024, false)], [[248, true], [14, true], [7, false], [256, false]]);
});

test("17.4.4: a segment carries an eighth of the flight limit or the relay window, between 1 and 64 KiB", () => {
  const flight = new Flight(resolveLimits());
  const sizes = () => [Infinity, 32 * KIB, 0].map((relayWindow) => flight.segmentBytes(relayWindow) / KIB);
  assert.deepEqual(sizes(), [8, 4, 1]);
  for (const bytes of [0, 64 * KIB]) flight.handleAck(flight.add({ bytes, size: bytes }, 0), 100);
  assert.deepEqual(sizes(), [64, 4, 1]);
});
