// The hooks of `nacp/react`, in StrictMode and against a JavaScript server. The test runner fails a test that leaves an unhandled rejection.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { afterEach, beforeEach, mock, test } from "node:test";
import { setImmediate as nextTask } from "node:timers/promises";

import FakeTimers from "@sinonjs/fake-timers";
import { parseHTML } from "linkedom";
import { connect, resume } from "nacp/client";
import { useConnectionState, useStream, useUser, useWatch } from "nacp/react";
import React, { StrictMode, createElement as h, useLayoutEffect } from "react";
import { flushSync } from "react-dom";
import { createRoot, hydrateRoot } from "react-dom/client";
import { renderToString } from "react-dom/server";

import { NApp } from "../nacp.js";
import { made, never, until } from "./apps.js";
import { reservedAddress } from "./port.js";
import { tagOf } from "./scenario.js";

const NO_VALUE = { value: undefined, isConnected: false, error: undefined };
const NO_ITEMS = { items: [], isDone: false, result: undefined, error: undefined };

const { document } = parseHTML("<html><body></body></html>");
// React reads the current event from it. Without a global `document`, the package does not take this process for a page.
globalThis.window = { document, HTMLIFrameElement: class {} };

let logs;
beforeEach(() => (logs = [mock.method(console, "error"), mock.method(console, "warn")]));
afterEach(() => {
  const lines = logs.flatMap((log) => log.mock.calls.map((call) => call.arguments));
  mock.restoreAll();
  assert.deepEqual(lines, []);
});

/** Mounts a component that calls `useHook(prop)`. `commits` has the prop and the state of each render that was committed. */
function mount(t, useHook, first, wrap = (element) => element) {
  const commits = [];
  function Probe({ prop }) {
    const state = useHook(prop);
    useLayoutEffect(() => void commits.push({ prop, state }), [prop, state]);
    return null;
  }
  const root = createRoot(document.createElement("div"));
  const render = (prop) => flushSync(() => root.render(h(StrictMode, null, wrap(h(Probe, { prop }), prop))));
  const unmount = () => root.unmount();
  t.after(unmount);
  render(first);
  /** Resolves with the current state once it passes the check. */
  const reaches = async (check) => (await until(() => check(commits.at(-1).state)), commits.at(-1).state);
  return { commits, render, unmount, reaches, done: () => reaches(({ isDone }) => isDone) };
}

/** Returns a server that listens after `start`, and a connection to it. */
async function offline(t) {
  const [app, address] = [made(NApp, "chat", { abilities: { ping: () => {} } }), `ws://${await reservedAddress()}`];
  const connection = connect(`chat@${address}`);
  t.after(() => connection.close());
  const start = async () => {
    await app.listen(address);
    await connection.request("ping");
  };
  return { app, connection, start };
}

async function online(t) {
  const setup = await offline(t);
  await setup.start();
  return setup;
}

/** Returns a handler that yields its argument and then waits for its abort, and the calls that it has had. */
function waiting() {
  const calls = [];
  async function* handler(argument, { signal }) {
    calls.push({ argument, signal });
    yield argument;
    if (!signal.aborted) await once(signal, "abort");
  }
  return { calls, handler };
}

test("the module is a client boundary for server components", () => {
  assert.match(readFileSync(new URL("../react.js", import.meta.url), "utf8"), /^(\/\/.*\n|\n)*"use client";\n/);
});

test("the connection's state follows the connection, also when that is replaced", async (t) => {
  const [{ connection, start }, other] = [await offline(t), await online(t)];
  const view = mount(t, useConnectionState, connection);
  await view.reaches((state) => state === "offline");
  await start();
  await view.reaches((state) => state === "online");
  await connection.close();
  await view.reaches((state) => state === "closed");
  view.render(other.connection);
  assert.equal(view.commits.at(-1).state, "online");
});

test("server rendering opens nothing, and hydration matches it although the connection is online", async (t) => {
  const { app, connection } = await online(t);
  app.stream("echo", waiting().handler);
  let opened = 0;
  function Page({ connection }) {
    const { value } = useWatch(() => (opened++, connection.watch("echo", "room")), []);
    const { items } = useStream(() => (opened++, connection.stream("echo", "word")), []);
    return h("p", null, `${useConnectionState(connection)} ${value} [${items}]`);
  }
  const page = (connection) => h(StrictMode, null, h(Page, { connection }));
  const idle = connect("/nacp");
  t.after(() => idle.close());
  const html = "<p>connecting undefined []</p>";
  assert.deepEqual([renderToString(page(idle)), renderToString(page(connection))], [html, html]);
  await nextTask();
  assert.equal(opened, 0);

  const container = Object.assign(document.createElement("div"), { innerHTML: html });
  const [paragraph, errors] = [container.firstChild, []];
  const root = hydrateRoot(container, page(connection), { onRecoverableError: (error) => errors.push(error) });
  t.after(() => root.unmount());
  await until(() => container.textContent === "online room [word]");
  assert.deepEqual([errors, container.firstChild === paragraph, opened], [[], true, 2]);
});

