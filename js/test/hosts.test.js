// Dialling hosts that require HTTP headers or limit the size of frames.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { inspect } from "node:util";
import { WebSocketServer } from "ws";

import { WebChannel } from "../src/transport/channel.js";
import { NApp } from "../nacp.js";
import { made } from "./apps.js";

/**
 * Serves an app behind a WebSocket server that records each handshake and the largest frame.
 * @param {import("node:test").TestContext} t
 */
async function host(t) {
  const app = made(NApp, "host", { abilities: { echo: (value) => value } });
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  t.after(() => server.close());
  await once(server, "listening");
  const seen = { handshakes: [], largest: 0, server, address: `ws://127.0.0.1:${server.address().port}` };
  server.on("connection", (socket, { headers }) => {
    seen.handshakes.push(headers);
    socket.on("message", (frame) => (seen.largest = Math.max(seen.largest, frame.byteLength)));
    app.accept(new WebChannel(socket));
  });
  return seen;
}

test("HTTP headers are sent with every handshake, including the one that asks for the app's name and a reconnect", async (t) => {
  const { address, handshakes, server } = await host(t);
  const caller = made(NApp, "caller");
  const link = await caller.connect(address, { httpHeaders: { Authorization: "Bearer sesame", "X-User": "Zoë 李" } });
  for (const socket of server.clients) socket.terminate();
  await once(server, "connection");
  assert.equal(await link.request("echo", 7), 7);
  const received = handshakes.map((headers) => [headers.authorization, Buffer.from(headers["x-user"] ?? "", "latin1").toString()]);
  assert.deepEqual(received, Array(3).fill(["Bearer sesame", "Zoë 李"]));
  assert.doesNotMatch(inspect(caller, { depth: null }), /sesame/);
  await caller.close();
});

test("a connect to an app that is online adds HTTP headers to reconnects, and does not remove them", async (t) => {
  const { address, handshakes, server } = await host(t);
  const caller = made(NApp, "caller", { auth: "secret" });
  const link = await caller.connect(address);
  await caller.connect(address, { httpHeaders: { Authorization: "Bearer sesame" } });
  await caller.connect(`host@${address}`);
  handshakes.length = 0;
  for (const socket of server.clients) socket.terminate();
  await once(server, "connection");
  assert.equal(await link.request("echo", 7), 7);
  assert.deepEqual(handshakes.map((headers) => headers.authorization), ["Bearer sesame"]);
  await caller.close();
});

test("invalid and reserved HTTP headers are refused before dialling, without their values", async () => {
  const caller = made(NApp, "caller");
  caller.open = () => assert.fail("dialled");
  for (const [httpHeaders, message] of [
    [{ "Authorization: sesame": "" }, "an HTTP header name is invalid: use letters, digits and `-`, without a colon"],
    [{ "X-Key": "sesame\n" }, "the value of the HTTP header `X-Key` must be a string without line breaks or other control characters"],
    [{ "X-Key": undefined }, "the value of the HTTP header `X-Key` must be a string without line breaks or other control characters"],
    [{ HOST: "sesame" }, "the HTTP header `HOST` is reserved for the WebSocket handshake"],
    [{ "Sec-WebSocket-Protocol": "sesame" }, "the HTTP header `Sec-WebSocket-Protocol` is reserved for the WebSocket handshake"],
    [{ Cookie: "a=1", cookie: "b=2" }, "the HTTP header `cookie` is given twice: join its values"],
    [{ X: "1".repeat(16 << 10) }, "the HTTP headers exceed 64 entries or 16384 bytes"],
    [new Headers({ "X-Key": "sesame" }), "`httpHeaders` must be a plain object"],
  ]) {
    await assert.rejects(caller.connect("host@ws://127.0.0.1:1", { httpHeaders }), { name: "TypeError", message });
  }
});

test("HTTP headers are not sent unencrypted to another machine", async () => {
  const caller = made(NApp, "caller");
  caller.open = () => assert.fail("dialled");
  await assert.rejects(caller.connect("host@ws://host.invalid", { httpHeaders: { "X-Key": "sesame" } }), { reason: "exposed" });
});

test("no frame exceeds `chunkSize`", async (t) => {
  const seen = await host(t);
  const caller = made(NApp, "caller", { limits: { chunkSize: 64 } });
  const link = await caller.connect(`host@${seen.address}`);
  const text = "x".repeat(1000);
  assert.equal(await link.request("echo", text), text);
  assert.equal(seen.largest, 64);
  assert.throws(() => new NApp("a", { limits: { chunkSize: 32 } }), /`chunkSize` must be at least 33/);
  await caller.close();
});
