// Sending over a WebSocket that is full or fails.

import assert from "node:assert/strict";
import { Writable } from "node:stream";
import { test } from "node:test";

import { WebSocket } from "ws";

import { FULL, WebChannel } from "../src/transport/channel.js";
import { member } from "./network.js";
import { settled, virtualTime } from "./scenario.js";

function setUp(t) {
  const socket = { readyState: 1, bufferedAmount: 0, send: ({ length }) => (socket.bufferedAmount += length), close: () => (socket.readyState = 2) };
  return { socket, channel: new WebChannel(socket), advance: virtualTime(t), calls: [] };
}

test("a message wakes the senders of a WebSocket that has drained, without a timer", (t) => {
  const { socket, channel, calls } = setUp(t);
  channel.send(new Uint8Array(FULL));
  for (const n of [1, 2]) channel.drained(() => calls.push(n));
  socket.onmessage({ data: new ArrayBuffer(1) });
  assert.deepEqual(calls, []);
  socket.bufferedAmount -= 1;
  socket.onmessage({ data: new ArrayBuffer(1) });
  assert.deepEqual([calls, setTimeout.clock.countTimers()], [[1, 2], 0]);
});

test("the frames of one turn share a write, up to 16 KiB", async () => {
  const writes = [];
  const stream = new Writable({ writev: (chunks, done) => (writes.push(chunks.map(({ chunk }) => chunk.length)), done()) });
  const channel = new WebChannel({ readyState: 1, send: (frame) => stream.write(frame) }, { stream });
  for (const length of [1, 16_382, 1, 2, 3]) channel.send(new Uint8Array(length));
  assert.deepEqual(writes, [[1, 16_382, 1]]);
  await settled();
  assert.deepEqual(writes, [[1, 16_382, 1], [2, 3]]);
});

test("only a hidden page asks for a message, and not while its last request is in the buffer", async (t) => {
  const { channel, advance, calls } = setUp(t);
  channel.solicit = () => calls.push(channel.written / FULL);
  channel.send(new Uint8Array(FULL));
  channel.drained(assert.fail);
  assert.deepEqual(calls, []);
  globalThis.document = { hidden: true };
  t.after(() => delete globalThis.document);
  for (let n = 0; n < 4; n++) {
    await advance(5);
    channel.send(new Uint8Array(FULL / 4));
  }
  assert.deepEqual(calls, [1, 1.5]);
});

test("after a `send` throws, no frame follows, and the channel closes once its caller has returned", async (t) => {
  const { socket, channel, calls } = setUp(t);
  channel.onclose = (reason) => calls.push(reason);
  t.mock.method(socket, "send", () => assert.fail("out of memory"), { times: 1 });
  for (const length of [1, 2]) channel.send(new Uint8Array(length));
  assert.deepEqual([calls, socket.bufferedAmount, channel.unsent], [[], 0, 3]);
  await settled();
  assert.deepEqual([calls, socket.readyState], [["transport-closed"], 2]);
});

test("a request whose `send` throws is handled once after the reconnect", async (t) => {
  let count = 0;
  const caller = await member(t, undefined, "caller");
  await member(t, `caller@${await caller.listen("ws://127.0.0.1:0")}`, "worker", { abilities: { count: () => ++count } });
  const link = caller.links.get("worker");
  t.mock.method(WebSocket.prototype, "send", () => assert.fail("out of memory"), { times: 1 });
  assert.deepEqual([await link.request("count"), await link.request("count"), link.resumed], [1, 2, true]);
});
