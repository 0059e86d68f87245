// What an app promises to its user when connections break, others restart, or strangers talk nonsense.

import assert from "node:assert/strict";
import { connect } from "node:net";
import { test } from "node:test";

import { decode, encode } from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";
import { NApp } from "../nacp.js";
import { CutApp, made, never, pair, until } from "./apps.js";
import { FieldApp } from "./field.js";
import { reservedAddress } from "./port.js";

test("a stranger who talks nonsense costs nobody else anything", async () => {
  const { address, link } = await pair({ abilities: { add: ({ a, b }) => a + b } });
  const v = { major: 2, minor: 1 };
  const bad = [null, 1, [], {}, { type: "register" }, { type: "register", from: "x", to: "worker", v, id: "1", payload: null }];
  const closed = bad.map(async (message) => {
    const socket = connect(address.split(":")[1], "127.0.0.1").resume();
    for (const frame of frames(encode(message), 1024)) socket.write(frame);
    await new Promise((resolve) => socket.on("error", () => {}).on("close", resolve).end());
  });
  await Promise.all(closed);
  const large = connect(address.split(":")[1], "127.0.0.1").resume();
  large.on("error", () => {}).write([...frames(new Uint8Array(2 << 20), 3 << 20)][0]);
  await new Promise((resolve) => large.on("close", resolve));
  assert.equal(await link.request("add", { a: 1, b: 2 }), 3);
});

test("what makes no sense is passed over, and answered where an answer is due", async () => {
  const { caller, link } = await pair({ abilities: { add: ({ a, b }) => a + b } });
  const [ids, answers] = [new Set(), []];
  const hear = caller.channel.onframe;
  caller.channel.onframe = (frame) => {
    const { type, meta, payload } = decode(frame.subarray(32));
    if (type === "response" && ids.has(meta.parentId)) answers.push([meta.parentId, meta.whyNotOk ?? payload]);
    hear(frame);
  };
  const say = (id, type, other) => {
    ids.add(id);
    const message = { v: { major: 2, minor: 1 }, type, id, from: "caller", to: "worker", t: 0, meta: {}, payload: {}, ...other };
    for (const frame of frames(encode(message), 1 << 20)) caller.channel.send(frame);
  };
  const argument = { a: 1, b: 2 };
  say("unknown", "nonsense");
  say("no meta", "notify", { meta: null, payload: null });
  say("from another", "request", { from: "other", meta: { kind: "ability", target: "add" }, payload: argument });
  say("to another", "request", { to: "other", meta: { kind: "ability", target: "add" }, payload: argument });
  say("no job", "signal", { meta: { parentId: "none", kind: "pause" } });
  say("no name", "subscribe", { payload: { targetSubName: 5 } });
  say("no subscription", "unsubscribe", { payload: { targetSubId: "none" } });
  say("once", "request", { meta: { kind: "ability", target: "add" }, payload: argument });
  say("once", "request", { meta: { kind: "ability", target: "add" }, payload: argument });
  assert.equal(await link.request("add", { a: 3, b: 4 }), 7);
  assert.deepEqual(answers, [
    ["no name", "bad-target-sub-name"],
    ["no subscription", "unknown-subscription"],
    ["once", 3],
  ]);
});

test("input is never dropped, and the last report arrives before the result", async () => {
  const { promise: told, resolve: goOn } = Promise.withResolvers();
  const jobs = {
    async sum(_, { inputs }) {
      await told;
      let sum = 0;
      for await (const n of inputs) {
        if (n === 0) return sum;
        sum += n;
      }
    },
    async *fast() {
      for (let n = 0; n < 2100; n++) yield { n, pad: "x".repeat(10_000) };
    },
  };
  const { link } = await pair({ jobs });
  const sum = link.run("sum");
  // More than a stream keeps of droppable items.
  for (let n = 0; n < 1100; n++) await sum.signal(1);
  await sum.signal(0);
  goOn();
  assert.equal(await sum.response(), 1100);

  let last;
  const fast = link.run("fast");
  for await (const { n } of fast) last = n;
  await fast.response();
  assert.equal(last, 2099);
});

