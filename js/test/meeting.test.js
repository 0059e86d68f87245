// How apps meet, lose each other and part, as seen by one of them. The other is the test, which may do it in any order.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { mock, test } from "node:test";

import WebSocket from "ws";

import { encode } from "../src/wire/cbor.js";
import { WebChannel } from "../src/transport/channel.js";
import { frames } from "../src/wire/frames.js";
import { NApp } from "../nacp.js";
import { TcpChannel } from "../src/transport/node.js";
import { Wire, WireApp, dialled, made, native, never } from "./apps.js";
import { virtualTime } from "./scenario.js";

test("a message that cannot be answered ends its connection, and nothing else", async () => {
  const worker = made(NApp, "worker");
  let deep = "id";
  for (let depth = 0; depth < 120; depth++) deep = [deep];
  for (const id of [deep, "", 5, null]) {
    const wire = new Wire("caller", "worker");
    assert.equal(await wire.register(worker, native("1")), undefined);
    wire.say("request", { id, meta: { kind: "ability", target: "any" } });
    assert.equal(wire.closed, "decode-failed", `${id}`);
  }
});

test("what cannot be handled is no better for having come early", async () => {
  let letIn;
  const worker = made(NApp, "worker", { admit: () => new Promise((resolve) => (letIn = resolve)) });
  const wire = new Wire("caller", "worker");
  const registering = wire.register(worker, native("1"));
  wire.say("ack", { meta: { parentId: "none", more: 5 } });
  wire.say("request", { id: "behind it", meta: { kind: "ability", target: "any" } });
  letIn(true);
  assert.equal(await registering, undefined);
  assert.equal(await wire.closes(), "decode-failed");
  assert.equal(wire.heard.some(({ meta }) => meta.parentId === "behind it"), false);
});

test("whoever waits to be let in may not send more than a mebibyte", async () => {
  let asked;
  const worker = made(NApp, "worker", { admit: () => (asked(), never()) });
  const message = { v: { major: 2 }, type: "register", id: "1", from: "caller", to: "worker", payload: {} };
  const [register] = frames(encode(message), 1000);
  const flood = async (connection, write) => {
    const isAsked = new Promise((resolve) => (asked = resolve));
    const closed = new Promise((resolve) => connection.on("error", () => {}).on("close", resolve));
    write(register);
    await isAsked;
    for (let n = 0; n < 11; n++) for (const frame of frames(new Uint8Array(100_000), 1 << 20)) write(frame);
    await closed;
  };
  const socket = connect((await worker.listen("127.0.0.1:0")).split(":")[1], "127.0.0.1").resume();
  await flood(socket, (bytes) => socket.write(bytes));
  const web = new WebSocket(await worker.listen("ws://127.0.0.1:0"));
  await once(web, "open");
  // All but the register is one message that does not end.
  await flood(web, (bytes) => web.send(bytes, { fin: bytes === register }));
});

test("an app that takes no answer at all keeps its connection", async () => {
  const worker = made(NApp, "worker");
  const wire = new Wire("caller", "worker");
  await wire.register(worker, native("1", { maxMessageBytes: 1 }));
  wire.say("subscribe");
  assert.equal(wire.closed, undefined);
  wire.say("request", { id: "beat", meta: { kind: "ability", target: "NApp.heartbeat" } });
  assert.equal((await wire.hears(({ type, meta }) => type === "response" && meta.parentId === "beat")).payload, true);
});

test("pages of this machine may connect, and others that are named", async () => {
  const listening = async (origins) => made(NApp, "worker", { origins }).listen("ws://127.0.0.1:0");
  const isLetIn = async (address, origin) => {
    const socket = new WebSocket(address, { origin });
    const opened = await new Promise((resolve) => {
      socket.on("open", () => resolve(true)).on("error", () => resolve(false));
    });
    socket.terminate();
    return opened;
  };
  const address = await listening(["https://example.org"]);
  for (const [origin, may] of [
    [undefined, true],
    ["https://example.org", true],
    ["http://example.org", false],
    ["https://example.org.evil.com", false],
    ["http://localhost:8000", true],
    ["http://127.0.0.1", true],
    ["http://[::1]:8000", true],
    ["http://localhost.evil.com", false],
    ["http://127.0.0.1.evil.com", false],
    ["null", false],
  ]) {
    assert.equal(await isLetIn(address, origin), may, origin);
  }
  assert.equal(await isLetIn(await listening(["*"]), "null"), true);
});

