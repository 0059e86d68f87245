// Watches in virtual time, with the test playing the server (specification, section 17.9).

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";

import { NApp, RequestError } from "../nacp.js";
import { Reopening } from "../src/jobs/reopening.js";
import { CANCEL } from "../src/wire/segment.js";
import { pair } from "./apps.js";
import { crash } from "./network.js";
import { range, request, scenario, settled, virtualTime, watch as observe } from "./scenario.js";
import { Server } from "./stream-server.js";

const DRAINED = ["processor-rejected", { isUnavailable: true, hasStarted: true }];
const FORBIDDEN = ["forbidden", { isUnderstood: true }];

/** Returns a `forever` client whose server is down. Each backoff is the longest possible. */
async function client(t) {
  const advance = virtualTime(t);
  t.mock.method(Math, "random", () => 1);
  const app = new NApp("app", { ackTimeout: Infinity, heartbeatInterval: Infinity });
  t.after(() => crash(app));
  const server = new Server(app);
  return { app, server, advance, link: await app.connect("server@localhost", { forever: true }) };
}

async function watching(t, options) {
  const parts = await client(t);
  const watch = parts.link.watch("level", {}, options);
  await parts.server.up();
  return { ...parts, watch };
}

test("17.9: a read gets the newest value, once", async (t) => {
  const { watch, server } = await watching(t);
  const [first, second] = [watch.recv(), watch.recv()];
  assert.equal(watch.latest, undefined);
  await server.send(1, 2, 3);
  assert.equal(await first, 3);
  await server.send(null);
  assert.equal(await second, null);
  await server.send(4);
  await server.send(5);
  assert.deepEqual([watch.latest, await watch.recv(), watch.latest], [5, 5, 5]);
});

test("17.9: a watch that nobody reads drains more than a window", async () => {
  const { link, worker } = await pair();
  worker.stream("level", () => range(300).map((n) => [n, "x".repeat(1000)]).values());
  const watch = link.watch("level");
  await new Promise((resolve) => (watch.onstate = (isConnected) => isConnected || resolve()));
  await settled();
  assert.deepEqual((await Array.fromAsync(watch)).map(([n]) => n), [299]);
});

test("17.9: an aborted read loses no value, and no read leaves a listener", async (t) => {
  const { watch, server } = await watching(t);
  const [aborted, kept] = [new AbortController(), new AbortController()];
  const read = observe(watch.recv({ signal: aborted.signal }));
  server.send(1);
  aborted.abort({ reason: "mine" });
  await settled();
  await assert.rejects(watch.recv({ signal: aborted.signal }), { reason: "mine" });
  assert.deepEqual([read.state, await watch.recv()], ["mine", 1]);
  await Promise.all([watch.recv({ signal: kept.signal }), server.send(2)]);
  assert.deepEqual([aborted, kept].flatMap(({ signal }) => getEventListeners(signal, "abort")), []);
});

test("17.9: a watch is connected while its present stream has a value and its link is online", async (t) => {
  const { watch, server, advance } = await watching(t);
  const changes = [];
  watch.onstate = (isConnected) => changes.push(isConnected);
  for (const [step, expected] of [
    [() => server.send(), false],
    [() => server.send(1), true],
    [() => server.wire.cut(), false],
    [() => server.up(), true],
    [() => server.wire.cut(), false],
    [() => server.up("2"), false],
    [() => advance(100), false],
    [() => server.send(1), true],
    [() => watch.close(), false],
  ]) {
    await step();
    assert.equal(watch.isConnected, expected, String(step));
  }
  assert.deepEqual([changes, server.requests.length], [[true, false, true, false, true, false], 2]);
});

test("17.9: a watch is not connected while its job is paused", async (t) => {
  const { watch, server } = await watching(t);
  await server.send(1);
  const changes = [];
  watch.onstate = (isConnected) => changes.push(isConnected);
  for (const status of [{ isPaused: true }, {}]) request(server.wire, "NApp.state", status, { parentId: server.requests[0].id });
  await settled();
  assert.deepEqual(changes, [false, true]);
});

test("17.9: the timeout limits the wait for the first value, and is not sent", async (t) => {
  const { watch, server, advance } = await watching(t, { timeout: 500 });
  await server.send();
  await advance(499);
  assert.deepEqual([watch.lastError, server.requests[0].meta.limit], [undefined, undefined]);
  await advance(1);
  await assert.rejects(watch.recv(), { reason: "timeout" });
  await settled();
  assert.deepEqual(server.signals, [CANCEL]);
});

