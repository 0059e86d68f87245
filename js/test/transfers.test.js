// Large messages on slow connections, and followers that have stopped reading.

import assert from "node:assert/strict";
import { test } from "node:test";

import { encode } from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";
import { native } from "./apps.js";
import { RECEIPT, ack, ofType, range, request, requestsTo, responseTo, scenario, settled, virtualTime } from "./scenario.js";

const MIB = 1 << 20;

/** Starts an app that has sent its peer a request with `length` bytes. `pass` lets time go by, and returns why the connection closed. */
async function sending(t, length, options, unsent = 0, info = undefined) {
  const advance = virtualTime(t);
  const { app, connect } = scenario(t, options);
  const wire = Object.assign(await connect(info), { unsent, drained() {} });
  for (const sentinel of ofType(wire, "subscribe")) ack(wire, sentinel.id);
  const link = app.links.get("peer");
  link.request("store", new Uint8Array(length)).catch(() => {});
  const pass = async (seconds) => {
    for (let n = 0; n < seconds; n++) await advance(1000);
    return wire.closed;
  };
  // The connection to a foreign app stays open.
  const stateAfter = (seconds) => pass(seconds).then(() => link.state);
  return { wire, link, pass, stateAfter, connect };
}

test("a message that may be draining from socket buffers gets one ACK timeout for each MiB, up to 8, at a foreign app", async (t) => {
  for (const [length, seconds] of [[100, 10], [2.5 * MIB, 30], [10 * MIB, 80]]) {
    await t.test(`${length} bytes`, async (t) => {
      const { stateAfter } = await sending(t, length, {}, 0, {});
      assert.deepEqual([await stateAfter(seconds - 1), await stateAfter(1)], ["online", "offline"]);
    });
  }
});

for (const [where, unsent, seconds] of [["in socket buffers", 0, 10], ["partly written", 2 * MIB, 12]]) {
  test(`an upload that is ${where} ends a silent connection after ${seconds} s if its peer sends receipts`, async (t) => {
    const { wire, pass } = await sending(t, 10 * MIB, {}, unsent);
    wire.unsent *= 0.75;
    assert.deepEqual([await pass(seconds - 1), await pass(1)], [undefined, "ack-timeout"]);
  });
}

test("receipts keep a partly written upload alive", async (t) => {
  const { wire, pass } = await sending(t, 10 * MIB, {}, MIB);
  for (let n = 0; n < 12; n++) {
    assert.equal(await pass(9), undefined);
    ack(wire, RECEIPT);
  }
  assert.deepEqual([await pass(9), await pass(1)], [undefined, "ack-timeout"]);
});

test("the replay of an upload that timed out does not rely on receipts", async (t) => {
  const { link, pass, connect } = await sending(t, 2.5 * MIB);
  assert.equal(await pass(10), "ack-timeout");
  await connect(native("1"));
  await pass(29);
  assert.equal(link.state, "online");
  await pass(1);
  assert.equal(link.state, "offline");
});

test("an acknowledged transfer gives later messages no extra time", async (t) => {
  const { wire, link, stateAfter } = await sending(t, 5 * MIB, {}, 0, {});
  ack(wire, requestsTo(wire, "store")[0].id);
  link.request("small").catch(() => {});
  assert.deepEqual([await stateAfter(9), await stateAfter(1)], ["online", "offline"]);
});

test("no timeout ends a connection whose socket keeps taking waiting bytes", async (t) => {
  const { wire, pass } = await sending(t, 900_000, { heartbeatInterval: 20_000 }, 900_000);
  for (let n = 0; n < 10; n++) {
    wire.unsent -= 10_000;
    assert.equal(await pass(10), undefined);
  }
  assert.equal(await pass(11), "ack-timeout");
});

