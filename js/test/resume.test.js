// Resumed downloads in virtual time, with the test playing the server (specification, section 17.10).

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";

import * as main from "nacp";
import { downloadMethod, resume } from "nacp/client";

import { ClientApp } from "../src/client/client-app.js";
import { CANCEL } from "../src/wire/segment.js";
import { pair } from "./apps.js";
import { crash } from "./network.js";
import { range, settled, virtualTime, watch as observe } from "./scenario.js";
import { Server } from "./stream-server.js";

const INTERRUPTED = ["processor-rejected", { isUnavailable: true, hasStarted: true }];
const GRACE = 1000;
const ANN = { user: "ann" };

/** Returns a page that is online as Ann. Each backoff is the longest possible. */
async function page(t) {
  const advance = virtualTime(t);
  t.mock.method(Math, "random", () => 1);
  const app = new ClientApp({ ackTimeout: Infinity, heartbeatInterval: Infinity, grace: GRACE }, "app");
  t.after(() => crash(app));
  app.onwarning = ({ reason }) => assert.notEqual(reason, "not-accepted");
  const server = new Server(app);
  app.start("server@localhost");
  await server.up("1", ANN);
  const count = downloadMethod(app.server, "count");
  const cursors = () => server.requests.map(({ payload }) => payload[1].after);
  return { app, server, advance, count, cursors };
}

async function resuming(t, { own, inner } = {}) {
  const parts = await page(t);
  return { ...parts, items: resume((last) => parts.count({ after: last ?? 0 }, inner), own) };
}

/** Reads in the background. `state` is as for `observe`. */
function reading(items) {
  const read = [];
  const loop = (async () => {
    for await (const item of items) read.push(item);
  })();
  return Object.assign(observe(loop), { read });
}

const take = async (items) => (await items.next()).value;

function logOut(app) {
  app.reauthenticate();
  app.handleDialFailure(new main.RequestError("unauthorized"));
}

test("17.10.2: a failed download delivers its complete items, and the next starts after the last that was taken", async (t) => {
  const { items, server, advance, cursors } = await resuming(t);
  await server.send(1, 2);
  await server.sendBytes([0, 0]);
  await server.respond(...INTERRUPTED);
  assert.equal(await take(items), 1);
  await advance(60_000);
  assert.deepEqual(cursors(), [0]);
  const loop = reading(items);
  await advance(99);
  assert.deepEqual([loop.read, loop.state, cursors()], [[2], "pending", [0]]);
  await advance(1);
  await server.send(3);
  await server.succeed();
  assert.deepEqual([loop.read, loop.state, cursors()], [[2, 3], "resolved", [0, 2]]);
  assert.deepEqual(await items.next(), { done: true, value: undefined });
});

test("17.10.2: an outage beyond the grace period causes no calls, and the successor is asked at once", async (t) => {
  const { server, advance, count } = await page(t);
  const calls = [];
  const loop = reading(resume((last) => (calls.push(last), count())));
  await server.send(1);
  server.wire.cut();
  for (const time of [GRACE, 3_600_000, 3_600_000]) await advance(time);
  assert.deepEqual([loop.state, calls], ["pending", [undefined]]);
  await server.up("2", ANN);
  assert.deepEqual([calls, server.requests.length], [[undefined, 1], 2]);
});

test("17.10.2: a cut within the grace period continues the same download", async (t) => {
  const { items, server, cursors } = await resuming(t);
  const loop = reading(items);
  await server.send(1);
  server.wire.cut();
  await server.up("1", ANN);
  await server.send(2);
  assert.deepEqual([loop.read, cursors()], [[1, 2], [0]]);
});

test("17.9.6: the backoff doubles, and ends at another instance", async (t) => {
  const { items, server, advance } = await resuming(t);
  reading(items);
  for (const [n, delay] of [100, 200, 400].entries()) {
    await server.respond(...INTERRUPTED);
    await advance(delay - 1);
    assert.equal(server.requests.length, n + 1);
    await advance(1);
  }
  await server.respond(...INTERRUPTED);
  server.wire.cut();
  await server.up("2", ANN);
  assert.equal(server.requests.length, 5);
});

test("17.10.2: the method's own error follows the items, keeps its type, and is thrown by every later read", async (t) => {
  const { items, server, count } = await resuming(t);
  await server.send(1);
  await server.respond("processor-failed", { error: "stale", value: "Stale" });
  assert.equal(await take(items), 1);
  for (const read of [items.next(), items.next()]) await assert.rejects(read, (error) => count.isError(error) && error.value === "Stale");
});

