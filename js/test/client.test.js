// The entry `nacp/client`, against a JavaScript server.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { promisify } from "node:util";

import * as nacp from "nacp/client";

import { NApp } from "../nacp.js";
import { made, never } from "./apps.js";
import { reservedAddress } from "./port.js";
import { requestsTo, scenario, settled } from "./scenario.js";

const TIME = "2026-01-02T03:04:05.678Z";
const READABLE = { "nacp-form": "readable" };

async function serve(options, address) {
  const app = made(NApp, "chat", options);
  return { app, address: await app.listen(address ?? `ws://${await reservedAddress()}`) };
}

function connect(t, address, options) {
  const connection = nacp.connect(address, options);
  t.after(() => connection.close());
  return connection;
}

function becomes(connection, wanted) {
  return new Promise((resolve) => {
    if (connection.state === wanted) resolve();
    connection.onStateChange((state) => state === wanted && resolve());
  });
}

const rejection = (promise) => promise.then(assert.fail, (error) => error);

test("requests of every kind can be made before an unnamed server has answered", async (t) => {
  const { app, address } = await serve({ abilities: { echo: (value) => value }, jobs: { double: (n) => 2 * n } });
  app.stream("shout", async function* (_, { input }) {
    for await (const word of input) yield word.toUpperCase();
  }, { takesInput: true });
  app.stream("level", async function* () {
    yield 7;
    await never();
  });
  const connection = connect(t, address.replace("ws", "http"));
  const [subscribing, ...results] = [
    connection.subscribe("clock:*"),
    connection.request("echo", 1),
    connection.run("double", 2).response(),
    connection.run("double", 3, { key: "k" }).response(),
    Array.fromAsync(connection.stream("shout", {}, { input: ["a", "b"] })),
    connection.watch("level").recv(),
  ];
  assert.equal(connection.state, "connecting");
  assert.deepEqual(await Promise.all(results), [1, 4, 6, ["A", "B"], 7]);
  assert.equal(await connection.join("double", "k").response(), 6);
  const events = (await subscribing)[Symbol.asyncIterator]();
  app.emit("clock:tick", 1);
  assert.deepEqual((await events.next()).value, { name: "clock:tick", payload: 1 });
});

test("each listener follows the state until it is removed", async (t) => {
  const address = `ws://${await reservedAddress()}`;
  const connection = connect(t, address);
  const [all, first] = [[], []];
  const { onStateChange } = connection;
  onStateChange((state) => all.push(state));
  const remove = onStateChange((state) => (first.push(state), remove()));
  await becomes(connection, "offline");
  assert.equal(connection.error.reason, "unreachable");
  const { app } = await serve({}, address);
  await becomes(connection, "online");
  assert.equal(connection.error, undefined);
  app.close();
  await becomes(connection, "offline");
  await connection.close();
  assert.deepEqual([all, first], [["offline", "online", "offline", "closed"], ["offline"]]);
  await assert.rejects(connection.request("echo"), { reason: "terminated", mayHaveRun: false });
});

