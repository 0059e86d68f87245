// Streams through the public API (specification, section 17).

import assert from "node:assert/strict";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import { PassThrough, Readable } from "node:stream";
import { test } from "node:test";

import { NApp, RequestError } from "../nacp.js";
import { CANCEL, END, RESET, SEGMENT, STOP, WORKER, encodeSegment, parseSegment } from "../src/wire/segment.js";
import { Wire, WireApp, dialled, made, native, never, pair, until } from "./apps.js";
import { FieldApp } from "./field.js";
import { ack, ofType, responseTo, settled } from "./scenario.js";

const MIB = 1 << 20;
const TAKES_INPUT = { takesInput: true };
const UNSUPPORTED = { reason: "processor-rejected", kind: "unsupported" };
/** With its CBOR head and its length, it takes 1 KiB of a window. */
const KIB_ITEM = "x".repeat(1017);
const FIVE = [0, 0, 0, 1, 5];

function gate() {
  const { promise, resolve } = Promise.withResolvers();
  return Object.assign(promise, { open: resolve });
}

/** An endless source that counts its items, and has a promise that it is `closed`. */
function endless() {
  const source = Object.assign((function* () {
    try {
      for (;;) yield (source.count++, KIB_ITEM);
    } finally {
      source.closed.open();
    }
  })(), { count: 0, closed: gate() });
  return source;
}

/** A source whose read never completes. */
function idle() {
  const closed = gate();
  return Object.assign(new ReadableStream({ pull: never, cancel: closed.open }), { closed });
}

/** Returns the items of a stream that must throw, followed by the cause. */
async function truncated(stream) {
  const items = [];
  try {
    for await (const item of stream) items.push(item);
  } catch (error) {
    return [...items, error.kind ?? error.reason ?? error.message];
  }
  assert.fail("the stream looked complete");
}

/** Two apps. The worker has `cat`, and the handler as `work`. */
async function serving(handler, options, ...settings) {
  const apps = await pair(...settings);
  apps.worker.stream("cat", (_, { input }) => input, TAKES_INPUT);
  if (handler) apps.worker.stream("work", handler, options);
  return apps;
}

function saySegment(wire, { flags = 0, id = 7, credit = 0, offset = 0, data = [] }) {
  wire.say("signal", { meta: { parentId: SEGMENT, kind: "normal" }, payload: encodeSegment({ flags, id, credit, offset, data }) });
}

const hearsSegment = (wire, matches = () => true) => wire.hears(({ meta, payload }) => meta.parentId === SEGMENT && matches(parseSegment(payload)));

/** A worker with a running `cat` or a substitute, whose caller the test is. */
async function wiredWorker(handler = (_, { input }) => input, options = TAKES_INPUT) {
  const [worker, wire] = [made(NApp, "worker"), new Wire("caller", "worker")];
  worker.stream("cat", handler, options);
  await wire.register(worker, native("1"));
  const open = (header, meta) => {
    const id = wire.say("request", { meta: { kind: "event", target: "NApp.stream", ...meta }, payload: [{ name: "cat", id: 7, credit: 100, ...header }, {}] });
    return wire.hears(({ type, meta }) => type === "response" && meta.parentId === id);
  };
  const response = open();
  return { worker, wire, open, response, first: await hearsSegment(wire) };
}

/** A job whose worker the test is. */
async function wiredJob(options) {
  const apps = await dialled();
  const job = apps.link.stream("work", {}, options);
  const request = await apps.wire.hears(({ meta }) => meta.target === "NApp.stream");
  return { ...apps, job, request, say: (fields) => saySegment(apps.wire, { flags: WORKER, id: request.payload[0].id, ...fields }) };
}

test("any kind of iterable is an input", async () => {
  const { link } = await serving();
  const items = [1, "two", { three: Uint8Array.of(3) }];
  const sources = [items, items.map(async (item) => item), Readable.from(items), Readable.toWeb(Readable.from(items)), link.stream("cat", {}, { input: items })];
  for (const input of sources) assert.deepEqual(await Array.fromAsync(link.stream("cat", {}, { input })), items);
  assert.deepEqual(await Array.fromAsync(link.stream("cat", {}, { input: [] })), []);
  for (const input of ["text", Uint8Array.of(1), 5, null]) assert.throws(() => link.stream("cat", {}, { input }), TypeError);
});

