// A Blob as a job's input, and the option `onuploaded` (specification, section 17.6).

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { openAsBlob } from "node:fs";
import { truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { connect, duplexMethod, uploadMethod } from "../client.js";
import { NApp } from "../nacp.js";
import { Wire, made, native } from "./apps.js";
import { gateway, member, server, tempFolder } from "./network.js";
import { ack, ofType, requestsTo, settled } from "./scenario.js";
import { BLOCKED, END, SEGMENT, WORKER, encodeSegment, parseSegment } from "../src/wire/segment.js";

const PIECE = 32 << 10;
const lengths = async (_, { input }) => (await Array.fromAsync(input)).map(({ length }) => length);

async function linkTo(t, handler, options) {
  const worker = await member(t, undefined, "worker", options);
  worker.stream("work", handler, { takesInput: true });
  return (await member(t)).connect(await worker.listen("127.0.0.1:0"));
}

/** Starts an upload to a peer that grants credit, and acknowledges only what the test says. Resolves once a segment has the flag. */
async function unacknowledged(input, flag, options) {
  const [app, wire, reports] = [made(NApp, "app"), new Wire("server", "app"), []];
  app.open = async () => wire;
  const [link] = await Promise.all([app.connect("server@ws://server"), wire.admit(native("1"))]);
  const job = link.stream("work", {}, { input, onuploaded: (count) => reports.push(count), ...options });
  await settled();
  const [request] = requestsTo(wire, "NApp.stream");
  ack(wire, request.id);
  const start = { flags: WORKER, id: request.payload[0].id, credit: 30_000, offset: 0, data: new Uint8Array() };
  wire.say("signal", { meta: { parentId: SEGMENT, kind: "normal" }, payload: encodeSegment(start) });
  const segments = () => ofType(wire, "signal").filter(({ payload }) => parseSegment(payload)?.data.length > 0);
  await wire.hears(({ payload }) => parseSegment(payload)?.flags & flag);
  const acknowledge = (index) => (ack(wire, segments()[index].id), settled());
  return { job, reports, acknowledge, respond: (meta) => wire.answer(request, null, meta) };
}

test("a Blob arrives in pieces of 32 KiB, and can be sent again", async (t) => {
  const link = await linkTo(t, lengths);
  for (const [size, expected] of [[0, []], [1, [1]], [PIECE, [PIECE]], [9 * PIECE + 1, [...Array(9).fill(PIECE), 1]]]) {
    const input = new Blob([new Uint8Array(size)]);
    for (let round = 0; round < 2; round++) assert.deepEqual(await link.stream("work", {}, { input }).response(), expected);
  }
});

test("the pieces of a Blob fit the receiver's limit, also if the job is created before the first connection", async (t) => {
  const worker = await member(t, undefined, "worker", { limits: { maxMessageBytes: 4000 } });
  worker.stream("work", lengths, { takesInput: true });
  const connection = connect(`worker@${await worker.listen("ws://127.0.0.1:0")}`);
  t.after(() => connection.close());
  assert.deepEqual(await uploadMethod(connection, "work")(new Blob([new Uint8Array(10_000)])), [3997, 3997, 2006]);
});

test("a generated method takes a Blob with or without arguments, and returns bytes on an ArrayBuffer", async (t) => {
  const cat = duplexMethod(await linkTo(t, (_, { input }) => input), "work");
  for (const first of [[], [undefined], [{ name: "a" }]]) {
    const reports = [];
    const job = cat(...first, new File(["abc"], "a.txt"), { onuploaded: (count) => reports.push(count) });
    const items = await Array.fromAsync(job);
    await job.response();
    assert.deepEqual([items, items[0].buffer.constructor, reports], [[Uint8Array.of(97, 98, 99)], ArrayBuffer, [3]]);
  }
});

test("the bytes in a result are a view of an ArrayBuffer, whatever was sent and whichever transport has carried them", async (t) => {
  const worker = await member(t, undefined, "worker", { abilities: { echo: (value) => value } });
  for (const scheme of ["", "ws://"]) {
    const link = await (await member(t)).connect(await worker.listen(`${scheme}127.0.0.1:0`));
    for (const size of [1, 1 << 20]) {
      const { data } = await link.request("echo", { data: new Uint8Array(new SharedArrayBuffer(size)) });
      assert.deepEqual([data.constructor, data.buffer.constructor, data.buffer.resizable, data.length], [Uint8Array, ArrayBuffer, false, size]);
    }
  }
});

test("other sources keep their items, and count their bytes or else their CBOR", async (t) => {
  const link = await linkTo(t, lengths);
  const iterableBlob = Object.assign(new Blob(["ignored"]), { [Symbol.iterator]: () => ["ab"].values() });
  const cases = [[[new Uint8Array(100_000), Uint8Array.of(1), new ArrayBuffer(2)], [100_000, 1, 2], 100_003], [["abc", "d"], [3, 1], 6], [iterableBlob, [2], 3]];
  for (const [input, expected, total] of cases) {
    let last;
    assert.deepEqual([await link.stream("work", {}, { input, onuploaded: (count) => (last = count) }).response(), last], [expected, total]);
  }
});

test("`onuploaded` counts only what the receiver has acknowledged", async () => {
  const { reports, acknowledge } = await unacknowledged(new Blob([new Uint8Array(20_000)]), END);
  assert.deepEqual(reports, []);
  for (const index of [0, 1, 2]) await acknowledge(index);
  assert.deepEqual(reports, [8192 - 7, 16_384 - 7, 20_000]);
});

test("a success stands for the missing ACKs of an input that was transmitted to its end, and a failure does not", async () => {
  const outcomes = [[20_000, { isOk: true }, [20_000]], [20_000, { isOk: false, whyNotOk: "processor-failed" }, []], [200_000, { isOk: true }, []]];
  for (const [size, meta, expected] of outcomes) {
    const { job, reports, respond } = await unacknowledged([new Uint8Array(size)], END | BLOCKED);
    respond(meta);
    await job.response().catch(() => {});
    assert.deepEqual(reports, expected);
  }
});

test("`onuploaded` is not called after the signal has fired", async () => {
  const controller = new AbortController();
  const { job, reports, acknowledge } = await unacknowledged([new Uint8Array(20_000)], END, { signal: controller.signal });
  await acknowledge(0);
  const acknowledging = acknowledge(1);
  controller.abort();
  await Promise.all([acknowledging, acknowledge(2), assert.rejects(job.response(), { name: "AbortError" })]);
  assert.deepEqual(reports, [8192 - 7]);
});

test("`onuploaded` is not called for an empty Blob, and must be a function", async (t) => {
  const link = await linkTo(t, lengths);
  assert.deepEqual(await link.stream("work", {}, { input: new Blob([]), onuploaded: assert.fail }).response(), []);
  assert.throws(() => link.stream("work", {}, { input: [], onuploaded: 1 }), { name: "TypeError", message: "`onuploaded` must be a function" });
});

async function rustWorker(t, app) {
  return app.connect((await server(t, (address) => ["serve", address])).target);
}

async function relayedWorker(t, app) {
  const { target } = await gateway(t);
  (await member(t, target, "worker")).stream("cat", (_, { input }) => input, { takesInput: true });
  await app.connect(target);
  return app.reach("worker");
}

for (const [route, reach] of [["at a Rust worker", rustWorker], ["through a gateway", relayedWorker]]) {
  test(`across cuts ${route}, a Blob arrives once, and the count only rises to its size`, async (t) => {
    const app = await member(t);
    const link = await reach(t, app);
    const [bytes, reports, cuts] = [randomBytes(3e6), [], [1e6, 2e6]];
    function onuploaded(count) {
      reports.push(count);
      if (count >= cuts[0] && cuts.shift()) for (const { channel } of app.links.values()) channel?.close();
    }
    const job = link.stream("cat", {}, { input: new Blob([bytes]), onuploaded });
    assert.ok(Buffer.concat(await Array.fromAsync(job)).equals(bytes));
    await job.response();
    assert.deepEqual([reports, reports.at(-1), cuts], [[...new Set(reports)].sort((one, other) => one - other), 3e6, []]);
  });
}

test("a file that changes during its upload fails the job and the handler's loop", async (t) => {
  const path = join(await tempFolder(t), "file");
  await writeFile(path, new Uint8Array(4 << 20));
  const handler = new EventTarget();
  const link = await linkTo(t, async (_, { input }) => {
    await input.next();
    await truncate(path, 1);
    await Array.fromAsync(input).catch(({ kind }) => handler.dispatchEvent(new Event(kind)));
  });
  const job = link.stream("work", {}, { input: await openAsBlob(path) });
  await Promise.all([once(handler, "reset"), assert.rejects(job.response(), { name: "NotReadableError" })]);
});

test("a Blob that yields less than its size fails the job", async (t) => {
  const input = Object.assign(new Blob(["abc"]), { slice: () => new Blob([]) });
  await assert.rejects((await linkTo(t, lengths)).stream("work", {}, { input }).response(), { kind: "incomplete" });
});
