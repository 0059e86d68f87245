// What counts as progress beneath the framing: a part of a TLS record or of a WebSocket data frame does, and a ping does not
// (specification, section 4.8). Needs `nacp-cli` for the certificates.

import assert from "node:assert/strict";
import { EventEmitter, on, once } from "node:events";
import net from "node:net";
import { Duplex } from "node:stream";
import { test } from "node:test";
import tls from "node:tls";

import { install } from "@sinonjs/fake-timers";
import { WebSocketServer } from "ws";

import { listen } from "../src/transport/node.js";
import { dial } from "../src/transport/sockets.js";
import { authority, listening } from "./network.js";
import { settled } from "./scenario.js";

const keys = async (t) => (await authority(t, "vault")).tls("vault");

/** Records the lengths that a channel reports, and those of its frames. */
function observe(t, channel) {
  t.after(() => channel.close());
  const seen = Object.assign(new EventEmitter(), { reads: [] });
  channel.onbytes = (length) => seen.reads.push(length) && seen.emit("read");
  channel.onframe = ({ length }) => seen.emit("frame", length);
  return seen;
}

async function webSocket(t, security) {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  t.after(() => server.close());
  await once(server, "listening");
  const address = `ws://127.0.0.1:${server.address().port}`;
  const [[far, { socket }], channel] = await Promise.all([once(server, "connection"), dial(address, new AbortController().signal, security)]);
  return { far, socket, seen: observe(t, channel) };
}

// Only `ws` can send headers.
for (const [client, security] of [["Node's WebSocket", {}], ["ws", { headers: { a: "b" } }]]) {
  test(`4.8.1: with ${client}, pings and pongs are no progress`, async (t) => {
    const { far, seen } = await webSocket(t, security);
    far.pong("unasked");
    far.ping("are you there?");
    await once(far, "pong");
    assert.deepEqual(seen.reads, []);
  });

  for (const [length, header] of [[125, [125]], [300, [126, 1, 44]], [70_000, [127, 0, 0, 0, 0, 0, 1, 0x11, 0x70]]]) {
    test(`4.8.1: with ${client}, each byte of a data frame of ${length} bytes is progress, and none of the pings around it`, async (t) => {
      const { far, socket, seen } = await webSocket(t, security);
      const ping = Uint8Array.of(0x89, 1, 0x82);
      socket.write(ping);
      // The payload looks like pings, and the header arrives byte by byte.
      for (const byte of [0x82, ...header]) await Promise.all([once(seen, "read"), socket.write(Uint8Array.of(byte))]);
      socket.write(Buffer.concat([Buffer.alloc(length, 0x89), ping]));
      assert.deepEqual(await once(seen, "frame"), [length]);
      far.ping("last");
      for await (const [data] of on(far, "pong")) if (String(data) === "last") break;
      assert.equal(seen.reads.reduce((sum, read) => sum + read), 1 + header.length + length);
    });
  }
}

/** Wraps a socket, so that the test can keep back what TLS writes. `held` then has those bytes. */
function gate(socket) {
  const write = (bytes, _, done) => {
    if (gated.held) gated.held.push(bytes);
    else socket.write(bytes);
    done();
    gated.emit("written");
  };
  const gated = new Duplex({ read() {}, write }).on("error", () => {});
  socket.on("error", () => {}).on("data", (bytes) => gated.push(bytes));
  return gated;
}

/** Each returns a channel of the package, its TCP socket, and the test's end: a TCP socket, its gate, and what sends through both. */
const SECURE = {
  async "a dialled tls:// connection"(t, credentials) {
    return dialSecure(t, "tls", credentials, async (secure) => secure);
  },
  async "a dialled wss:// connection"(t, credentials) {
    return dialSecure(t, "wss", credentials, async (secure) => {
      const [head] = await once(secure, "data");
      const headers = Object.fromEntries(Array.from(String(head).matchAll(/^(.+?): (.*)$/gm), ([, name, value]) => [name.toLowerCase(), value]));
      const upgrader = new WebSocketServer({ noServer: true });
      const web = await new Promise((resolve) => upgrader.handleUpgrade({ method: "GET", headers }, secure, Buffer.alloc(0), resolve));
      return { write: (bytes) => web.send(bytes), web };
    });
  },
  async "an accepted tls:// connection"(t, credentials) {
    const { promise: accepted, resolve: accept } = Promise.withResolvers();
    const wrapped = t.mock.method(tls.Server.prototype, "emit");
    const server = await listen("tls://127.0.0.1:0", { tls: credentials, options: {}, unregistered: { add: () => () => {} }, accept });
    t.after(server.close);
    const socket = net.connect(server.address.split(":").at(-1), "127.0.0.1");
    const gated = gate(socket);
    const sender = tls.connect({ socket: gated, ...credentials, checkServerIdentity() {} }).on("error", () => {});
    const channel = await accepted;
    return { channel, near: wrapped.mock.calls.find((call) => call.arguments[0] === "connection").arguments[1], socket, gated, sender };
  },
};

async function dialSecure(t, scheme, credentials, upgrade) {
  const server = net.createServer();
  const connect = t.mock.method(net, "connect");
  const dialling = dial(`${scheme}://${await listening(t, server)}`, new AbortController().signal, { app: "vault", tls: credentials });
  const [socket] = await once(server, "connection");
  const gated = gate(socket);
  const sender = await upgrade(new tls.TLSSocket(gated, { isServer: true, ...credentials }).on("error", () => {}));
  return { channel: await dialling, near: connect.mock.calls[0].result, socket, gated, sender };
}

for (const [what, open] of Object.entries(SECURE)) {
  test(`4.8.1: on ${what}, each second in which a TLS record grows is progress`, async (t) => {
    const clock = install({ toFake: ["setInterval", "clearInterval"] });
    t.after(() => clock.uninstall());
    const { channel, near, socket, gated, sender } = await open(t, await keys(t));
    t.after(() => socket.destroy());
    const seen = observe(t, channel);
    await Promise.all([once(seen, "read"), sender.write(Uint8Array.of(0))]);
    seen.reads.length = 0;
    clock.tick(1000);
    assert.deepEqual(seen.reads, [], "a whole record is reported only once");

    gated.held = [];
    sender.write(new Uint8Array(10_000));
    while (Buffer.concat(gated.held).length < 10_000) await once(gated, "written");
    const record = Buffer.concat(gated.held);
    for (const start of [0, 1000]) {
      const expected = near.bytesRead + 1000;
      socket.write(record.subarray(start, start + 1000));
      while (near.bytesRead < expected) await settled();
      clock.tick(2000);
    }
    assert.deepEqual(seen.reads, [0, 0]);

    socket.destroy();
    await new Promise((resolve) => (channel.onclose = resolve));
    assert.equal(clock.countTimers(), 0);
  });
}

test("4.8.1: the TLS records to a wss:// address have at most 4 KiB, because a proxy forwards only whole ones", async (t) => {
  const { channel, socket, sender } = await SECURE["a dialled wss:// connection"](t, await keys(t));
  t.after(() => socket.destroy());
  const reads = [];
  socket.on("data", (bytes) => reads.push(bytes));
  channel.send(new Uint8Array(60_000));
  await once(sender.web, "message");
  const [bytes, lengths] = [Buffer.concat(reads), []];
  for (let at = 0; at < bytes.length; at += 5 + lengths.at(-1)) lengths.push(bytes.readUInt16BE(at + 3));
  // TLS 1.3 adds a type and a tag.
  assert.equal(Math.max(...lengths), 4096 + 17);
});