test("17.6.5: a forgotten input fails both sides", async () => {
  let seen;
  const { link } = await serving(async (_, { input }) => void (seen = await truncated(input)), TAKES_INPUT);
  await assert.rejects(link.stream("work").response(), { name: "TypeError", message: /'work' reads a stream: pass the option `input`/ });
  assert.deepEqual(seen, ["reset"]);
});

test("output, progress and the result are separate", async () => {
  const { link } = await serving(async function* (argument, { progress, headers }) {
    progress("half");
    yield* [argument, headers.h];
    return "done";
  });
  const job = link.stream("work", 1, { headers: { h: "2" } });
  assert.deepEqual(await Promise.all([job.response(), Array.fromAsync(job), Array.fromAsync(job.progress)]), ["done", [1, "2"], ["half"]]);
});

test("both streams flow at once, and concurrent reads keep their order", async () => {
  const { link } = await serving();
  const input = new PassThrough({ objectMode: true });
  const output = link.stream("cat", {}, { input })[Symbol.asyncIterator]();
  for (const [n, read] of [output.next(), output.next(), output.next()].entries()) {
    input.write(n);
    assert.deepEqual(await read, { done: false, value: n });
  }
  input.end();
  assert.equal((await output.next()).done, true);
});

test("17: each item arrives once and in order across reconnects", async () => {
  const { link, caller } = await serving();
  const [input, output] = [Array.from({ length: 3000 }, (_, n) => n + KIB_ITEM), []];
  for await (const item of link.stream("cat", {}, { input })) if (output.push(item) % 1000 === 1) caller.cut();
  assert.deepEqual(output, input);
});

test("17.1.2: a queued job reads no input", async () => {
  const start = gate();
  const { link } = await serving((_, { input }) => start.then(() => input.next()), { takesInput: true, atMost: 1 });
  const input = endless();
  const [, queued] = [link.stream("work"), link.stream("work", {}, { input })];
  assert.deepEqual([(await link.jobs()).map(({ name, state }) => `${name} ${state}`), input.count], [["work runs", "work waits"], 0]);
  start.open();
  assert.equal((await queued.response()).value, KIB_ITEM);
});

test("17.1.3: a transmitted request is not replayed to a new instance", async () => {
  const { caller, wire, job } = await wiredJob();
  const outcome = truncated(job);
  wire.cut();
  const next = await caller.dials();
  await next.admit(native("2", { instance: "2" }));
  assert.deepEqual([await outcome, next.heard.filter(({ meta }) => meta.target === "NApp.stream")], [["session-lost"], []]);
});

test("17.1.4: a request that does not fit its handler is refused", async () => {
  const { link } = await serving(assert.fail, {}, { jobs: { plain: assert.fail }, hubs: ["caller"] });
  for (const options of [{ key: "k" }, { priority: 1 }]) assert.throws(() => link.stream("cat", {}, options), TypeError);
  await assert.rejects(link.stream("plain").response(), UNSUPPORTED);
  await assert.rejects(link.run("cat").response(), UNSUPPORTED);
  await assert.rejects(link.run("work", {}, { key: "k" }).response(), UNSUPPORTED);
  await assert.rejects(link.run("NApp.attempt", [{ name: "work", number: 1 }, {}], { key: "k" }).response(), UNSUPPORTED);
  const { open } = await wiredWorker();
  assert.equal((await open({ id: 8 }, { key: "k" })).payload.kind, "unsupported");
  assert.equal((await open({ id: 2n ** 53n })).meta.whyNotOk, "malformed");
  assert.equal((await open({ id: 7 })).payload.kind, "violation");
});

test("17.1.5: a refusal means `unsupported` unless it was understood", async () => {
  for (const [whyNotOk, payload, expected] of [
    ["no-processor", {}, "unsupported"],
    ["forbidden", {}, "unsupported"],
    ["processor-failed", { kind: "not-found" }, "unsupported"],
    ["forbidden", { isUnderstood: true }, "forbidden"],
  ]) {
    const input = idle();
    const { wire, job, request } = await wiredJob({ input });
    wire.answer(request, payload, { isOk: false, whyNotOk });
    assert.deepEqual(await truncated(job), [expected]);
    await input.closed;
  }
  const { link } = await serving(() => Promise.reject({ kind: "not-found" }));
  for (const name of ["missing", "work"]) assert.deepEqual(await truncated(link.stream(name)), ["not-found"]);
});

