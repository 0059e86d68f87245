// What the package learns of Node's own WebSocket, and when `ws` takes over from it.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { createSecureServer } from "node:http2";
import https from "node:https";
import { test } from "node:test";

import { WebSocketServer } from "ws";

import { HandshakeRefusal } from "../src/base/error.js";
import { dial } from "../src/transport/sockets.js";
import { authority, listening, member } from "./network.js";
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
  assert.deepEqual(await failures(`ws://${await listening(t, server)}`, 4), ["standard", "ws", "standard", "ws"]);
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

/** Returns the reason in the error of a first dial, which Node's own WebSocket makes, and whether that is a refusal. */
async function failureOf(address) {
  const { message, cause } = await dial(address, new AbortController().signal).then(assert.fail, (error) => error);
  return [message.replace(`cannot connect to ${address}: `, ""), cause instanceof HandshakeRefusal];
}

for (const [status, isRefusal] of [[401, true], [403, true], [502, false]]) {
  test(`4.1.8: status ${status} is reported by Node's own WebSocket, as ${isRefusal ? "a" : "no"} refusal`, async (t) => {
    const address = `ws://${await listening(t, http.createServer((_, response) => response.writeHead(status).end()))}`;
    const [message, isLasting] = await failureOf(address);
    const [reported, hint = ""] = message.split("; ");
    assert.deepEqual([reported, /behind a proxy.*`Origin`/.test(hint), isLasting], [`Unexpected server response: ${status}`, status === 403, isRefusal]);
  });
}

test("4.1.8: status 401 over HTTP/2 is a refusal", async (t) => {
  const agent = new Agent({ connect: { rejectUnauthorized: false } });
  t.after(() => agent.destroy());
  replace(t, globalThis, DISPATCHER, agent);
  const { cert, key } = (await authority(t, "vault")).tls("vault");
  const server = createSecureServer({ cert, key, settings: { enableConnectProtocol: true } });
  server.on("stream", (stream) => stream.on("error", () => {}).respond({ ":status": 401 }, { endStream: true }));
  assert.deepEqual(await failureOf(`wss://${await listening(t, server)}`), ["Unexpected server response: 401", true]);
});

test("4.1.8: a certificate that Node's own WebSocket rejects is a refusal", async (t) => {
  const { cert, key } = (await authority(t, "vault")).tls("vault");
  const [reason, isRefusal] = await failureOf(`wss://${await listening(t, https.createServer({ cert, key }))}`);
  assert.match(reason, /^unable to verify the first certificate/);
  assert.equal(isRefusal, true);
});

test("a closed port is reported by Node's own WebSocket", async () => {
  const address = await reservedAddress();
  assert.deepEqual(await failureOf(`ws://${address}`), [`connect ECONNREFUSED ${address}`, false]);
});

test("Node's own WebSocket releases its socket although the peer never answers the close", { timeout: 20_000 }, async (t) => {
  const server = http.createServer();
  const dialling = dial(`ws://${await listening(t, server)}`, new AbortController().signal);
  const [request, socket, head] = await once(server, "upgrade");
  t.after(() => socket.destroy());
  new WebSocketServer({ noServer: true }).handleUpgrade(request, socket, head, () => socket.removeAllListeners("data").resume());
  const channel = await dialling;
  channel.close();
  await once(socket, "end");
});

test("a dispatcher of the program makes the connection", async (t) => {
  const paths = [];
  const recording = (dispatch) => (options, handler) => (paths.push(options.path), dispatch(options, handler));
  replace(t, globalThis, DISPATCHER, new Agent().compose(recording));
  const address = await (await member(t, undefined, "svc")).listen("ws://127.0.0.1:0");
  await (await member(t)).connect(`svc@${address}/path`);
  assert.deepEqual(paths, ["/path"]);
});
