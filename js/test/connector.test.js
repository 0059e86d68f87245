// Dialling a host name that has several addresses, under Node.

import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import net from "node:net";
import { test } from "node:test";

import { dial } from "../src/transport/sockets.js";
import { member } from "./network.js";
import { reservedAddress } from "./port.js";
import { range, settled, virtualTime, watch } from "./scenario.js";

// Node's own WebSocket makes its own connections.
delete globalThis.WebSocket;

const { connect } = net;
const [FIRST, SECOND, V6] = ["127.0.0.2", "127.0.0.3", "::1"];
const portOf = (address) => Number(address.split(":").at(-1));

/** Resolves every name to `addresses`, and makes each connection with `open`. Returns the sockets, each with its `host`. */
function intercept(t, addresses, open = () => new net.Socket()) {
  const sockets = [];
  t.mock.method(dns, "lookup", (_, __, done) => done(null, addresses.map((address) => ({ address, family: net.isIP(address) }))));
  t.mock.method(net, "connect", (options) => sockets[sockets.push(Object.assign(open(options), { host: options.host })) - 1]);
  return sockets;
}

/** Gives names two addresses, which lead to these loopback ports. */
const route = (t, first, second) => intercept(t, [FIRST, SECOND], ({ host }) => connect(host === SECOND ? second : first, "127.0.0.1"));

const hosts = (sockets) => sockets.map(({ host }) => host);
const fail = (socket, code) => socket.destroy(Object.assign(new Error(code), { code }));

async function listening(t, name, scheme = "") {
  const app = await member(t, undefined, name, { admit: "everybody" });
  return { app, port: portOf(await app.listen(`${scheme}127.0.0.1:0`)) };
}

/** Dials, and waits for the first socket. */
async function start(sockets, failed = new Set(), timeout = 10_000) {
  const [controller, before] = [new AbortController(), sockets.length];
  const dialling = watch(dial("svc.test:1", controller.signal, { failed, timeout }));
  while (sockets.length === before) await settled();
  return Object.assign(dialling, { abort: (reason) => controller.abort(reason) });
}

for (const scheme of ["", "ws://", "tls://", "wss://"]) {
  test(`over ${scheme || "TCP"}, an address that accepts but never answers goes last`, async (t) => {
    const frozen = net.createServer((socket) => socket.on("error", () => {}).resume());
    await once(frozen.listen(0, "127.0.0.1"), "listening");
    t.after(() => frozen.close());
    const sockets = route(t, frozen.address().port, frozen.address().port);
    const advance = virtualTime(t);
    const caller = await member(t, undefined, "caller");
    for (const expected of [FIRST, SECOND, FIRST]) {
      const connecting = watch(caller.connect(`svc@${scheme}svc.test:1`));
      const [socket] = await once(frozen, "connection");
      await once(socket, "data");
      await advance(10_000);
      assert.deepEqual([connecting.state, sockets.at(-1).destroyed, hosts(sockets.splice(0))], ["response-timeout", true, [expected]]);
    }
  });
}

for (const scheme of ["", "ws://"]) {
  test(`over ${scheme || "TCP"}, an address at which another app answers goes last`, async (t) => {
    const sockets = route(t, (await listening(t, "other", scheme)).port, (await listening(t, "svc", scheme)).port);
    virtualTime(t);
    const caller = await member(t, undefined, "caller");
    await assert.rejects(caller.connect(`svc@${scheme}svc.test:1`), { reason: "expect-mismatch" });
    await caller.connect(`svc@${scheme}svc.test:1`);
    assert.deepEqual(hosts(sockets), [FIRST, SECOND]);
  });
}

for (const [reason, next] of [["ack-timeout", SECOND], ["heartbeat-timeout", SECOND], ["transport-closed", FIRST]]) {
  test(`after ${reason}, a reconnect takes ${next === FIRST ? "the same" : "another"} address`, async (t) => {
    const { app, port } = await listening(t, "svc");
    const sockets = route(t, port, port);
    const advance = virtualTime(t);
    const link = await (await member(t, undefined, "caller")).connect("svc@svc.test:1");
    link.lose(reason);
    await new Promise((resolve) => (app.onlink = resolve));
    await advance(100);
    await link.online();
    assert.deepEqual(hosts(sockets), [FIRST, next]);
  });
}