test("a refusal that nobody awaits raises a warning", async () => {
  const { link, caller } = await serving();
  link.stream("missing");
  assert.equal((await new Promise((resolve) => (caller.onwarning = resolve))).reason, "not-accepted");
});

test("a handler that reads undeclared input is told which option it lacks", async () => {
  const { link } = await serving((_, { input }) => input);
  await assert.rejects(link.stream("work").response(), { message: "this handler has no input: add it with the option `takesInput: true`" });
});

test("17.1.6: a plain caller reads the output as parts, one at a time", async () => {
  const output = endless();
  const { link } = await serving(() => output);
  const job = link.run("work");
  assert.equal((await job.next()).value, KIB_ITEM);
  await Array.fromAsync(link.stream("cat", {}, { input: [] }));
  assert.equal(output.count, 2);
  await Promise.all([job.abort(), output.closed]);
  await assert.rejects(job.response(), { kind: "aborted" });
});

test("17.1.6: a foreign caller reads the output as progress, also beyond the backlog's cap", async () => {
  const { address } = await serving(() => [1, 2, 3].values(), {}, { limits: { queueMaxCount: 1 } });
  const job = (await made(FieldApp, "foreign").connect(`worker@${address}`)).run("work");
  assert.deepEqual([await Array.fromAsync(job), await job.response()], [[1, 2, 3], null]);
});

test("17.1.5: the success of a foreign app is not an empty output", async () => {
  const caller = made(WireApp, "caller");
  const connecting = caller.connect("worker@worker");
  const wire = await caller.dials();
  await wire.admit({ isGateway: false, decl: { events: [], abilities: [] } });
  const job = (await connecting).stream("any");
  wire.answer(await wire.hears(({ meta }) => meta.target === "NApp.stream"));
  await assert.rejects(Array.fromAsync(job), { kind: "unsupported" });
});

test("17.2.1: the caller's first segment follows the worker's, and small items share it", async (t) => {
  const { wire, say } = await wiredJob({ input: [5, 5] });
  await new Promise(setImmediate);
  assert.deepEqual(wire.heard.filter(({ type }) => type === "signal"), []);
  // A producer gives way after a millisecond, which would divide the segment.
  t.mock.method(performance, "now", () => 0);
  say({ credit: 100 });
  const { flags, credit, data } = parseSegment((await hearsSegment(wire)).payload);
  assert.deepEqual([flags, credit, [...data]], [END, 65_536, [...FIVE, ...FIVE]]);
});

test("17.2.4: a caller responds to an unknown id with cancel", async () => {
  const { wire } = await dialled();
  saySegment(wire, { id: 6 });
  saySegment(wire, { id: 7, flags: WORKER });
  const { id, flags } = parseSegment((await hearsSegment(wire)).payload);
  assert.deepEqual([id, flags], [7, CANCEL]);
});

test("17.3.1: a stream that nobody reads stops its source after one window, and delays no other", async () => {
  const [input, output] = [endless(), endless()];
  const { link } = await serving(() => output, TAKES_INPUT);
  link.stream("work", {}, { input });
  await until(() => input.count >= 64 && output.count >= 64);
  assert.deepEqual([await Array.fromAsync(link.stream("cat", {}, { input: [1] })), input.count, output.count], [[1], 64, 64]);
});

test("17.3.3: an item may have the receiver's maximum size, and a larger one fails its job", async () => {
  const settings = { limits: { maxMessageBytes: MIB } };
  const [largest, tooLarge] = ["x".repeat(MIB - 5), "x".repeat(MIB - 4)];
  const { link } = await serving(() => [1, tooLarge].values(), {}, settings, settings);
  assert.deepEqual(await truncated(link.stream("cat", {}, { input: [largest, tooLarge] })), [largest, "too-large"]);
  assert.deepEqual(await truncated(link.stream("work")), [1, "too-large"]);
});

test("17.7.6: items of half the memory take turns", async () => {
  const settings = { limits: { memoryMax: 2 * MIB } };
  const { link } = await serving(undefined, {}, settings, settings);
  const input = [new Uint8Array(MIB - 5)];
  assert.deepEqual(await Promise.all([1, 2, 3].map(() => Array.fromAsync(link.stream("cat", {}, { input })))), [input, input, input]);
});