test("a job that waits for nothing can be aborted", async () => {
  const jobs = {
    async *count() {
      for (let n = 0; ; n++) yield n;
    },
  };
  const { link } = await pair({ jobs });
  const job = link.run("count");
  await job.next();
  assert.equal(job.state.isAccepted, true);
  await job.abort();
  await assert.rejects(job.response(), { kind: "aborted" });
});

test("every point of a paused handler goes on when it is resumed", async () => {
  const { promise: paused, resolve: isPaused } = Promise.withResolvers();
  const jobs = {
    async two(_, context) {
      context.progress("runs");
      await paused;
      await Promise.all([context.pausePoint(), context.pausePoint()]);
      return "both";
    },
  };
  const { link } = await pair({ jobs });
  const job = link.run("two");
  await job.next();
  await job.pause();
  isPaused();
  await until(() => job.state.isPaused);
  await job.resume();
  assert.equal(await job.response(), "both");
});

test("what is larger than the other side takes comes back at once", async () => {
  class SmallApp extends NApp {
    describe(link) {
      return { ...super.describe(link), maxMessageBytes: 10_000 };
    }
  }
  const small = made(SmallApp, "small", { abilities: { echo: (value) => value } });
  const large = made(NApp, "large", { abilities: { zeros: (length) => new Uint8Array(length) } });
  const link = await large.connect(await small.listen("127.0.0.1:0"));
  await assert.rejects(link.request("echo", new Uint8Array(10_000)), { reason: "too-large" });
  await assert.rejects(small.links.get("large").request("zeros", 10_000), { reason: "processor-rejected" });
  assert.equal((await link.request("echo", new Uint8Array(5000))).length, 5000);
});

test("nobody waits for an app that was given up", async () => {
  const { caller, link } = await pair({ jobs: { never } });
  const job = link.run("never", {}, { key: "k" });
  await until(() => job.state.isAccepted);
  caller.cut();
  const back = link.online();
  await link.disconnect();
  await assert.rejects(back, { reason: "no-route" });
  await assert.rejects(link.online(), { reason: "no-route" });
  await assert.rejects(job.response(), { reason: "no-route" });
  assert.equal(caller.links.size, 0);
});

test("the restart of an app that tells nothing of it is noticed", async () => {
  const first = made(FieldApp, "field", { abilities: { never } });
  const address = await first.listen(await reservedAddress());
  const caller = made(CutApp, "caller");
  const link = await caller.connect(`field@${address}`);
  const ticks = await link.subscribe("tick");
  const waiting = link.request("never");
  const lost = assert.rejects(waiting, { reason: "session-lost" });
  // A cut alone is none.
  caller.cut();
  await link.online();
  assert.deepEqual(await link.introduce(), first.decl);

  first.stop();
  const second = made(FieldApp, "field");
  await second.listen(address);
  await lost;
  const emitting = setInterval(() => second.emit("tick", 1), 5);
  assert.equal((await ticks.next()).value.payload, 1);
  clearInterval(emitting);
});

test("a key joins a job, and starts none by itself", async () => {
  let starts = 0;
  const jobs = {
    async *film(n) {
      starts += 1;
      yield "runs";
      return n;
    },
  };
  const { link } = await pair({ jobs });
  await assert.rejects(link.join("film", "k").response(), { kind: "not-found" });
  assert.equal(await link.run("film", 7, { key: "k" }).response(), 7);
  const joined = link.join("film", "k");
  assert.equal(await joined.response(), 7);
  assert.deepEqual([joined.isJoined, starts], [true, 1]);
  await assert.rejects(link.run("film", 8, { key: "k" }).response(), { reason: "key-in-use" });
});