test("a refused register fails requests as unauthorized, watches and subscriptions wait, and `reauthenticate` recovers", async (t) => {
  let [token, level] = ["valid", 0];
  const started = [];
  const hang = (n) => (started.push(n), never());
  const admit = (_, auth) => auth === "valid" && { principal: "ann" };
  const { app, address } = await serve({ admit, subscribers: ["*"], abilities: { hang, echo: (n) => n }, jobs: { hang } });
  app.stream("level", async function* () {
    yield ++level;
    await never();
  });
  const warn = t.mock.method(console, "warn");
  const connection = connect(t, `chat@${address}`, { auth: () => token });
  const open = [connection.request("hang", 1), connection.run("hang", 2, { key: "k" }).response()].map(rejection);
  const [watch, events] = [connection.watch("level"), await connection.subscribe("clock:*")];
  assert.equal(await watch.recv(), 1);

  token = "expired";
  connection.reauthenticate();
  assert.equal(connection.state, "connecting");
  const held = rejection(connection.request("hang", 3));
  await becomes(connection, "unauthorized");
  assert.equal(watch.latest, undefined);
  const later = [connection.request("hang", 4), connection.run("hang", 5, { key: "l" }).response(), connection.subscribe("a:b")].map(rejection);
  const errors = await Promise.all([...open, held, ...later]);
  assert.deepEqual(errors.map(({ reason }) => reason), Array(6).fill("unauthorized"));
  assert.deepEqual(errors.map(({ mayHaveRun }) => mayHaveRun), [true, true, false, false, false, false]);

  token = "valid";
  connection.reauthenticate();
  assert.deepEqual([await connection.request("echo", 6), await watch.recv(), connection.state], [6, 2, "online"]);
  app.emit("clock:tick", 7);
  assert.equal((await events[Symbol.asyncIterator]().next()).value.payload, 7);
  assert.deepEqual([started, warn.mock.callCount()], [[1, 2], 0]);
});

test("values are sent as by `JSON.stringify`, except those that it would lose", async (t) => {
  const { app, address } = await serve({ abilities: { echo: (value) => value } });
  app.job("input", async (argument, { inputs }) => [argument, (await inputs.next()).value]);
  app.stream("items", async function* (argument, { input }) {
    yield [argument, ...(await Array.fromAsync(input))];
  }, { takesInput: true });
  app.stream("level", async function* (argument) {
    yield argument;
  });
  const connection = connect(t, `chat@${address}`);
  const date = new Date(TIME);
  // eslint-disable-next-line no-sparse-arrays
  const list = [undefined, , () => {}, -0, new String("a")];
  const value = { date, list, absent: undefined, method() {}, symbol: Symbol(), own: { toJSON: (key) => key }, url: new URL("http://a/") };
  assert.deepEqual(await connection.request("echo", value), JSON.parse(JSON.stringify(value)));
  const kept = [Uint8Array.of(1), 2n ** 64n, Infinity];
  const [bytes, ...rest] = await connection.request("echo", [Buffer.of(1), ...kept.slice(1), new Set([date]), new Map([[1, date]])]);
  assert.deepEqual([Uint8Array.from(bytes), ...rest], [...kept, new Set([TIME]), { 1: TIME }]);
  assert.deepEqual([...(await connection.request("echo", { toJSON: () => Uint8Array.of(1).buffer }))], [1]);

  const job = connection.run("input", date);
  job.signal(date);
  assert.deepEqual(await job.response(), [TIME, TIME]);
  assert.deepEqual(await Array.fromAsync(connection.stream("items", date, { input: [date] })), [[TIME, TIME]]);
  assert.equal(await connection.watch("level", date).recv(), TIME);

  const circle = {};
  circle.self = circle;
  await assert.rejects(connection.request("echo", circle), new RangeError("a value is nested too deeply, or is circular"));
  await assert.rejects(connection.request("echo", { file: new Blob([]) }), TypeError);
  await assert.rejects(connection.request("echo", { at: new Date("tomorrow") }), new RangeError("an invalid Date cannot be sent"));
  await assert.rejects(connection.request("echo", { user: Promise.resolve() }), new TypeError("a value of the type Promise cannot be sent: await it first"));
  const numbers = [NaN, -Infinity, 2 ** 53 - 1, 1e300, 2n ** 53n + 1n, 2n ** 64n + 1n, -(2n ** 63n)];
  assert.deepEqual(await connection.request("echo", numbers), numbers);
});