test("17.7.3: streams that nobody reads cause no eviction, and leave memory for one that is read", async () => {
  const { link } = await serving(endless, {}, {}, { limits: { memoryMax: 4 * MIB } });
  for (let n = 0; n < 100; n++) link.stream("work");
  const input = [new Uint8Array(MIB / 4)];
  assert.deepEqual(await Array.fromAsync(link.stream("cat", {}, { input })), input);
});

test("17.7.8: a caller at its memory limit refuses the next stream, and keeps its link", async () => {
  const { link } = await serving(endless, {}, {}, { limits: { memoryMax: MIB } });
  const jobs = Array.from({ length: 48 }, () => link.stream("work"));
  const input = idle();
  const refused = [link.stream("cat", {}, { input }), ...Array.from({ length: 1000 }, () => link.stream("cat", {}, { input: [] }))];
  const errors = await Promise.all(refused.map((job) => Array.fromAsync(job).catch(({ reason, payload }) => `${reason} ${payload?.isUnavailable}`)));
  assert.deepEqual(new Set(errors), new Set(["processor-rejected true"]));
  await input.closed;
  for (const job of jobs) assert.equal((await job[Symbol.asyncIterator]().next()).value, KIB_ITEM);
  await jobs[0].abort();
  await assert.rejects(jobs[0].response(), { kind: "aborted" });
  assert.deepEqual(await Array.fromAsync(link.stream("cat", {}, { input: [1] })), [1]);
});

test("17.3.5: a violation or an undecodable item fails the handler's job, and leaves the link", async () => {
  for (const [segment, kind] of [[{ offset: 65_536, data: [0] }, "violation"], [{ data: [0, 0, 0, 1, 0x18] }, "undecodable"]]) {
    const { wire, response } = await wiredWorker();
    saySegment(wire, segment);
    assert.deepEqual([(await response).payload.kind, wire.closed], [kind, undefined]);
  }
});

test("17.3.5: an undecodable item fails a handler that ignores it", async () => {
  const { wire, response } = await wiredWorker((_, { input }) => truncated(input));
  saySegment(wire, { data: [0, 0, 0, 1, 0x18] });
  assert.equal((await response).payload.kind, "undecodable");
});

test("17.3.5: a caller cancels a worker that exceeds its credit", async () => {
  const { wire, job, say } = await wiredJob();
  say({ data: FIVE });
  say({ offset: 65_536, data: [0] });
  assert.deepEqual(await truncated(job), [5, "violation"]);
  await hearsSegment(wire, ({ flags }) => flags === CANCEL);
});

test("17: a success does not complete an output with a gap or half an item", async () => {
  for (const rest of [{ offset: 10, data: FIVE }, { offset: 5, data: [0] }]) {
    const { wire, job, request, say } = await wiredJob();
    say({ data: FIVE });
    say(rest);
    wire.answer(request);
    assert.deepEqual([await truncated(job), await truncated(job)], [[5, "violation"], ["violation"]]);
  }
});

test("17.5.1: a source that throws resets the input after its items, and the caller receives its error", async () => {
  let read;
  const { link } = await serving(async (_, { input }) => void (read = await truncated(input)), TAKES_INPUT);
  const input = (function* () {
    yield* [1, 2];
    throw new Error("disk");
  })();
  const job = link.stream("work", {}, { input });
  assert.deepEqual([await truncated(job), read], [["disk"], [1, 2, "reset"]]);
  assert.equal(await link.controlJob({ id: job.id }, "abort"), "failed");
  await assert.rejects(link.stream("cat", {}, { input: createReadStream(new URL("missing", import.meta.url)) }).response(), { code: "ENOENT" });
});

test("17.5.2: the items of a handler precede its failure, also beyond the window", async () => {
  const large = "x".repeat(MIB);
  const { link } = await serving(async function* () {
    yield* [large, 2];
    throw new Error("on purpose");
  });
  assert.deepEqual(await truncated(link.stream("work")), [large, 2, "processor-failed"]);
});

test("17.5.2: a failure waits until the caller has sent or acknowledged a segment", async () => {
  const acknowledge = (wire, { id }) => wire.say("ack", { meta: { parentId: id } });
  for (const confirm of [acknowledge, (wire) => saySegment(wire, {}), (wire) => saySegment(wire, { flags: CANCEL })]) {
    const { wire, response, first } = await wiredWorker(() => assert.fail("on purpose"));
    assert.equal(await Promise.race([response, new Promise((resolve) => setImmediate(resolve))]), undefined);
    confirm(wire, first);
    assert.equal((await response).meta.whyNotOk, "processor-failed");
  }
});

