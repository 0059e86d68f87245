// Mutual TLS with the Rust implementation, using the certificates of `nacp-cli keys`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { ClientRequest } from "node:http";
import { test } from "node:test";
import { connect } from "node:tls";

import { dial } from "../src/transport/sockets.js";
import { Client } from "./client.js";
import { authority, member, run, server } from "./network.js";

const APPS = ["vault", "alice", "worker/*"];

for (const scheme of ["tls://", "wss://"]) {
  test(`over ${scheme}, both certificates must name their apps`, { timeout: 20_000 }, async (t) => {
    const [{ folder, tls }, other] = await Promise.all([authority(t, ...APPS), authority(t, ...APPS)]);
    const { target, address } = await server(t, (address) => ["serve", address, "--as", "vault", "--keys", folder], scheme);
    const alice = await member(t, target, "alice", { tls: tls("alice") });
    assert.equal(await alice.links.get("vault").request("add", { a: 1, b: 2 }), 3);
    await assert.rejects(member(t, target, "bob", { tls: tls("alice") }), { reason: "unauthorized" });
    const open = (app, tls) => dial(address, new AbortController().signal, { app, tls });
    await assert.rejects(open("bank", tls("alice")), /certificate is for `vault`: expected `bank`/);
    await assert.rejects(open("*", tls("alice")), /name the expected app/);
    await assert.rejects(open("vault", other.tls("alice")), { reason: "unreachable", message: /certificate/ });
    const stranger = await member(t, undefined, "alice", { tls: { ...other.tls("alice"), ca: tls("alice").ca } });
    const warned = new Promise((resolve) => (stranger.onwarning = resolve));
    await stranger.connect(target, { forever: true });
    assert.match((await warned).error.message, /alert (unknown ca|decrypt error)/);
  });
}

test("a wss:// dial succeeds if the server's hello arrives before the HTTP request has its socket", { timeout: 20_000 }, async (t) => {
  const { folder, tls } = await authority(t, ...APPS);
  const { target } = await server(t, (address) => ["serve", address, "--as", "vault", "--keys", folder], "wss://");
  const { onSocket } = ClientRequest.prototype;
  const late = t.mock.method(ClientRequest.prototype, "onSocket", function (socket) {
    // The event loop would read the hello, so this must not yield.
    const deadline = performance.now() + 10_000;
    while (!socket._handle._parent.hasPendingRead()) assert.ok(performance.now() < deadline, "the server has sent no hello");
    onSocket.call(this, socket);
  });
  const alice = await member(t, target, "alice", { tls: tls("alice") });
  assert.equal(await alice.links.get("vault").request("add", { a: 1, b: 2 }), 3);
  assert.equal(late.mock.callCount(), 1);
});

test("a tls:// listener admits only apps that its CA has certified", async (t) => {
  const [{ folder, tls }, other] = await Promise.all([authority(t, ...APPS), authority(t, ...APPS)]);
  const vault = await member(t, undefined, "vault", { tls: tls("vault"), abilities: { who: (_, { caller }) => caller } });
  const target = `vault@${await vault.listen("tls://127.0.0.1:0")}`;
  assert.match(await run("call", target, "who", "--as", "alice", "--keys", folder), /^"?alice"?\n$/);
  const worker = await member(t, target, "worker/7", { tls: tls("worker@") });
  assert.equal(await worker.links.get("vault").request("who"), "worker/7");
  const { ca } = tls("alice");
  for (const wrong of [tls("worker@"), { ca }, { ...other.tls("alice"), ca }]) {
    await assert.rejects(member(t, target, "alice", { tls: wrong }), { reason: "unauthorized" });
  }
});

test("a stalled TLS handshake is closed at the handshake timeout or the limit", { timeout: 20_000 }, async (t) => {
  const tls = (await authority(t, ...APPS)).tls("vault");
  for (const options of [{ handshakeTimeout: 1 }, { handshakeTimeout: Infinity, limits: { maxUnregisteredPeers: 1 } }]) {
    const { host } = new URL(await (await member(t, undefined, "vault", { tls, ...options })).listen("tls://127.0.0.1:0"));
    const clients = [new Client(`vault@${host}`), new Client(`vault@${host}`)];
    t.after(() => clients.forEach(({ socket }) => socket.destroy()));
    assert.equal(await Promise.race(clients.map(({ closed }) => closed)), "closed");
  }
});

test("both implementations accept TLS 1.2 and 1.3, and refuse 1.1", async (t) => {
  const { folder, tls } = await authority(t, ...APPS);
  const rust = await server(t, (address) => ["serve", address, "--as", "vault", "--keys", folder], "tls://");
  const node = await member(t, undefined, "vault", { tls: tls("vault") });
  for (const address of [rust.address, await node.listen("tls://127.0.0.1:0")]) {
    const negotiate = async (version) => {
      const options = { minVersion: version, maxVersion: version, ciphers: "DEFAULT@SECLEVEL=0", checkServerIdentity() {} };
      const socket = connect(Number(new URL(address).port), "127.0.0.1", { ...tls("alice"), ...options });
      return once(socket, "secureConnect").then(() => socket.getProtocol()).finally(() => socket.destroy());
    };
    for (const version of ["TLSv1.2", "TLSv1.3"]) assert.equal(await negotiate(version), version);
    await assert.rejects(negotiate("TLSv1.1"), /alert/);
  }
});