test("whatever a request yields has the keys and dates of JSON", async (t) => {
  const kept = () => [new Map([[1, 2], ["1", 3]]), new Map([[[], 1]]), Uint8Array.of(1)];
  const value = () => new Map([[7, { at: [new Date(5)], flags: new Map([[true, new Date(6)]]), kept: kept() }]]);
  const expected = { 7: { at: [5], flags: { true: 6 }, kept: kept() } };
  const { app, address } = await serve({ abilities: { value } });
  app.job("report", (_, { progress }) => (progress(value()), value()));
  app.stream("items", async function* () {
    yield value();
  });
  const connection = connect(t, `chat@${address}`);
  const job = connection.run("report");
  const yielded = [await connection.request("value"), ...(await Array.fromAsync(job)), await job.response()];
  yielded.push(...(await Array.fromAsync(connection.stream("items"))), await connection.watch("items").recv());
  assert.deepEqual(yielded, Array(5).fill(expected));
});

test("a method's own error has the keys and dates of JSON", async (t) => {
  const { app, connect } = scenario(t);
  const wire = await connect();
  const link = app.links.get("peer");
  const outcomes = [nacp.callMethod(link, "call")(), nacp.jobMethod(link, "job")().response()].map((it) => it.catch((error) => error.value));
  await settled();
  for (const request of [...requestsTo(wire, "call"), ...requestsTo(wire, "job")]) {
    wire.answer(request, { error: "no", value: new Map([[1, new Date(5)]]) }, { isOk: false, whyNotOk: "processor-failed" });
  }
  assert.deepEqual(await Promise.all(outcomes), [{ 1: 5 }, { 1: 5 }]);
});

for (const [kind, open] of Object.entries({ connection: connect, link: (_, target) => made(NApp).connect(target) })) {
  test(`typed methods on a ${kind} ask for the readable form, and send a date as text`, async (t) => {
    const describe = (argument, { headers }) => ({ argument, headers });
    const { app, address } = await serve({ abilities: { call: describe }, jobs: { job: describe } });
    app.stream("upload", async (argument, context) => ({ ...describe(argument, context), items: await Array.fromAsync(context.input) }), { takesInput: true });
    app.stream("download", async function* (argument, context) {
      yield describe(argument, context);
    });
    const caller = await open(t, `chat@${address}`);
    const [given, argument, headers] = [{ at: new Date(TIME) }, { at: TIME }, { ...READABLE, a: "b" }];
    const options = { headers: { a: "b" } };
    assert.deepEqual(await nacp.callMethod(caller, "call")(), { argument: {}, headers: READABLE });
    assert.deepEqual(await nacp.callMethod(caller, "call")(given, options), { argument, headers });
    assert.deepEqual(await nacp.jobMethod(caller, "job")(given, { ...options, key: "k" }).response(), { argument, headers });
    assert.deepEqual(await nacp.uploadMethod(caller, "upload")(given, [given], options), { argument, headers, items: [argument] });
    assert.deepEqual(await nacp.uploadMethod(caller, "upload")([1], options), { argument: {}, headers, items: [1] });
    assert.deepEqual(await nacp.duplexMethod(caller, "upload")(undefined, [1]).response(), { argument: {}, headers: READABLE, items: [1] });
    assert.deepEqual(await Array.fromAsync(nacp.downloadMethod(caller, "download")(given, options)), [{ argument, headers }]);
    assert.deepEqual(await nacp.watchMethod(caller, "download")(given, { headers: async () => ({ a: "b" }) }).recv(), { argument, headers });
    await assert.rejects(nacp.uploadMethod(caller, "upload")(given), TypeError);
  });
}