test("17.5.2: a waiting failure ends with its link, and a success does not wait", async () => {
  const { wire, worker, open } = await wiredWorker(() => assert.fail("on purpose"));
  worker.stream("five", () => 5);
  assert.equal((await open({ name: "five", id: 8 })).payload, 5);
  wire.say("unregister");
  assert.equal(await worker.drain(), true);
});

const segmentsOf = (wire) => wire.heard.filter(({ meta }) => meta.parentId === SEGMENT);
const hasEnd = (wire) => segmentsOf(wire).some(({ payload }) => parseSegment(payload).flags & END);
const abortOn = (wire, parentId) => wire.say("signal", { meta: { parentId, kind: "abort" } });

/** Lets a handler give way, and its segments leave. */
async function flushed() {
  for (let turn = 0; turn < 8; turn++) await settled();
}

test("17.5.2: `end` completes the output before the response, whatever that says", async () => {
  const { wire, job, request, say } = await wiredJob();
  say({ flags: WORKER | STOP | END, offset: 5, data: FIVE });
  say({ flags: WORKER | STOP, data: FIVE });
  assert.deepEqual(await Array.fromAsync(job), [5, 5]);
  const late = await wiredJob();
  late.say({ flags: WORKER | STOP | END, data: FIVE });
  late.wire.answer(late.request, { error: "lost" }, { isOk: false, whyNotOk: "processor-failed" });
  await assert.rejects(late.job.response(), { message: "lost" });
  wire.answer(request, "done");
  assert.deepEqual([await job.response(), await Array.fromAsync(late.job)], ["done", [5]]);
});

test("17.5.2: after `end`, neither leaving the loop nor the end of a watch sends a signal", async () => {
  const { wire, link, job, say } = await wiredJob();
  say({ flags: WORKER | STOP | END, data: [...FIVE, ...FIVE] });
  for await (const item of job) if (item === 5) break;
  const watch = link.watch("level");
  const { payload: [{ id }] } = await wire.hears(({ payload }) => payload?.[0]?.name === "level");
  say({ id, flags: WORKER | STOP | END, data: FIVE });
  assert.deepEqual(await Array.fromAsync(watch), [5]);
  await flushed();
  assert.deepEqual(ofType(wire, "signal"), []);
});

test("17.5.2: an `end` within an item, after a gap or with `reset` does not complete the output", async () => {
  for (const [rest, isOk, cause] of [
    [{ flags: END, offset: 5, data: [0] }, true, "violation"],
    [{ flags: END, offset: 10 }, true, "violation"],
    [{ flags: END | RESET, offset: 5 }, false, "processor-failed"],
  ]) {
    const { wire, job, request, say } = await wiredJob();
    const outcome = truncated(job);
    say({ flags: WORKER | STOP, data: FIVE });
    say({ ...rest, flags: WORKER | rest.flags });
    await settled();
    wire.answer(request, {}, isOk ? {} : { isOk, whyNotOk: cause });
    assert.deepEqual(await outcome, [5, cause]);
  }
});

test("17.2: a caller ignores a worker's `reset`", async () => {
  const { wire, job, request, say } = await wiredJob();
  say({ flags: WORKER | STOP | RESET, data: FIVE });
  say({ flags: WORKER | STOP, offset: 5, data: FIVE });
  wire.answer(request);
  assert.deepEqual(await Array.fromAsync(job), [5, 5]);
});

test("17.6: the loop throws the error of a source even if the handler has succeeded without reading that far", async () => {
  const { wire, job, request, say } = await wiredJob({ input: { [Symbol.iterator]: () => ({ next: () => assert.fail("disk") }) } });
  say({ credit: 100 });
  await hearsSegment(wire, ({ flags }) => flags & RESET);
  say({ flags: WORKER | END, data: FIVE });
  const outcome = truncated(job);
  await settled();
  wire.answer(request);
  assert.deepEqual(await outcome, [5, "disk"]);
});

test("17.5.2: a source that fails after `end` does not fail the job", async () => {
  const read = gate();
  const input = { [Symbol.asyncIterator]: () => ({ next: () => read.then(() => assert.fail("disk")) }) };
  const { wire, job, request, say } = await wiredJob({ input });
  say({ flags: WORKER | END, credit: 100, data: FIVE });
  assert.deepEqual(await Array.fromAsync(job), [5]);
  read.open();
  await settled();
  wire.answer(request, "done");
  assert.equal(await job.response(), "done");
});