test("17.9: a timeout names the last failure as its cause", async (t) => {
  const cause = new Error("no token");
  const { watch, advance } = await watching(t, { timeout: 50, headers: () => Promise.reject(cause) });
  await advance(50);
  await assert.rejects(watch.recv(), { reason: "timeout", cause });
});

test("17.9: neither the timeout nor the grace period limits reopening, which repeats the original request", async (t) => {
  const { link, server, advance } = await client(t);
  const given = { room: "a" };
  const watch = link.watch("level", given, { timeout: 500, headers: given });
  given.room = "b";
  await server.up();
  await server.send(1);
  server.wire.cut();
  for (const time of [120_000, 600_000]) await advance(time);
  assert.deepEqual([link.state, watch.lastError.reason], ["dropped", "peer-gone"]);
  await server.up("2");
  await server.send(2);
  assert.deepEqual([await watch.recv(), watch.lastError], [2, undefined]);
  assert.deepEqual(server.requests.map(({ meta, payload }) => meta.headers.room + payload[1].room), ["aa", "aa"]);
});

const MISSING = [["processor-failed", { kind: "not-found", isUnderstood: true }], ["no-processor", { isUnderstood: true }]];

for (const response of [DRAINED, ["limit-reached"], ["no-route"], ["processor-rejected", { kind: "answer-lost" }], ...MISSING]) {
  test(`17.9: ${JSON.stringify(response)} reopens a watch even within an item, and an equal value is delivered`, async (t) => {
    const { watch, server, advance } = await watching(t);
    await server.send(1);
    assert.equal(await watch.recv(), 1);
    await server.sendBytes([0, 0]);
    await server.respond(...response);
    await advance(99);
    assert.deepEqual([server.requests.length, watch.isConnected], [1, false]);
    await advance(1);
    await server.send(1);
    assert.deepEqual([server.requests.length, await watch.recv()], [2, 1]);
  });
}

test("17.9: an unknown name ends a watch that has had no value", async (t) => {
  const { link, server } = await watching(t);
  for (const [reason, payload] of MISSING) await Promise.all([assert.rejects(link.watch("typo").recv(), { reason }), server.respond(reason, payload)]);
});

test("17.9: any other error ends a watch after its unread value", async (t) => {
  const { link, server } = await watching(t);
  const rejections = [undefined, "bad-argument", "unsupported"].map((kind) => ["processor-rejected", { kind }]);
  for (const [reason, payload] of [FORBIDDEN, ["processor-failed", {}], ["processor-failed", { kind: "aborted" }], ...rejections]) {
    const watch = link.watch("level");
    await Promise.all([server.send(1), server.respond(reason, payload)]);
    assert.equal(await watch.recv(), 1);
    await assert.rejects(watch.recv(), { reason, kind: payload.kind });
    await assert.rejects(Array.fromAsync(watch), { reason });
  }
});

test("17.9.5: `keepTrying` reopens a watch after each error response, with the backoff", async (t) => {
  const { app, watch, server, advance } = await watching(t, { keepTrying: true });
  app.onwarning = () => {};
  const failures = [undefined, "aborted", "expired", "panicked"].map((kind) => ["processor-failed", { kind }]);
  const rejections = [undefined, "bad-argument", "unsupported"].map((kind) => ["processor-rejected", { kind }]);
  for (const [index, [reason, payload]] of [FORBIDDEN, ...MISSING, ...failures, ...rejections].entries()) {
    await server.respond(reason, payload);
    await advance(Math.min(100 * 2 ** index, 5000) - 1);
    assert.deepEqual([server.requests.length, watch.lastError.reason, watch.lastError.kind], [index + 1, reason, payload.kind]);
    await advance(1);
    assert.equal(server.requests.length, index + 2);
  }
  await server.send(1);
  assert.deepEqual([await watch.recv(), watch.lastError], [1, undefined]);
});

test("`keepTrying` warns whenever the cause changes", async (t) => {
  const { app, server, advance } = await watching(t, { keepTrying: true });
  const warnings = [];
  app.onwarning = ({ reason, error }) => warnings.push([reason, error.reason]);
  for (const response of [FORBIDDEN, FORBIDDEN, ["processor-failed", {}], FORBIDDEN]) {
    await server.respond(...response);
    await advance(1000);
  }
  assert.deepEqual(warnings, ["forbidden", "processor-failed", "forbidden"].map((cause) => ["watch-failed", cause]));
});

