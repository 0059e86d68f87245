// A source arrives whole or fails its job, whether it is a caller's input or a handler's output.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, on, once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import net from "node:net";
import { createInterface } from "node:readline";
import { PassThrough, Readable, Writable } from "node:stream";
import { test } from "node:test";

import { pair, until } from "./apps.js";
import { settled } from "./scenario.js";

const INCOMPLETE = { kind: "incomplete" };
const letters = () => Readable.from(["a", "b", "c"]);
const webLetters = () => Readable.toWeb(letters());
const join = async (items) => (await Array.fromAsync(items)).map((item) => Buffer.from(item)).join("");

/** `upload` resolves with the text that the handler has read. Its job is queued, and so has no credit, until `start` is called. */
async function queued() {
  const { worker, link } = await pair();
  worker.stream("join", (_, { input }) => join(input), { takesInput: true, atMost: 1 });
  const upload = (input) => link.stream("join", {}, { input }).response();
  const first = new PassThrough();
  upload(first);
  return { worker, link, upload, start: () => first.end() };
}

/** Like `queued`, without the wait. `download` resolves with the text of a handler's output. */
async function running() {
  const { worker, link, upload, start } = await queued();
  start();
  return { upload, download: (output) => (worker.stream("output", () => output), join(link.stream("output"))) };
}