/** A worker whose handler has written `items` with a credit of 100 bytes, and has then returned what `finish` does. */
async function finished(items, finish, info = {}) {
  const [worker, wire] = [made(NApp, "worker"), new Wire("caller", "worker")];
  worker.stream("work", async function* (_, context) {
    yield* items;
    return finish(context);
  }, { takesInput: true });
  await wire.register(worker, native("1", info));
  const id = wire.say("request", { meta: { kind: "event", target: "NApp.stream" }, payload: [{ name: "work", id: 7, credit: 100 }, {}] });
  await flushed();
  const respond = async () => {
    for (const segment of segmentsOf(wire)) ack(wire, segment.id);
    return responseTo(wire, id);
  };
  return { wire, id, respond };
}

test("17.5.3: a success stands after `end`, and still waits for the ACKs", async () => {
  const { wire, id, respond } = await finished([5], () => "done");
  abortOn(wire, id);
  await flushed();
  assert.deepEqual([hasEnd(wire), ofType(wire, "response").length], [true, 1]);
  assert.equal((await respond()).payload, "done");
});

test("17.5.2: a worker sets no `end` for a job that fails after its last item", async () => {
  for (const [finish, provoke, info] of [
    [() => assert.fail("on purpose")],
    [() => new Float32Array(1)],
    [() => new Uint8Array(5000), undefined, { maxMessageBytes: 5000 }],
    [({ input }) => truncated(input), ({ wire }) => saySegment(wire, { flags: RESET })],
    [({ input }) => truncated(input), ({ wire, id }) => abortOn(wire, id)],
  ]) {
    const job = await finished([5], finish, info);
    provoke?.(job);
    await flushed();
    assert.deepEqual([(await job.respond()).meta.isOk, hasEnd(job.wire)], [false, false]);
  }
});

test("17.5.4: the first segment of a handler without input has stop", async () => {
  const { first } = await wiredWorker(idle, {});
  assert.equal(parseSegment(first.payload).flags, WORKER | STOP);
});

test("17.5.4: leaving the loop closes the handler's generator, and frees its slot", async () => {
  const outputs = [endless(), endless()];
  const { link } = await serving((n) => outputs[n], { atMost: 1 });
  for (const n of [0, 1]) {
    const job = link.stream("work", n);
    for await (const item of job) if (item) break;
    await outputs[n].closed;
    await assert.rejects(job.response(), { kind: "stopped" });
    assert.deepEqual(await truncated(job), ["stopped"]);
  }
});

test("17.5.4: leaving also ends a handler that waits for its source or its input", async () => {
  const [input, output] = [new PassThrough(), idle()];
  const { link } = await serving(async () => output);
  for (const job of [link.stream("work"), link.stream("cat", {}, { input })]) job[Symbol.asyncIterator]().return();
  await Promise.all([output.closed, once(input, "close")]);
});

test("17.5.4: a handler that leaves its input, or fails, closes the caller's source", async () => {
  const inputs = [endless(), endless()];
  const { link } = await serving(async (n, { input }) => {
    for await (const item of input) if (item) break;
    if (n === 1) throw new Error("on purpose");
    return inputs[n].closed.then(() => truncated(input));
  }, TAKES_INPUT);
  assert.deepEqual(await link.stream("work", 0, { input: inputs[0] }).response(), ["stopped"]);
  await assert.rejects(link.stream("work", 1, { input: inputs[1] }).response(), { message: "on purpose" });
  await inputs[1].closed;
});

test("17.5.5: a timeout aborts the handler", async () => {
  const read = gate();
  const { link } = await serving((_, { input }) => truncated(input).then(read.open), TAKES_INPUT);
  assert.deepEqual([await truncated(link.stream("work", {}, { input: idle(), timeout: 20 })), await read], [["timeout"], ["aborted"]]);
});

test("17.5.5: a caller reports `deadline-exceeded` as its own timeout", async () => {
  const { link, wire, job, request } = await wiredJob({ timeout: 60_000 });
  const outcomes = [job.response(), link.request("call", {}, { timeout: 60_000 })].map((outcome) => outcome.catch((error) => error));
  for (const each of [request, await wire.hears(({ meta }) => meta.target === "call")]) {
    wire.answer(each, { error: "late", kind: "deadline-exceeded" }, { isOk: false, whyNotOk: "processor-failed" });
  }
  const timeout = new RequestError("timeout", undefined, { mayHaveRun: true });
  assert.deepEqual(await Promise.all(outcomes), [timeout, timeout]);
});