test("no timeout ends a connection on which the frames of a message keep arriving", async (t) => {
  const { wire, pass } = await sending(t, 100, { heartbeatInterval: 20_000 });
  const large = frames(new Uint8Array(MIB), 1 << 16);
  for (let n = 0; n < 10; n++) {
    wire.onframe(large.next().value);
    assert.equal(await pass(9), undefined);
  }
  assert.equal(await pass(1), "ack-timeout");
});

test("a message in socket buffers times out only after its last receipt", async (t) => {
  const { wire, pass } = await sending(t, 500_000);
  for (let n = 0; n < 3; n++) {
    assert.equal(await pass(9), undefined);
    ack(wire, RECEIPT);
  }
  assert.deepEqual([await pass(9), await pass(1)], [undefined, "ack-timeout"]);
});

/** Returns the times at which a peer is sent receipts while its messages arrive, one frame every 100 ms. */
async function receiptTimes(t, info, lengths) {
  const advance = virtualTime(t);
  const wire = await scenario(t).connect(info);
  const times = [];
  for (const length of lengths) {
    const message = encode({ v: { major: 2, minor: 1 }, type: "notify", id: "n", from: "peer", to: "app", meta: {}, payload: new Uint8Array(length) });
    for (const frame of frames(message, 10_000)) {
      wire.onframe(frame);
      if (wire.heard.splice(0).some(({ meta }) => meta.parentId === RECEIPT)) times.push(performance.now());
      await advance(100);
    }
  }
  assert.equal(wire.closed, undefined);
  return times;
}

for (const [rule, info, lengths, expected] of [
  ["a slow message gets two receipts a second", native("1"), [175_000], [500, 1000, 1500]],
  ["a foreign app gets no receipts", {}, [175_000], []],
  ["messages that complete quickly get no receipt", native("1"), Array(5).fill(35_000), []],
]) {
  test(rule, async (t) => assert.deepEqual(await receiptTimes(t, info, lengths), expected));
}

/** Starts a keyed job with one caller that reads, and 50 followers whose connections are full. */
async function followed(t, limits) {
  const handler = {};
  const film = (_, context) => new Promise((resolve) => Object.assign(handler, { context, resolve }));
  const { app, connect, warnings } = scenario(t, { jobs: { film }, limits });
  const wire = await connect();
  const id = request(wire, "film", {}, { kind: "event", key: "k" });
  for (const n of range(50)) {
    const follower = await connect(native("1"), `follower-${n}`);
    request(follower, "NApp.join", "film", { kind: "event", key: "k" });
    await settled();
    Object.assign(follower, { unsent: MIB, drained() {} });
  }
  return { app, wire, id, warnings, ...handler };
}

test("stalled followers share one copy of each update and of the result", async (t) => {
  const { app, wire, id, context, resolve } = await followed(t);
  const before = process.memoryUsage().arrayBuffers;
  for (let n = 0; n < 20; n++) context.progress(new Uint8Array(MIB / 2));
  resolve(new Uint8Array(10 * MIB));
  assert.equal((await responseTo(wire, id)).payload.length, 10 * MIB);
  // The values take 20 MiB, and 1000 messages about 1 KiB each.
  assert.equal(Math.floor(app.memory.total / MIB), 21);
  // A copy for each follower would take 1000 MiB.
  assert.ok(process.memoryUsage().arrayBuffers - before < 200 * MIB);
  app.links.forEach((link) => link.drop("peer-gone"));
  assert.equal(app.memory.total, 0);
});

test("stalled followers cost another caller neither an update nor its link", async (t) => {
  const { app, wire, id, context, resolve, warnings } = await followed(t, { memoryMax: 64 * MIB });
  for (let n = 0; n < 60; n++) {
    context.progress(new Uint8Array(MIB));
    await settled();
  }
  resolve(new Uint8Array(4 * MIB));
  await responseTo(wire, id);
  await settled();
  const online = [...app.links.values()].filter(({ state }) => state === "online");
  assert.deepEqual([ofType(wire, "notify").length, online.length, warnings.filter(({ app }) => app === "peer")], [60, 51, []]);
});