async function listen(t, server) {
  server.on("connection", (socket) => t.after(() => socket.destroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return { host: "127.0.0.1", port: server.address().port };
}

/** Starts an HTTP request whose body is not complete yet. */
async function post(t, start) {
  const server = http.createServer();
  const client = net.connect(await listen(t, server)).on("error", () => {}).resume();
  client.write(`POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${start.length + 1}\r\n\r\n${start}`);
  const [request, response] = await once(server, "request");
  return { client, request, respond: () => once(response.end(), "finish") };
}

async function* wrap(items) {
  yield* items;
}

for (const [name, inputOf] of Object.entries({
  "by itself": (stdout) => stdout,
  "through its iterator": (stdout) => stdout.iterator(),
  "in `Readable.toWeb`": (stdout) => Readable.toWeb(stdout),
  "in `Readable.from` a generator": (stdout) => Readable.from(wrap(stdout)),
})) {
  test(`the output of a child that exits before the job starts arrives ${name}`, async () => {
    const { upload, start } = await queued();
    const child = spawn(process.execPath, ["-p", "'abc'"]);
    const text = upload(inputOf(child.stdout));
    await once(child, "exit");
    start();
    assert.equal(await text, "abc\n");
  });
}

test("a Node stream arrives whole although a listener, a pipe or `resume` would make it flow", async () => {
  const { upload, start } = await queued();
  const [seen, copy, inputs] = [[], new PassThrough(), [letters(), letters(), letters()]];
  inputs[0].on("data", (item) => seen.push(item));
  inputs[1].pipe(copy);
  const texts = Promise.all(inputs.map(upload));
  inputs[2].resume();
  await settled();
  start();
  assert.deepEqual([await texts, seen, await join(copy)], [["abc", "abc", "abc"], ["a", "b", "c"], "abc"]);
});

test("a queued job does not drain a Node stream", async () => {
  const { upload, start } = await queued();
  let reads = 0;
  const text = upload(new Readable({ objectMode: true, highWaterMark: 1, read() { this.push(++reads > 5 ? null : "a"); } }));
  await settled();
  const readsWhileQueued = reads;
  start();
  assert.deepEqual([readsWhileQueued, await text], [2, "aaaaa"]);
});

test("lines, events and a socket's bytes that precede the job's start arrive", async (t) => {
  const { upload, start } = await queued();
  const server = net.createServer();
  const socket = net.connect(await listen(t, server));
  const [lines, emitter] = [createInterface(Readable.from(["a\nb\nc"])), new EventEmitter()];
  const texts = Promise.all([lines, on(emitter, "byte", { close: ["end"] }), socket].map(upload));
  emitter.emit("byte", 97);
  emitter.emit("end");
  await Promise.all([once(lines, "close"), once(server, "connection").then(([peer]) => once(peer.end("abc"), "finish"))]);
  start();
  assert.deepEqual(await texts, ["abc", "a", "abc"]);
});

test("the body of an HTTP request arrives although the response precedes the job's start", async (t) => {
  for (const length of [1, 100_000]) {
    const { upload, start } = await queued();
    const { client, request, respond } = await post(t, "a".repeat(length));
    await until(() => request.readableLength >= Math.min(length, request.readableHighWaterMark));
    const text = upload(request);
    await respond();
    client.write("b");
    start();
    assert.equal((await text).length, length + 1);
  }
});

test("a Node stream that is destroyed before the job starts fails it with the cause", async () => {
  const { upload, start } = await queued();
  const inputs = [letters().destroy(), letters(), letters()];
  const codes = Promise.all(inputs.map((input) => upload(input).catch(({ code }) => code)));
  inputs[1].destroy();
  inputs[2].destroy(Object.assign(new Error("disk"), { code: "EIO" }));
  start();
  assert.deepEqual(await codes, ["ERR_STREAM_PREMATURE_CLOSE", "ERR_STREAM_PREMATURE_CLOSE", "EIO"]);
});

test("an HTTP body that is cut short fails the job", async (t) => {
  const { upload } = await running();
  const { client, request } = await post(t, "a");
  client.destroy();
  await assert.rejects(upload(request), { code: "ECONNRESET" });
  const server = http.createServer((_, response) => response.write("a"));
  const { body } = await fetch(`http://127.0.0.1:${(await listen(t, server)).port}`);
  server.closeAllConnections();
  await assert.rejects(upload(body), { message: "terminated" });
});

for (const event of ["request", "stream"]) {
  test(`an HTTP/2 ${event} that is cut short fails the job, unlike a complete one`, async (t) => {
    const { upload } = await running();
    const server = http2.createServer();
    const socket = net.connect(await listen(t, server));
    const session = http2.connect("http://127.0.0.1", { createConnection: () => socket }).on("error", () => {});
    const send = () => session.request({ ":method": "POST" }).on("error", () => {});
    send().end("a");
    assert.equal(await upload((await once(server, event))[0]), "a");
    send().write("a");
    const text = upload((await once(server, event))[0]);
    socket.destroy();
    await assert.rejects(text);
  });
}

/** Resolves with the source once it has been used. */
const used = async (source, use) => (await use(source), source);
const unfinished = (text) => used(new PassThrough(), (stream) => stream.write(text));

for (const [name, create] of Object.entries({
  "a Node stream that was read to its end": () => used(letters(), Array.fromAsync),
  "a Node stream that has been flowing": async () => (await used(await unfinished("a"), (stream) => once(stream, "data"))).end(),
  "a Node stream that a full pipe has paused": () => used(letters(), (stream) => {
    stream.pipe(new Writable({ highWaterMark: 1, write() {} }));
    return once(stream, "pause");
  }),
  "the output of a child that has exited": async () => (await used(spawn(process.execPath, ["-p", "1"]), (child) => once(child, "close"))).stdout,
  "an HTTP request that has been answered": async (t) => {
    const { client, request, respond } = await post(t, "");
    await respond();
    client.write("a");
    return request;
  },
  "a readline interface that has emitted a line": async () => used(createInterface(await unfinished("a\n")), (lines) => once(lines, "line")),
  "a readline interface that has closed": () => used(createInterface(letters()), (lines) => once(lines, "close")),
  "a ReadableStream that was read to its end": () => used(webLetters(), Array.fromAsync),
  "a ReadableStream that was cancelled": () => used(new Response("abc").body, (stream) => stream.cancel()),
  "a ReadableStream that has ended with its header": () => used(
    new ReadableStream({ start: (controller) => (controller.enqueue("a"), controller.close()) }),
    async (stream) => (await used(stream.getReader(), (reader) => reader.read())).releaseLock(),
  ),
  "the iterator of a Node stream that was read to its end": async () => (await used(letters(), Array.fromAsync)).iterator(),
})) {
  test(`${name} fails the job`, async (t) => {
    const { upload, download } = await running();
    await assert.rejects(upload(await create(t)), { name: "StreamError", ...INCOMPLETE });
    await assert.rejects(download(await create(t)), { name: "RequestError", ...INCOMPLETE });
  });
}

test("an empty source that has ended is complete", async () => {
  const { upload } = await running();
  const inputs = [
    await used(Readable.from([]), Array.fromAsync),
    await used(createInterface(Readable.from([])), (lines) => once(lines, "close")),
    new ReadableStream({ start: (controller) => controller.close() }),
  ];
  assert.deepEqual(await Promise.all(inputs.map(upload)), ["", "", ""]);
});

test("the rest of a source arrives after the program has read its start", async () => {
  const { upload } = await running();
  const inputs = [
    await used(letters(), (stream) => once(stream, "readable").then(() => stream.read())),
    await used(createInterface(Readable.from(["a\nb\nc"])), (lines) => Promise.all([lines[Symbol.asyncIterator]().next(), once(lines, "close")])),
    await used(webLetters(), async (stream) => (await used(stream.getReader(), (reader) => reader.read())).releaseLock()),
    await used(wrap("abc"), (items) => items.next()),
  ];
  assert.deepEqual(await Promise.all(inputs.map(upload)), ["bc", "bc", "bc", "bc"]);
});

test("a second reader of a Node stream fails the job", async () => {
  const { upload, start } = await queued();
  const input = letters();
  const text = upload(input);
  await Array.fromAsync(input);
  start();
  await assert.rejects(text, INCOMPLETE);
});

test("two jobs do not divide a stream between them", async () => {
  const { upload } = await running();
  const [input, web] = [letters(), webLetters()];
  const texts = [input, input, web].map((each) => upload(each).catch(({ kind }) => kind));
  assert.throws(() => upload(web), TypeError);
  assert.deepEqual(await Promise.all(texts), ["abc", "incomplete", "abc"]);
});

test("a Node stream with its own iterator may join chunks", async () => {
  const { upload } = await running();
  const input = Object.assign(letters(), { async *[Symbol.asyncIterator]() { yield join(this.iterator()); } });
  assert.equal(await upload(input), "abc");
});

test("a retry fails with an iterator that an earlier job has closed or exhausted, but not with an array", async () => {
  const { link, upload, start } = await queued();
  start();
  const [closed, exhausted, array] = [wrap("a"), ["a"].values(), ["a"]];
  await assert.rejects(link.stream("missing", {}, { input: closed }).response(), { kind: "not-found" });
  for (const input of [exhausted, array, array]) assert.equal(await upload(input), "a");
  for (const input of [closed, exhausted]) await assert.rejects(upload(input), INCOMPLETE);
});

test("a retry fails with an iterator without `return` only if an earlier job has taken items from it", async () => {
  const { worker, link, upload, start } = await queued();
  start();
  worker.stream("fail", (_, { input }) => input.next().then(() => Promise.reject(new Error("disk"))), { takesInput: true });
  const [partial, untouched] = [["a", new Promise(() => {}), "c"].values(), ["a"].values()];
  await assert.rejects(link.stream("fail", {}, { input: partial }).response());
  await assert.rejects(upload(partial), INCOMPLETE);
  await assert.rejects(link.stream("missing", {}, { input: untouched }).response());
  assert.equal(await upload(untouched), "a");
});

test("a queue that is its own iterator may be empty for a later job", async () => {
  const { upload } = await running();
  const items = ["a"];
  const queue = { [Symbol.iterator]: () => queue, next: () => ({ done: items.length === 0, value: items.shift() }) };
  assert.deepEqual([await upload(queue), await upload(queue)], ["a", ""]);
});

test("a job that never starts takes nothing from a generator, a ReadableStream or a Node stream's iterator", async () => {
  const { link } = await pair();
  for (const inputOf of [wrap, (items) => ReadableStream.from(items), (items) => items.iterator({ destroyOnReturn: false })]) {
    const stream = letters();
    await assert.rejects(link.stream("missing", {}, { input: inputOf(stream) }).response());
    await settled();
    assert.equal(await join(stream.pipe(new PassThrough())), "abc");
  }
});

test("a child closes although the job with its iterator never starts", async () => {
  const { link, start } = await queued();
  const child = spawn(process.execPath, ["-p", "1"]);
  const [closed, job] = [once(child, "close"), link.stream("join", {}, { input: child.stdout.iterator() })];
  await once(child, "exit").then(settled);
  await Promise.all([job.abort(), closed]);
  start();
});

test("a new readline interface sends the lines after a header", async () => {
  const { upload } = await running();
  const input = new PassThrough().end("ab\nc");
  await once(input, "readable");
  input.read(1);
  assert.equal(await upload(createInterface({ input })), "bc");
});

test("an encoding and a listener that are set just after a stream is passed apply to its buffered data", async () => {
  const { upload } = await running();
  const [input, seen] = [new PassThrough().end("a"), []];
  const text = upload(input);
  input.setEncoding("hex").on("data", (item) => seen.push(item));
  assert.deepEqual([await text, seen], ["61", ["61"]]);
});

test("an HTTP body that is discarded after its iterator was passed fails the job", async (t) => {
  const { upload, start } = await queued();
  const { client, request, respond } = await post(t, "a".repeat(100_000));
  await until(() => request.readableLength >= request.readableHighWaterMark);
  const text = upload(request.iterator());
  await respond();
  client.write("b");
  start();
  await assert.rejects(text, INCOMPLETE);
});

test("an array that is emptied before it is read fails the job", async () => {
  const { upload } = await running();
  const input = ["a"];
  const text = upload(input);
  input.length = 0;
  await assert.rejects(text, INCOMPLETE);
});

test("a Blob, a Response or a stream is not sent as an empty object", async () => {
  const { upload, download } = await running();
  const expected = { message: /cannot be sent as one value/ };
  for (const value of [new Blob(["a"]), new Response("a"), webLetters()]) await assert.rejects(upload([value]), expected);
  await assert.rejects(download(new Blob(["a"])), expected);
});

for (const method of ["stream", "run"]) {
  test(`an item for \`${method}\` is copied before a pause, during which its source may reuse the buffer`, async () => {
    const { worker, link } = await pair();
    const [output, buffer] = [new PassThrough({ objectMode: true }), Buffer.from("a")];
    worker.stream("output", () => output);
    const job = link[method]("output");
    await job.pause();
    output.end(buffer);
    await settled();
    buffer.write("b");
    await job.resume();
    assert.equal(await join(job), "a");
  });
}