test("a WebSocket tells later that it has room, and never when it is closed", () => {
  mock.timers.enable({ apis: ["setTimeout"] });
  try {
    const socket = { readyState: 1, bufferedAmount: 0 };
    let told = 0;
    const channel = new WebChannel(socket);
    channel.drained(() => (told += 1));
    assert.equal(told, 0);
    mock.timers.tick(5);
    assert.equal(told, 1);
    channel.drained(() => (told += 1));
    socket.readyState = 3;
    mock.timers.tick(1000);
    assert.equal(told, 1);
  } finally {
    mock.timers.reset();
  }
});

test("a dial that takes too long leaves no connection behind", async (t) => {
  const advance = virtualTime(t);
  // Node's own WebSocket opens an idle connection after it has aborted one.
  const server = createServer((socket) => socket.resume().unref());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const connected = once(server, "connection");
  const caller = made(NApp, "caller", { connectTimeout: 50 });
  const refused = assert.rejects(caller.connect(`worker@ws://127.0.0.1:${server.address().port}`), { reason: "response-timeout" });
  const [socket] = await connected;
  await Promise.all([refused, once(socket, "close"), advance(50)]);
  assert.equal(caller.links.size, 0);
  server.close();
});

test("a connection ends soon though the other side reads nothing", async (t) => {
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const connected = once(server, "connection");
  const socket = connect(server.address().port, "127.0.0.1");
  const [other] = await connected;
  const channel = new TcpChannel(socket);
  channel.send(new Uint8Array(64 << 20));
  t.mock.timers.enable({ apis: ["setTimeout"] });
  channel.close();
  t.mock.timers.tick(1000);
  await once(socket, "close");
  other.destroy();
  server.close();
});

test("of two dials at once, the one that succeeds is enough for both", async () => {
  const caller = made(WireApp, "caller");
  const connecting = Promise.all([caller.connect("worker@worker"), caller.connect("worker@worker")]);
  const [first, second] = [await caller.dials(), await caller.dials()];
  await first.admit(native("1"));
  second.answer(await second.hearsType("register"), {}, { isOk: false, whyNotOk: "appId-in-use" });
  const link = caller.links.get("worker");
  assert.deepEqual(await connecting, [link, link]);
  assert.deepEqual([first.closed, link.state], [undefined, "online"]);
});

test("a second call that fails does not end what the first has begun", async () => {
  class TwoPlaces extends WireApp {
    open(address) {
      return address === "nowhere" ? Promise.reject(new TypeError("no address")) : super.open(address);
    }
  }
  const caller = made(TwoPlaces, "caller");
  const connecting = caller.connect("worker@worker");
  const first = await caller.dials();
  await first.admit(native("1"));
  const link = await connecting;
  first.cut();
  const second = await caller.dials();
  await assert.rejects(caller.connect("worker@nowhere"), TypeError);
  await second.admit(native("1"));
  assert.equal(await link.online(), link);
});

test("an answer to a register that was forgotten meanwhile makes nobody online", async () => {
  const caller = made(WireApp, "caller");
  const connecting = caller.connect("a@a");
  const first = await caller.dials();
  const register = await first.hearsType("register");
  // The app comes by itself, and says goodbye.
  const own = new Wire("a", "caller");
  assert.equal(await own.register(caller, native("1")), undefined);
  own.say("unregister");
  assert.equal(caller.links.get("a").state, "dropped");
  assert.equal(first.closed, "closed");
  first.answer(register, native("1"));
  const second = await caller.dials();
  const again = await second.hearsType("register");
  assert.notEqual(again.payload.link, register.payload.link);
  second.answer(again, native("2"));
  assert.equal((await (await connecting).online()).peer.link, "2");
});

test("of two that come by one name, the second finds the first", async () => {
  const worker = made(NApp, "worker");
  const [old, first, second] = Array.from({ length: 3 }, () => new Wire("caller", "worker"));
  await old.register(worker, native("1"));
  const both = [first.register(worker, native("1")), second.register(worker, native("1"))];
  const beat = await old.hearsType("request");
  assert.equal(beat.meta.target, "NApp.heartbeat");
  // What waits for the answer need not wait any more.
  old.cut();
  assert.equal(await both[0], undefined);
  first.answer(await first.hearsType("request"), true);
  assert.equal(await both[1], "appId-in-use");
  assert.deepEqual([first.closed, second.closed], [undefined, "closed"]);
});