test("17.5: leaving a quiet download sends `stop`, and `abort` sends its signal, without waiting for an item", async () => {
  const { wire, job, request, say } = await wiredJob();
  say({ flags: WORKER | STOP, data: FIVE });
  for await (const item of job) if (item === 5) break;
  assert.equal(parseSegment((await hearsSegment(wire)).payload).flags, STOP);
  job.abort().catch(() => {});
  assert.equal((await wire.hears(({ meta }) => meta.kind === "abort")).meta.parentId, request.id);
});

test("17.2: a caller ignores the flag 32 and the status key `isCancellable`", async () => {
  const { wire, job, request, say } = await wiredJob();
  const status = wire.say("request", { meta: { kind: "ability", target: "NApp.state", parentId: request.id }, payload: { isCancellable: true } });
  assert.deepEqual([(await responseTo(wire, status)).meta.isOk, job.state], [true, { isAccepted: true }]);
  say({ flags: WORKER | STOP | 32 });
  say({ flags: WORKER | STOP | 32, data: FIVE });
  wire.answer(request);
  assert.deepEqual(await Array.fromAsync(job), [5]);
});

test("17.2: a worker ignores the flag 32 and the opening's key `awaitsStart`", async () => {
  const { wire, open } = await wiredWorker((_, { input }) => Array.fromAsync(input));
  const response = open({ id: 8, awaitsStart: true });
  assert.equal(parseSegment((await hearsSegment(wire, ({ id }) => id === 8)).payload).flags, WORKER);
  saySegment(wire, { id: 8, flags: END | 32, data: FIVE });
  assert.deepEqual((await response).payload, [5]);
});

test("17.5.6: a waiting read or write is a pause point, and fails after an abort", async () => {
  const output = endless();
  const { link } = await serving(() => output);
  const input = new PassThrough({ objectMode: true });
  const [writing, reading] = [link.stream("work"), link.stream("cat", {}, { input })];
  await until(() => output.count === 64);
  await Array.fromAsync(link.stream("cat", {}, { input: [] }));
  for (const job of [writing, reading]) await link.steer(job, "pause");
  input.end(1);
  const items = truncated(writing);
  await Array.fromAsync(link.stream("cat", {}, { input: [] }));
  assert.deepEqual([writing.state.isPaused, reading.state.isPaused, output.count], [true, true, 64]);
  await Promise.all([writing.abort(), reading.resume(), output.closed]);
  assert.deepEqual([await items, await Array.fromAsync(reading)], [[...Array(64).fill(KIB_ITEM), "aborted"], [1]]);
});

test("a paused read fails when its handler returns", async () => {
  const [read, result] = [gate(), gate()];
  const { link } = await serving((_, { input }) => (truncated(input).then(read.open), result), TAKES_INPUT);
  await link.steer(link.stream("work", {}, { input: idle() }), "pause");
  result.open();
  assert.deepEqual(await read, ["stopped"]);
});

test("17.5.3: an abort fails a handler that ignores it", async () => {
  const { link } = await serving((_, { input }) => truncated(input), TAKES_INPUT);
  const job = link.stream("work", {}, { input: idle() });
  await job.abort();
  assert.deepEqual(await truncated(job), ["aborted"]);
});

test("drain refuses new streams, and waits for a running one", async () => {
  const { link, worker } = await serving();
  const input = new PassThrough({ objectMode: true });
  const job = link.stream("cat", {}, { input });
  await link.jobs();
  const drained = worker.drain();
  await assert.rejects(link.stream("cat").response(), { message: "the worker is draining" });
  input.end(1);
  assert.deepEqual([await drained, await Array.fromAsync(job)], [true, [1]]);
});

test("closing an app cuts its streams short on both sides, and frees their memory", async () => {
  const read = gate();
  const { link, worker, caller } = await serving((_, { input }) => truncated(input).then(read.open), TAKES_INPUT);
  const outcome = truncated(link.stream("work", {}, { input: idle() }));
  await link.jobs();
  await caller.close();
  assert.deepEqual([await outcome, await read, await truncated(link.stream("work"))], [["peer-gone"], ["cancelled"], ["no-route"]]);
  await worker.drain();
  assert.deepEqual([caller.memory.total, worker.memory.total], [0, 0]);
});