test("StrictMode starts a stream once, and its items are neither lost nor doubled", async (t) => {
  const { app, connection } = await online(t);
  let starts = 0;
  app.stream("reply", async function* () {
    starts++;
    yield* [0, "", null, false, "end"];
  });
  const open = t.mock.fn(() => connection.stream("reply"));
  const state = await mount(t, () => useStream(open, [])).done();
  assert.deepEqual(state, { items: [0, "", null, false, "end"], isDone: true, result: null, error: undefined });
  assert.deepEqual([starts, open.mock.callCount()], [1, 1]);
});

test("a job and a two-way stream have items and a result, which may be falsy", async (t) => {
  const { app, connection } = await online(t);
  app.job("count", async function* () {
    yield* [1, 2];
    return 0;
  });
  app.stream("shout", async function* (_, { input }) {
    for await (const word of input) yield word.toUpperCase();
    return false;
  }, { takesInput: true });
  const job = mount(t, () => useStream(() => connection.run("count"), []));
  const duplex = mount(t, () => useStream(() => connection.stream("shout", {}, { input: ["a", "b"] }), []));
  assert.deepEqual(await job.done(), { items: [1, 2], isDone: true, result: 0, error: undefined });
  assert.deepEqual(await duplex.done(), { items: ["A", "B"], isDone: true, result: false, error: undefined });
});

for (const [kind, register] of [["stream", "stream"], ["run", "job"]]) {
  test(`a ${register} that fails keeps its items, and one that is refused logs nothing`, async (t) => {
    const { app, connection } = await online(t);
    app[register]("fail", async function* () {
      yield "half";
      throw "no";
    });
    const view = mount(t, (name) => useStream(() => connection[kind](name), [name]), "fail");
    const { items, error } = await view.done();
    assert.deepEqual([items, error.reason], [["half"], "processor-failed"]);
    view.render("absent");
    assert.equal((await view.done()).error.kind, "not-found");
  });

  test(`unmounting ends the handler of a ${register} without a key`, async (t) => {
    const [{ app, connection }, { calls, handler }] = [await online(t), waiting()];
    app[register]("wait", handler);
    const view = mount(t, () => useStream(() => connection[kind]("wait", 1), []));
    await view.reaches(({ items }) => items.length === 1);
    view.unmount();
    await until(() => calls[0].signal.aborted);
  });

  test(`a ${register} that is left while offline never starts`, async (t) => {
    const [{ app, connection, start }, { calls, handler }] = [await offline(t), waiting()];
    app[register]("wait", handler);
    const view = mount(t, (text) => useStream(() => connection[kind]("wait", text), [text]), "left");
    await nextTask();
    view.render("kept");
    await start();
    await view.reaches(({ items }) => items.length === 1);
    assert.deepEqual(calls.map(({ argument }) => argument), ["kept"]);
  });
}

test("unmounting detaches a keyed job, which a later mount joins", async (t) => {
  const { app, connection } = await online(t);
  let [starts, job] = [0, undefined];
  app.job("edit", async function* (_, { inputs }) {
    yield ++starts;
    return (await inputs.next()).value;
  });
  const useEdit = () => useStream(() => (job = connection.run("edit", {}, { key: "k" })), []);
  const view = mount(t, useEdit);
  await view.reaches(({ items }) => items.length === 1);
  view.unmount();
  await assert.rejects(job.response(), { reason: "detached" });
  await connection.join("edit", "k").signal("the end");
  const { result, error } = await mount(t, useEdit).done();
  assert.deepEqual([result, error, starts], ["the end", undefined, 1]);
});