for (const [kind, end] of [
  ["permanent", (server) => server.respond("processor-failed", { kind: "permanent" })],
  ["undecodable", (server) => server.sendBytes([0, 0, 0, 1, 0x1c])],
  ["ended", (server) => Promise.all([server.send(), server.respond()])],
]) {
  test(`17.9.5: a watch ends as \`${kind}\` in spite of \`keepTrying\``, async (t) => {
    const { watch, server, advance } = await watching(t, { keepTrying: true });
    const read = observe(watch.recv());
    await end(server);
    await advance(5000);
    assert.deepEqual([read.state, server.requests.length], [kind, 1]);
  });
}

test("17.9.5: `keepTrying` does not repeat a request that is too large, and must be a boolean", async () => {
  const { link } = await pair({ limits: { maxMessageBytes: 4096 } });
  await assert.rejects(link.watch("level", "x".repeat(4096), { keepTrying: true }).recv(), { reason: "too-large" });
  assert.throws(() => link.watch("level", {}, { keepTrying: "false" }), { name: "TypeError", message: "`keepTrying` must be a boolean" });
});

test("17.9.5: an eviction ends the stream with `peer-gone`, and the watch reopens", async (t) => {
  const { app, link, watch, server, advance } = await watching(t);
  app.onwarning = () => {};
  await server.send(1);
  link.evict("memoryMax");
  await server.up();
  assert.equal(watch.lastError.reason, "peer-gone");
  await advance(100);
  await server.send(2);
  assert.deepEqual([await watch.recv(), server.requests.length], [2, 2]);
});

for (const [kind, bytes] of [["undecodable", [0, 0, 0, 1, 0x1c]], ["violation", [255, 255, 255, 255]]]) {
  test(`17.9: an item that fails as \`${kind}\` ends the watch and its job`, async (t) => {
    const { watch, server } = await watching(t);
    await server.sendBytes(bytes);
    await assert.rejects(watch.recv(), { kind });
    await settled();
    assert.deepEqual(server.signals, [CANCEL]);
  });
}

test("17.9: success ends the loop after the last value, and later reads reject", async (t) => {
  const { watch, server } = await watching(t);
  await Promise.all([server.send(1), server.respond()]);
  assert.deepEqual([await Array.fromAsync(watch), watch.latest, watch.lastError], [[1], 1, undefined]);
  await assert.rejects(watch.recv(), { name: "StreamError", kind: "ended" });
});

for (const [reason, end] of [["terminated", ({ app }) => app.close()], ["peer-gone", ({ link }) => link.disconnect()]]) {
  for (const isOnline of [true, false]) {
    test(`17.9: giving up a link that is ${isOnline ? "online" : "down"} ends its watches with \`${reason}\``, async (t) => {
      const parts = await client(t);
      if (isOnline) await parts.server.up();
      const earlier = parts.link.watch("level");
      await end(parts);
      for (const watch of [earlier, parts.link.watch("level")]) await assert.rejects(watch.recv(), { reason });
    });
  }
}

test("17.9: a watch ends with a link that the peer has dialled", async (t) => {
  const { app, connect } = scenario(t);
  const wire = await connect();
  const watch = app.links.get("peer").watch("level");
  wire.say("unregister");
  await assert.rejects(watch.recv(), { reason: "peer-gone" });
  assert.equal(app.links.size, 0);
});

test("17.9: a request that is too large ends the watch, and an unknown option throws", async () => {
  const { link } = await pair({ limits: { maxMessageBytes: 4096 } });
  await assert.rejects(link.watch("level", "x".repeat(4096)).recv(), { reason: "too-large" });
  assert.throws(() => link.watch("level", {}, { key: "k" }), TypeError);
});

test("17.9: the backoff doubles from 100 ms to 5 s, is drawn from its upper half, and is reset by an attempt of 5 s", () => {
  const delays = (random) => {
    const reopening = new Reopening({});
    return [0, 0, 0, 0, 0, 0, 0, 4999, 5000, 0].map((duration, n) => {
      reopening.handleAttempt(n * 10_000);
      reopening.handleRequest(n * 10_000);
      reopening.handleValue();
      return reopening.handleFailure(new RequestError("session-lost"), n * 10_000 + duration, random);
    });
  };
  assert.deepEqual(delays(1), [100, 200, 400, 800, 1600, 3200, 5000, 5000, 100, 200]);
  assert.deepEqual(delays(0), [50, 100, 200, 400, 800, 1600, 2500, 2500, 50, 100]);
});