test("a subscription is made again until the app has it, and once each time", async () => {
  const { caller, wire, link } = await dialled();
  const subscribing = link.subscribe("clock:*");
  const subscribe = await wire.hearsType("subscribe");
  wire.say("ack", { meta: { parentId: subscribe.id } });
  // It forgets this app before it has answered.
  wire.cut();
  const second = await caller.dials();
  await second.admit(native("2"));
  second.answer(await second.hearsType("subscribe"));
  const ticks = await subscribing;
  assert.equal(second.heard.filter(({ type }) => type === "subscribe").length, 1);

  // It says goodbye twice, the second time before it has answered.
  caller.options.responseTimeout = 20;
  second.say("unregister");
  const third = await caller.dials();
  await third.admit(native("3"));
  await third.hearsType("subscribe");
  third.say("unregister");
  const fourth = await caller.dials();
  await fourth.admit(native("4"));
  const { id } = await fourth.hearsType("subscribe");
  // It has as long as it likes.
  await assert.rejects(link.request("any", {}, { timeout: 40 }), { reason: "timeout" });
  fourth.say("notify", { meta: { parentId: id, targetSubName: "clock:*", hitSubName: "clock:tick", seq: 0 }, payload: 1 });
  assert.deepEqual((await ticks.next()).value, { name: "clock:tick", payload: 1 });
});

test("a subscription that has ended is not made again", async () => {
  const { caller, wire, link } = await dialled();
  const subscribing = link.subscribe("clock:*");
  wire.answer(await wire.hearsType("subscribe"));
  const ticks = await subscribing;
  wire.cut();
  const second = await caller.dials();
  await second.admit(native("2"));
  await second.hearsType("subscribe");
  ticks.unsubscribe();
  second.cut();
  const third = await caller.dials();
  await third.admit(native("3"));
  link.request("any").catch(() => {});
  await third.hears(({ meta }) => meta.target === "any");
  assert.equal(third.heard.some(({ type }) => type === "subscribe"), false);
});

test("an app that does not say whether it knows this one has forgotten it, also after two cuts", async () => {
  mock.timers.enable({ apis: ["setTimeout"] });
  try {
    const caller = made(WireApp, "caller");
    const connecting = caller.connect("field@field");
    const first = await caller.dials();
    await first.admit({});
    await connecting;
    first.answer(await first.hearsType("subscribe"));
    let wire = first;
    for (let cuts = 0; cuts < 2; cuts++) {
      // What follows from the last message comes first.
      await new Promise(setImmediate);
      wire.cut();
      await new Promise(setImmediate);
      mock.timers.tick(1000);
      wire = await caller.dials();
      await wire.admit({});
      await wire.hearsType("unsubscribe");
    }
    mock.timers.tick(9999);
    await new Promise(setImmediate);
    assert.equal(wire.heard.some(({ type }) => type === "subscribe"), false);
    mock.timers.tick(1);
    await new Promise(setImmediate);
    assert.equal(wire.heard.some(({ type }) => type === "subscribe"), true);
  } finally {
    mock.timers.reset();
  }
});

test("whoever gives up an app that is away leaves nothing of it", async () => {
  const { caller, wire, link } = await dialled();
  const subscribing = link.subscribe("clock:*");
  wire.answer(await wire.hearsType("subscribe"));
  const ticks = await subscribing;
  wire.say("unregister");
  assert.deepEqual([link.state, caller.links.get("worker")], ["dropped", link]);
  await link.disconnect();
  assert.deepEqual(await ticks.next(), { value: undefined, done: true });
  assert.equal(caller.links.size, 0);
});

test("whoever hears that an app has gone is told so when he calls it", async () => {
  let asked;
  const abilities = {
    wait: (_, { signal, link }) => {
      signal.addEventListener("abort", () => void (asked = link.request("any")));
      return never();
    },
  };
  const worker = made(NApp, "worker", { abilities });
  const wire = new Wire("caller", "worker");
  await wire.register(worker, native("1"));
  wire.say("request", { meta: { kind: "ability", target: "wait" } });
  wire.say("unregister");
  await assert.rejects(asked, { reason: "no-route" });
});

test("an app that is closed meets nobody", async () => {
  let letIn;
  const app = made(WireApp, "app", { admit: () => new Promise((resolve) => (letIn = resolve)) });
  const early = new Wire("early", "app");
  early.register(app, native("1"));
  const connecting = assert.rejects(app.connect("worker@worker"), { reason: "terminated" });
  const wire = await app.dials();
  await app.close();
  await wire.admit(native("1"));
  await connecting;
  letIn(true);
  const late = new Wire("late", "app");
  app.accept(late);
  assert.deepEqual([await early.closes(), await late.closes(), await wire.closes()], ["closed", "closed", "closed"]);
  await assert.rejects(app.connect("worker@worker"), { reason: "terminated" });
  assert.equal(app.links.size, 0);
});