for (const [useHook, kind, initial, shown] of [
  [useWatch, "watch", NO_VALUE, ({ value }) => value],
  [useStream, "stream", NO_ITEMS, ({ items }) => items[0]],
]) {
  test(`${useHook.name} never shows the state of earlier dependencies, and closes their source`, async (t) => {
    const [{ app, connection }, { calls, handler }] = [await online(t), waiting()];
    app.stream("echo", handler);
    const view = mount(t, (id) => useHook(() => (id ? connection[kind]("echo", id) : undefined), [id]));
    for (const id of ["a", "b", "a", undefined]) {
      const count = view.commits.length;
      view.render(id);
      assert.deepEqual(view.commits[count], { prop: id, state: initial });
      await view.reaches((state) => shown(state) === id);
      // A render with the same dependencies opens nothing.
      view.render(id);
    }
    await until(() => calls.every(({ signal }) => signal.aborted));
    assert.deepEqual(calls.map(({ argument }) => argument), ["a", "b", "a"]);
    assert.deepEqual(view.commits.filter(({ prop, state }) => (shown(state) ?? prop) !== prop), []);
    assert.deepEqual(view.commits.at(-1).state, initial);
  });

  test(`${useHook.name} reports what its function throws as an Error, even a falsy value`, async (t) => {
    const view = mount(t, (thrown) => useHook(() => {
      throw thrown;
    }, [thrown]), new RangeError("no"));
    assert.deepEqual((await view.reaches(({ error }) => error)).error, new RangeError("no"));
    for (const thrown of [undefined, 0, ""]) {
      view.render(thrown);
      const { error } = await view.reaches(({ error }) => error);
      assert.deepEqual([error.message, error.cause], ["the source failed with a value that is not an Error", thrown]);
    }
  });

  test(`${useHook.name} rejects wrong arguments, and a function that returns something else`, async (t) => {
    assert.throws(() => useHook(() => undefined), /pass `\[\]`/);
    assert.throws(() => useHook({}, []), /needs a function/);
    const { error } = await mount(t, () => useHook(async () => "text", [])).reaches(({ error }) => error);
    assert.match(error.message, new RegExp(`^the function of \`${useHook.name}\` must return`));
  });
}

test("an item or an error of a source that was left is never shown, and a failure to close it is ignored", async (t) => {
  const reads = [];
  const close = t.mock.fn(() => Promise.reject(new Error("cannot close")));
  const next = () => new Promise((resolve, reject) => reads.push({ resolve, reject }));
  const view = mount(t, (id) => useStream(() => ({ [Symbol.asyncIterator]: () => ({ next, return: close }) }), [id]), 1);
  for (const id of [2, 3]) {
    await nextTask();
    view.render(id);
  }
  await nextTask();
  reads[2].resolve({ done: true });
  await view.done();
  reads[0].resolve({ done: false, value: "late" });
  reads[1].reject(new Error("late"));
  await nextTask();
  view.render(3);
  await nextTask();
  assert.deepEqual([view.commits.at(-1).state, reads.length, close.mock.callCount()], [{ ...NO_ITEMS, isDone: true }, 3, 2]);
});

test("a ReadableStream is cancelled during a read, or if it arrives after the unmount", async (t) => {
  const cancel = t.mock.fn();
  let deliver;
  const views = [() => new ReadableStream({ cancel }), () => new Promise((resolve) => (deliver = resolve))]
    .map((open) => mount(t, () => useStream(open, [])));
  await nextTask();
  for (const view of views) view.unmount();
  deliver(new ReadableStream({ cancel }));
  await until(() => cancel.mock.callCount() === 2);
});

test("10,000 items in separate tasks cause one render for each interval, and no published array changes", async (t) => {
  const clock = FakeTimers.install({ toFake: ["setTimeout", "clearTimeout"] });
  let finish;
  async function* numbers() {
    for (let n = 0; n < 10_000; n++) {
      if (n % 2500 === 0) clock.tick(16);
      yield await nextTask(n);
    }
    finish();
  }
  const view = mount(t, () => useStream(numbers, []));
  await new Promise((resolve) => (finish = resolve));
  await nextTask();
  const timers = clock.countTimers();
  clock.uninstall();
  assert.deepEqual((await view.done()).items, Array.from({ length: 10_000 }, (_, n) => n));
  assert.deepEqual([...new Set(view.commits.map(({ state }) => state))].map(({ items }) => items.length), [0, 2500, 5000, 7500, 10_000]);
  assert.equal(timers, 0);
});

test("a hidden Activity closes its stream, which starts from nothing when it is shown", { skip: !React.Activity }, async (t) => {
  const [{ app, connection }, { calls, handler }] = [await online(t), waiting()];
  app.stream("echo", handler);
  let gate = Promise.resolve();
  const open = async () => (await gate, connection.stream("echo", calls.length + 1));
  const view = mount(t, () => useStream(open, []), "visible", (probe, mode) => h(React.Activity, { mode }, probe));
  await view.reaches(({ items }) => items.length === 1);
  view.render("hidden");
  await until(() => calls[0].signal.aborted);
  let release;
  gate = new Promise((resolve) => (release = resolve));
  view.render("visible");
  assert.deepEqual(await view.reaches(({ items }) => items.length === 0), NO_ITEMS);
  release();
  assert.deepEqual((await view.reaches(({ items }) => items.includes(2))).items, [2]);
});