test("17.9: the header function is called for each opening, also under `forever`, and again if it fails", async (t) => {
  let calls = 0;
  const headers = async () => (++calls === 2 ? Promise.reject(new RequestError("forbidden")) : { token: `${calls}` });
  const { server, advance } = await watching(t, { headers });
  await server.respond("processor-rejected", { isUnavailable: true });
  for (const time of [100, 200]) await advance(time);
  assert.deepEqual(server.requests.map(({ meta }) => meta.headers.token), ["1", "3"]);
});

for (const [rule, headers, attempts] of [
  ["is retried after a wait of 1 s, but not twice in a row", () => ({}), [{}, { response: DRAINED }, {}, {}]],
  ["is retried twice in a row after a wait of 15 s", () => ({}), [{}, { wait: 15_000 }, { wait: 14_000 }]],
  ["is final after a shorter wait", () => ({}), [{ wait: 999 }]],
  ["is final if only the handler was slow", () => ({}), [{ isStarted: true }]],
  ["is final after a value", () => ({}), [{ hasValue: true }]],
  ["is final with fixed headers", {}, [{}]],
]) {
  test(`17.9: a refusal ${rule}`, async (t) => {
    const { watch, server, advance } = await watching(t, { headers });
    for (const { wait = 1000, response = FORBIDDEN, isStarted, hasValue } of attempts) {
      if (isStarted) await server.send();
      await advance(wait);
      if (hasValue) await server.send(1);
      await server.respond(...response);
      await advance(5000);
    }
    assert.equal(server.requests.length, attempts.length);
    await assert.rejects(Array.fromAsync(watch), { reason: "forbidden" });
  });
}

test("17.9: a header function that hangs is called again after 10 s", async (t) => {
  const results = [new Promise(() => {}), {}];
  const { watch, server, advance } = await watching(t, { headers: () => results.shift() });
  await advance(9999);
  assert.equal(server.requests.length, 0);
  await advance(1);
  await advance(200);
  assert.deepEqual([server.requests.length, watch.lastError.message], [1, "the header function timed out"]);
});

test("17.9: leaving the loop cancels the job, and frees the stream without waiting for the server", async (t) => {
  const { app, watch, server, advance } = await watching(t);
  await server.send(1);
  for await (const level of watch) if (level === 1) break;
  assert.equal(app.streamLedger.calls, 0);
  await advance(0);
  assert.deepEqual([server.signals, await Array.fromAsync(watch)], [[CANCEL], []]);
  await assert.rejects(watch.recv(), { kind: "stopped" });
});

test("17.9: the signal closes a watch, and aborts a job that has not started", async (t) => {
  const controller = new AbortController();
  const { link, watch, server } = await watching(t, { signal: controller.signal });
  const loop = Array.fromAsync(watch);
  controller.abort({ reason: "mine" });
  await assert.rejects(loop, { reason: "mine" });
  await assert.rejects(link.watch("level", {}, { signal: controller.signal }).recv(), { reason: "mine" });
  assert.deepEqual([server.signals, server.requests.length, getEventListeners(controller.signal, "abort")], [["abort"], 1, []]);
});

test("17.9: a watch that is closed during its backoff or its header function leaves no timer, and sends nothing", async (t) => {
  const { link, server, advance } = await client(t);
  await server.up();
  const timers = setTimeout.clock.countTimers();
  let supply;
  const sources = [assert.fail, () => new Promise((resolve) => (supply = resolve))];
  const watches = sources.map((headers) => link.watch("level", {}, { headers, timeout: 500 }));
  await settled();
  assert.equal(setTimeout.clock.countTimers(), timers + 4);
  for (const watch of watches) watch.close();
  assert.equal(setTimeout.clock.countTimers(), timers);
  supply({});
  await advance(5000);
  assert.deepEqual(server.requests, []);
});

test("17.9: the backoff ends when the link is online at another instance, but not at the same", async (t) => {
  const { server, advance } = await watching(t);
  await server.respond(...DRAINED);
  server.wire.cut();
  await server.up("1");
  await advance(99);
  assert.equal(server.requests.length, 1);
  await advance(1);
  await server.respond(...DRAINED);
  server.wire.cut();
  await server.up("2");
  assert.equal(server.requests.length, 3);
});