test("`isError` accepts only the error value of the same method", async (t) => {
  const { app, address } = await serve();
  // A JavaScript handler cannot fail with a value, so the responses are made here.
  app.handlers.serve = (link, { id, kind, payload }) => {
    link.respond(id, { kind, isOk: false, whyNotOk: "processor-failed", payload: { error: "no", ...(Array.isArray(payload) ? payload[1] : payload) } });
  };
  const connection = connect(t, `chat@${address}`);
  const failures = {
    callMethod: (method, argument) => method(argument),
    jobMethod: (method, argument) => method(argument).response(),
    uploadMethod: (method, argument) => method(argument, []),
    downloadMethod: (method, argument) => Array.fromAsync(method(argument)),
    duplexMethod: (method, argument) => Array.fromAsync(method(argument, [])),
    watchMethod: (method, argument) => method(argument).recv(),
  };
  for (const [factory, fail] of Object.entries(failures)) {
    const [method, other] = [nacp[factory](connection, "own"), nacp[factory](connection, "other")];
    const [typed, unit, untyped] = await Promise.all([{ value: { type: "TooLong" } }, { value: null }, {}].map((payload) => rejection(fail(method, payload))));
    assert.deepEqual([typed.value, typed.mayHaveRun], [{ type: "TooLong" }, false]);
    assert.deepEqual([typed, unit, untyped, undefined, { ...typed }].map(method.isError), [true, true, false, false, false], factory);
    assert.equal(other.isError(typed), false);
  }
});

test("the server's requests to a client are refused, except its health", async (t) => {
  const { app, address } = await serve();
  await becomes(connect(t, `chat@${address}`), "online");
  const [link] = app.links.values();
  await assert.rejects(link.request("count"), { reason: "processor-failed", kind: "not-found" });
  assert.deepEqual(await link.request("NApp.health"), {});
});

test("a singleton is shared by those that ask for one at the same address, until it is closed", async (t) => {
  const { address } = await serve();
  const singleton = (target) => connect(t, target, { singleton: true });
  const first = singleton(address);
  assert.deepEqual([singleton(address), singleton(`chat@${address}`), connect(t, address)].map((each) => each === first), [true, false, false]);
  first.close();
  assert.equal(singleton(address).state, "connecting");
});

test("invalid arguments throw at once, and a credential that would be exposed closes the connection", async (t) => {
  for (const [address, options, message] of [
    [undefined, {}, /the address must be/],
    ["ftp://host.invalid", {}, /is not a valid address/],
    ["/nacp", { forever: true }, /unknown option `forever`/],
    ["/nacp", { auth: "token" }, /`auth` is sent only to a server that the address names/],
  ]) {
    assert.throws(() => nacp.connect(address, options), { name: "TypeError", message });
  }
  assert.throws(() => nacp.callMethod(Promise.resolve(), "Chat.post"), { name: "TypeError", message: /needs a connection or a link/ });
  const idle = nacp.connect("/nacp");
  await assert.rejects(idle.request("a", {}, { key: "k" }), { name: "TypeError", message: /unknown option `key`/ });
  assert.throws(() => nacp.downloadMethod(idle, "a")({}, AbortSignal.abort()), { name: "TypeError", message: /must be a plain object/ });
  const warnings = [];
  const connection = connect(t, "chat@ws://host.invalid", { auth: "token", onwarning: ({ reason }) => warnings.push(reason) });
  await assert.rejects(connection.request("echo"), { reason: "terminated" });
  assert.deepEqual([connection.state, connection.error.reason, warnings], ["closed", "exposed", ["exposed"]]);
});

test("headers that would be lost are a TypeError, and only a watch takes a function", async (t) => {
  const { app, address } = await serve({ abilities: { echo: () => {} }, jobs: { echo: () => {} } });
  app.stream("echo", async function* (_, { headers }) {
    yield headers;
  });
  const connection = connect(t, `chat@${address}`);
  const expected = { name: "TypeError", message: /headers of a request must be a plain object/ };
  const compute = () => ({ a: "b" });
  for (const headers of [new Headers({ a: "b" }), new Map([["a", "b"]]), "a: b", compute]) {
    await assert.rejects(connection.request("echo", {}, { headers }), expected);
    await assert.rejects(nacp.callMethod(connection, "echo")({}, { headers }), expected);
    for (const method of ["run", "stream"]) assert.throws(() => connection[method]("echo", {}, { headers }), expected);
    if (headers !== compute) assert.throws(() => connection.watch("echo", {}, { headers }), expected);
  }
  assert.deepEqual(await connection.watch("echo", {}, { headers: compute }).recv(), { ...READABLE, a: "b" });
  const error = await rejection(connection.watch("echo", {}, { headers: () => new Headers(), timeout: 1 }).recv());
  assert.match(error.cause.message, expected.message);
});