test("17.9.5: an unknown name ends it only before the first item", async (t) => {
  const { items, server, advance, count, cursors } = await resuming(t);
  const loop = reading(items);
  await server.send(1);
  await server.respond("processor-failed", { kind: "not-found", isUnderstood: true });
  await advance(100);
  const fresh = reading(resume(() => count({ after: 7 })));
  await server.respond("processor-failed", { kind: "not-found", isUnderstood: true });
  assert.deepEqual([loop.state, fresh.state, cursors()], ["pending", "not-found", [0, 1, 7]]);
});

test("17.10.2: an item that cannot be decoded ends it", async (t) => {
  const { items, server } = await resuming(t);
  const loop = reading(items);
  await server.sendBytes([0, 0, 0, 1, 0xff]);
  assert.equal(loop.state, "undecodable");
});

test("17.10.3: the first timeout covers the whole, and each request has the remainder as its limit", async (t) => {
  const { items, server, advance } = await resuming(t, { inner: { timeout: 900 } });
  const loop = reading(items);
  await server.send(1);
  await advance(300);
  await server.respond(...INTERRUPTED);
  await advance(100);
  assert.deepEqual(server.requests.map(({ meta }) => meta.limit), [900, 500]);
  await server.respond(...INTERRUPTED);
  server.wire.cut();
  await advance(499);
  assert.equal(loop.state, "pending");
  await advance(1);
  await settled();
  assert.equal(loop.state, "timeout");
});

test("17.10.3: a download that has succeeded in time may be read after its timeout, and after a close", async (t) => {
  const { app, items, server, advance } = await resuming(t, { inner: { timeout: 900 } });
  await server.send(1, 2);
  await server.succeed();
  await advance(900);
  await app.close();
  assert.deepEqual(await Array.fromAsync(items), [1, 2]);
});

for (const owner of ["own", "inner"]) {
  for (const [phase, reach] of Object.entries({
    "with unread items": ({ server }) => server.send(1, 2),
    "during a backoff": ({ server }) => server.respond(...INTERRUPTED),
    "during an outage": async ({ server, advance }) => (server.wire.cut(), await advance(GRACE), advance(5000)),
  })) {
    test(`the ${owner} signal ends it ${phase}, and leaves no listener`, async (t) => {
      const controller = new AbortController();
      const parts = await resuming(t, { [owner]: { signal: controller.signal } });
      const early = phase === "with unread items" ? undefined : observe(parts.items.next());
      await reach(parts);
      controller.abort({ reason: "mine" });
      const read = early ?? observe(parts.items.next());
      await settled();
      await settled();
      assert.deepEqual([read.state, parts.server.requests.length, getEventListeners(controller.signal, "abort")], ["mine", 1, []]);
    });
  }
}

test("with a signal that has fired, the function is not called", async () => {
  await assert.rejects(resume(assert.fail, { signal: AbortSignal.abort({ reason: "mine" }) }).next(), { reason: "mine" });
});

test("`return` rejects a pending read, and cancels the download", async (t) => {
  const { items, server } = await resuming(t);
  await server.send();
  const read = observe(items.next());
  await settled();
  assert.deepEqual(await items.return(), { done: true, value: undefined });
  await settled();
  await settled();
  assert.deepEqual([read.state, server.signals.slice(-2)], ["stopped", ["abort", CANCEL]]);
});

test("`return` during an outage withdraws the request", async (t) => {
  const { server, count } = await page(t);
  server.wire.cut();
  await resume(() => count()).return();
  await server.up("1", ANN);
  assert.deepEqual([server.requests, server.signals], [[], []]);
});

test("concurrent reads stay in order across downloads", async (t) => {
  const { items, server, advance, cursors } = await resuming(t);
  const reads = range(4).map(() => take(items));
  await server.send(1);
  await server.respond(...INTERRUPTED);
  await advance(100);
  await server.send(2, 3);
  await server.succeed();
  assert.deepEqual([await Promise.all(reads), cursors()], [[1, 2, 3, undefined], [0, 1]]);
});

for (const [how, change] of Object.entries({ announced: ({ app }) => app.reauthenticate(), unannounced: ({ server }) => server.wire.cut() })) {
  test(`17.10.4: an ${how} change of user ends it, and discards the items that have arrived`, async (t) => {
    const parts = await resuming(t);
    await parts.server.send(1, 2);
    assert.equal(await take(parts.items), 1);
    change(parts);
    const early = how === "announced" ? reading(parts.items) : undefined;
    // The first handshake only shows the new user.
    await parts.server.up("1", { user: "bob" });
    await parts.server.up("1", { user: "bob" });
    const loop = early ?? reading(parts.items);
    await settled();
    assert.deepEqual([parts.app.user, loop.read, loop.state, parts.cursors()], ["bob", [], "user-changed", [0]]);
  });
}

