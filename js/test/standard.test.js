// When `ws` takes over from Node's own WebSocket.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { test } from "node:test";

import { dial } from "../src/transport/sockets.js";
import { member } from "./network.js";
import { reservedAddress } from "./port.js";

const DISPATCHER = Symbol.for("undici.globalDispatcher.2");
// Loads Node's HTTP client, which installs its dispatcher.
new Headers();
const Agent = globalThis[DISPATCHER].constructor;

class Failing {
  constructor() {
    setImmediate(() => this.onerror({ message: "standard" }));
  }

  close() {}
}

function replace(t, object, name, value) {
  const before = object[name];
  const set = (value) => Object.defineProperty(object, name, { value, writable: true, configurable: name === "WebSocket" });
  set(value);
  t.after(() => set(before));
}

/** Makes Node's own WebSocket fail every dial. */
function breakStandard(t) {
  for (const object of [globalThis, http]) replace(t, object, "WebSocket", Failing);
}

/** Dials as an app does, and returns which implementation failed each time. */
async function failures(address, count, reason = undefined) {
  const [failed, used] = [new Set(), []];
  while (used.length < count) {
    const controller = new AbortController();
    await dial(address, controller.signal, { failed }).catch(({ message }) => used.push(message.endsWith("standard") ? "standard" : "ws"));
    controller.abort(reason);
  }
  return used;
}

test("ws takes over after a failed dial, and stays while the server is unreachable", async (t) => {
  breakStandard(t);
  const address = `ws://${await reservedAddress()}`;
  assert.deepEqual(await failures(address, 3), ["standard", "ws", "ws"]);
  assert.deepEqual(await failures(address, 2, "obsolete"), ["standard", "standard"]);
});

test("the standard WebSocket returns when a server rejects ws", async (t) => {
  breakStandard(t);
  const server = http.createServer((_, response) => response.writeHead(403).end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  assert.deepEqual(await failures(`ws://127.0.0.1:${server.address().port}`, 4), ["standard", "ws", "standard", "ws"]);
});

test("a WebSocket that the program has replaced is never bypassed", async (t) => {
  replace(t, globalThis, "WebSocket", Failing);
  assert.deepEqual(await failures(`ws://${await reservedAddress()}`, 2), ["standard", "standard"]);
});

for (const [what, create] of [
  ["TLS options", () => new Agent({ connect: { ca: "pinned" } })],
  ["a connector", () => new Agent({ connect() {} })],
  ["a factory", () => new Agent({ factory() {} })],
  ["an interceptor", () => new Agent().compose((dispatch) => (options, handler) => dispatch(options, handler))],
  ["another class", () => new (class ProxyAgent extends Agent {})()],
]) {
  test(`a dispatcher with ${what} is never bypassed`, async (t) => {
    breakStandard(t);
    replace(t, globalThis, DISPATCHER, create());
    assert.deepEqual(await failures(`ws://${await reservedAddress()}`, 2), ["standard", "standard"]);
  });
}

test("Node's own WebSocket is used first, and ws after a connection has gone silent", async (t) => {
  const address = await (await member(t, undefined, "svc")).listen("ws://127.0.0.1:0");
  const request = t.mock.method(http, "request");
  const link = await (await member(t)).connect(`svc@${address}`);
  assert.equal(request.mock.callCount(), 0);
  link.lose("heartbeat-timeout");
  await link.online();
  assert.equal(request.mock.callCount(), 1);
});