test("a connection that has closed itself leaves no listener on the page", async (t) => {
  const page = new EventTarget();
  for (const method of ["addEventListener", "removeEventListener"]) {
    globalThis[method] = page[method].bind(page);
    t.after(() => delete globalThis[method]);
  }
  const listeners = () => ["pagehide", "online"].map((type) => getEventListeners(page, type).length);
  const connection = connect(t, "chat@ws://host.invalid", { auth: "token", onwarning() {} });
  assert.deepEqual(listeners(), [1, 1]);
  await becomes(connection, "closed");
  assert.deepEqual(listeners(), [0, 0]);
});

test("the tab's next page ends the handlers of one that could not unregister", async (t) => {
  const [page, stored] = [new EventTarget(), new Map()];
  const globals = {
    addEventListener: page.addEventListener.bind(page),
    removeEventListener: page.removeEventListener.bind(page),
    sessionStorage: { getItem: (key) => stored.get(key) ?? null, setItem: stored.set.bind(stored), removeItem: stored.delete.bind(stored) },
  };
  Object.assign(globalThis, globals);
  t.after(() => Object.keys(globals).forEach((name) => delete globalThis[name]));
  const signals = [];
  const { app, address } = await serve({ abilities: { caller: (_, { caller }) => caller } });
  app.stream("reply", async function* (_, { signal }) {
    yield signals.push(signal);
    await never();
  });
  const first = connect(t, `chat@${address}`);
  const reply = first.stream("reply");
  await reply[Symbol.asyncIterator]().next();
  const id = await first.request("caller");
  const stop = first.onStateChange(() => (stop(), page.dispatchEvent(new Event("pagehide"))));
  app.links.get(id).channel.close();
  await becomes(first, "closed");
  assert.deepEqual([Array.from(stored.values(), (text) => JSON.parse(text).app), signals[0].aborted], [[id], false]);

  const second = connect(t, `chat@${address}`);
  assert.deepEqual([await second.request("caller"), signals[0].aborted, stored.size], [id, true, 0]);
  page.dispatchEvent(new Event("pagehide"));
  assert.equal(stored.size, 0);
});

test("without a page, a relative address is not dialled, requests fail, and the process exits", async () => {
  const program = `
    import { connect } from ${JSON.stringify(new URL("../client.js", import.meta.url))};
    const connection = connect("/nacp");
    connection.reauthenticate();
    const requests = [connection.request("a"), connection.run("a", {}, { key: "k" }).response(), connection.stream("a").response()];
    requests.push(connection.watch("a").recv(), connection.subscribe("a"));
    console.log(connection.state, ...(await Promise.all(requests.map((request) => request.catch(({ reason }) => reason)))));`;
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { timeout: 20_000 });
  assert.deepEqual([stdout, stderr], [`connecting${" no-origin".repeat(5)}\n`, ""]);
});

test("objects with private fields have a tag, by which Vue knows not to wrap them in a proxy", async (t) => {
  const { app, address } = await serve();
  const [connection, link] = [connect(t, `chat@${address}`), await made(NApp).connect(`chat@${address}`)];
  const signal = AbortSignal.abort();
  const stream = connection.stream("a", {}, { signal });
  const objects = [connection, app, link, link.run("a", {}, { signal }), stream, stream[Symbol.asyncIterator](), link.watch("a", {}, { signal })];
  objects.push(await link.subscribe("a"), link.results());
  const tags = objects.map((object) => Object.prototype.toString.call(object).slice(8, -1));
  assert.deepEqual(tags, ["Connection", "NApp", "Link", "Job", "StreamJob", "Reader", "Watch", "Subscription", "Results"]);
});