test("17.10.4: after its timeout, it still delivers no item to another user", async (t) => {
  const { items, server, advance } = await resuming(t, { inner: { timeout: 10 } });
  await server.send(1);
  await advance(10);
  server.wire.cut();
  await server.up("1", { user: "bob" });
  await assert.rejects(items.next(), { reason: "user-changed" });
});

test("17.10.4: during a logout it delivers nothing, and it continues when the same user returns", async (t) => {
  const { app, items, server, advance, cursors } = await resuming(t);
  await server.send(1);
  logOut(app);
  const loop = reading(items);
  await advance(3_600_000);
  assert.deepEqual([app.state, loop.read, loop.state], ["unauthorized", [], "pending"]);
  await server.up("1", ANN);
  await advance(100);
  assert.deepEqual([loop.read, cursors()], [[1], [0, 1]]);
});

test("17.10.4: a close during a logout discards the items", async (t) => {
  const { app, items, server } = await resuming(t);
  await server.send(1);
  logOut(app);
  await app.close();
  await assert.rejects(items.next(), { reason: "terminated" });
});

test("17.9.8: a close ends it after the items that have arrived, and also during an outage", async (t) => {
  const { app, items, server, advance, count } = await resuming(t);
  await server.send(1);
  server.wire.cut();
  await advance(GRACE);
  const waiting = reading(resume(() => count()));
  await advance(5000);
  await app.close();
  const [unread, late] = [reading(items), reading(resume(() => count()))];
  await settled();
  assert.deepEqual([unread.read, unread.state, waiting.state, late.state], [[1], "terminated", "terminated", "terminated"]);
});

test("an error of the function ends it, even one that would reopen a download", async (t) => {
  const { server, advance, count } = await page(t);
  const thrown = new main.RequestError("peer-gone");
  const open = (last) => {
    if (last !== 1) return count();
    throw thrown;
  };
  const outcome = Array.fromAsync(resume(open)).catch((error) => error);
  await server.send(1);
  await server.respond(...INTERRUPTED);
  await advance(100);
  assert.equal(await outcome, thrown);
  await assert.rejects(resume(() => open(1)).next(), (error) => error === thrown);
});

test("a wrong function gives a TypeError, and each request that it has made is aborted", async (t) => {
  const { app, server, count } = await page(t);
  assert.throws(() => resume([]), { name: "TypeError", message: /needs a function/ });
  assert.throws(() => resume(() => count(), { timeout: 1 }), { name: "TypeError", message: /unknown option `timeout`/ });
  for (const [open, message] of [
    [async () => count(), /not a promise/],
    [() => app.server.watch("level"), /not a watch/],
    [() => void count(), /and return it/],
    [() => (count(), count()), /only one download/],
    [() => app.server.stream("talk", {}, { input: [] }), /with input/],
  ]) {
    await assert.rejects(resume(open).next(), { name: "TypeError", message });
  }
  assert.deepEqual([server.requests.length, server.signals], [4, ["abort", "abort", "abort", "abort"]]);
  const earlier = count();
  earlier.response().catch(() => {});
  await assert.rejects(resume(() => earlier).next(), { name: "TypeError", message: /a new download in each call/ });
});

test("17.10.4: a later download cannot use another connection, whose user may differ", async (t) => {
  const { server, advance, count } = await page(t);
  const other = new ClientApp({});
  const outcome = Array.fromAsync(resume((last) => (last ? other.server.stream("count") : count()))).catch((error) => error);
  await server.send(1);
  await server.respond(...INTERRUPTED);
  await advance(100);
  assert.match((await outcome).message, /the same connection/);
});

test("17.10.2: the worker is held back by the reader", async () => {
  const { link, worker } = await pair({ abilities: { ping: () => {} } });
  let produced = 0;
  worker.stream("blocks", function* () {
    for (;;) yield [++produced, new Uint8Array(1 << 16)];
  });
  const items = main.resume(() => link.stream("blocks"));
  assert.equal((await take(items))[0], 1);
  for (let n = 0; n < 50; n++) await link.request("ping");
  assert.ok(produced < 20, `${produced} items`);
  await items.return();
});

test("it has a tag, so that Vue does not wrap it in a proxy", async () => {
  assert.equal(Object.prototype.toString.call(resume(() => {})), "[object ResumedDownload]");
});