test("a watch shows a falsy value as connected, and keeps it while offline and after an error", async (t) => {
  const { app, connection } = await online(t);
  app.stream("echo", waiting().handler);
  const view = mount(t, () => useWatch(() => connection.watch("echo", 0), []));
  await view.reaches(({ isConnected }) => isConnected);
  assert.deepEqual(view.commits.find(({ state }) => state.isConnected).state, { value: 0, isConnected: true, error: undefined });
  app.admit = never;
  connection.reauthenticate();
  assert.deepEqual(await view.reaches(({ isConnected }) => !isConnected), { value: 0, isConnected: false, error: undefined });
  await connection.close();
  const { value, isConnected, error } = await view.reaches(({ error }) => error);
  assert.deepEqual([value, isConnected, error.reason], [0, false, "terminated"]);
});

test("a watch that the server ends keeps its value, without an error", async (t) => {
  const { app, connection } = await online(t);
  app.stream("once", async function* () {
    yield 7;
  });
  const view = mount(t, () => useWatch(() => connection.watch("once"), []));
  assert.deepEqual(await view.reaches(({ value, isConnected }) => value && !isConnected), { value: 7, isConnected: false, error: undefined });
});

test("after a login, a watch discards the previous user's value and reopens, whereas a stream fails", async (t) => {
  const { app, connection, start } = await offline(t);
  let [user, release] = ["ann", undefined];
  app.admit = () => ({ principal: user });
  app.stream("name", async function* () {
    if (user === "bob") await new Promise((resolve) => (release = resolve));
    yield user;
    await never();
  });
  await start();
  const open = t.mock.fn(() => connection.stream("name"));
  const [watch, stream] = [mount(t, () => useWatch(() => connection.watch("name"), [])), mount(t, () => useStream(open, []))];
  await watch.reaches(({ value }) => value === "ann");
  await stream.reaches(({ items }) => items.length === 1);

  user = "bob";
  connection.reauthenticate();
  assert.deepEqual(await watch.reaches(({ value }) => value !== "ann"), NO_VALUE);
  await until(() => release);
  release();
  assert.deepEqual(await watch.reaches(({ value }) => value), { value: "bob", isConnected: true, error: undefined });
  assert.deepEqual(watch.commits.filter(({ state }) => state.error), []);
  assert.deepEqual([(await stream.done()).error.reason, open.mock.callCount()], ["user-changed", 1]);
});

test("a logout discards a watch's value and the user, and the next login has another user", async (t) => {
  const { app, connection, start } = await offline(t);
  let user = "ann";
  app.admit = () => ({ principal: user });
  app.stream("name", async function* () {
    yield user;
    await never();
  });
  await start();
  const [watch, key] = [mount(t, () => useWatch(() => connection.watch("name"), [])), mount(t, () => useUser(connection))];
  await watch.reaches(({ value }) => value === "ann");

  user = undefined;
  connection.reauthenticate();
  await key.reaches((tag) => tag === undefined);
  assert.deepEqual(await watch.reaches(({ value }) => value !== "ann"), NO_VALUE);

  user = "bob";
  connection.reauthenticate();
  await watch.reaches(({ value }) => value === "bob");
  assert.deepEqual(key.commits.map(({ state }) => state).filter((tag, at, all) => at === 0 || tag !== all[at - 1]), [tagOf("user:ann"), undefined, tagOf("user:bob")]);
});

test("a job that starts over replaces its items", async (t) => {
  const job = {
    onresume: undefined,
    async *[Symbol.asyncIterator]() {
      yield* ["a", "b"];
      this.onresume({ expected: 2, next: 0 });
      yield "c";
      this.onresume({ expected: 2, next: 3 });
      yield "d";
    },
  };
  assert.deepEqual((await mount(t, () => useStream(() => job, [])).done()).items, ["c", "d"]);
});

test("useStream reads a resumed download of 10,000 items in few renders, and cancels one on unmount", async (t) => {
  const { app, connection } = await online(t);
  const cursors = [];
  let run;
  app.stream("count", async function* ({ from }, context) {
    cursors.push(from);
    run = context;
    for (let n = from; n < 10_000; n++) yield n;
    if (from > 0) await once(context.signal, "abort");
  });
  const useCount = (first) => useStream(() => resume((last) => connection.stream("count", { from: last === undefined ? first : last + 1 })), [first]);
  const startedAt = performance.now();
  const { commits, done, reaches, render, unmount } = mount(t, useCount, 0);
  assert.deepEqual(await done(), { items: Array.from({ length: 10_000 }, (_, n) => n), isDone: true, result: undefined, error: undefined });
  // Each commit copies the items. A timer may fire a millisecond early, and StrictMode runs the first effect twice.
  assert.ok(commits.length <= (performance.now() - startedAt) / 15 + 3, `${commits.length} commits`);
  render(9999);
  await reaches(({ items }) => items.length === 1);
  unmount();
  await until(() => run.signal.aborted);
  assert.deepEqual(cursors, [0, 9999]);
});