test("a host that is 400 ms away is reached although its other address is unroutable", async (t) => {
  const sockets = intercept(t, [FIRST, V6]);
  const advance = virtualTime(t);
  const dialling = await start(sockets);
  await advance(249);
  assert.deepEqual(hosts(sockets), [FIRST]);
  await advance(1);
  fail(sockets[1], "ENETUNREACH");
  await advance(150);
  sockets[0].emit("connect");
  await settled();
  assert.deepEqual([dialling.state, sockets[0].destroyed], ["resolved", false]);
});

test("address families alternate, and a failure starts the next address at once", async (t) => {
  const sockets = intercept(t, [FIRST, FIRST, SECOND, V6], () => fail(new net.Socket(), "ECONNREFUSED"));
  virtualTime(t);
  await assert.rejects(dial("svc.test:1", new AbortController().signal), { message: "cannot connect to svc.test:1: ECONNREFUSED" });
  assert.deepEqual(hosts(sockets), [FIRST, V6, SECOND]);
});

test("an overtaken address is closed, and then starts 2 s after the other", async (t) => {
  const [sockets, failed] = [intercept(t, [FIRST, SECOND]), new Set()];
  const advance = virtualTime(t);
  await start(sockets, failed);
  await advance(250);
  sockets[1].emit("connect");
  assert.deepEqual(sockets.splice(0).map(({ destroyed }) => destroyed), [true, false]);
  const dialling = await start(sockets, failed);
  await advance(1999);
  assert.deepEqual(hosts(sockets), [SECOND]);
  await advance(1);
  dialling.abort();
  assert.deepEqual(sockets.map(({ host, destroyed }) => [host, destroyed]), [[SECOND, true], [FIRST, true]]);
});

for (const refusing of [0, 1]) {
  test(`a silent address delays the refusal of address ${refusing} by 2 s`, async (t) => {
    const sockets = intercept(t, [V6, FIRST]);
    const advance = virtualTime(t);
    const dialling = await start(sockets);
    await advance(250 * refusing);
    await once(fail(sockets[refusing], "ECONNREFUSED"), "error");
    await advance(1999);
    assert.equal(sockets[1 - refusing].destroyed, false);
    await advance(1);
    assert.deepEqual([dialling.state, sockets[1 - refusing].destroyed], ["unreachable", true]);
  });
}

test("a silent address is awaited for a fifth of a longer timeout", async (t) => {
  const sockets = intercept(t, [V6, FIRST]);
  const advance = virtualTime(t);
  const dialling = await start(sockets, new Set(), 60_000);
  await once(fail(sockets[0], "ECONNREFUSED"), "error");
  await advance(11_999);
  assert.equal(dialling.state, "pending");
  await advance(1);
  assert.equal(dialling.state, "unreachable");
});

test("a connection clears its address's failure, and an obsolete dial records none", async (t) => {
  const [sockets, failed] = [intercept(t, [FIRST]), new Set([`${FIRST} 1`])];
  const dialling = await start(sockets, failed);
  sockets[0].emit("connect");
  dialling.abort("obsolete");
  assert.deepEqual([...failed], []);
});

test("only the last 1024 failed addresses are remembered", async (t) => {
  intercept(t, [FIRST], () => fail(new net.Socket(), "ECONNREFUSED"));
  const failed = new Set(range(1024));
  await assert.rejects(dial("svc.test:1", new AbortController().signal, { failed }), { reason: "unreachable" });
  assert.deepEqual([failed.size, failed.has(0)], [1024, false]);
});

for (const scheme of ["", "ws://", "tls://", "wss://"]) {
  test(`over ${scheme || "TCP"}, a socket that connects to itself is reset`, { skip: process.platform !== "linux" }, async (t) => {
    const address = await reservedAddress();
    intercept(t, [], ({ host, port }) => connect({ host, port, localAddress: host, localPort: Number(port) }).unref());
    const reset = t.mock.method(net.Socket.prototype, "resetAndDestroy");
    await assert.rejects(dial(scheme + address, new AbortController().signal), { reason: "unreachable", message: /ECONNREFUSED/ });
    assert.equal(reset.mock.callCount(), 1);
  });
}

test("a standard WebSocket is used although ws is installed", async (t) => {
  t.after(() => delete globalThis.WebSocket);
  globalThis.WebSocket = function () {
    throw new Error("the standard WebSocket was used");
  };
  await assert.rejects(dial(`ws://${await reservedAddress()}`, new AbortController().signal), /the standard WebSocket was used/);
});
