// Whom a listener serves without `admit` (specification, rules 10.6 and 20.1.1).

import assert from "node:assert/strict";
import { test } from "node:test";

import { WebSocket } from "ws";

import { authority, member } from "./network.js";

const FORWARDED = ["Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-IP", "Via", "CF-Connecting-IP"].map((name) => ({ [name]: "203.0.113.9" }));
const REBOUND = ["other.example", "other.example:7420", "localhost.example", "127.0.0.1.example"].map((host) => ({ host }));
const REMEDY = /set the option `admit` to a function, or to "everybody"$/;

/** Resolves with the status of a WebSocket handshake. */
function upgrade(address, headers) {
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(address, { headers }).on("error", reject);
    const end = (status) => {
      resolve(status);
      socket.terminate();
    };
    socket.on("open", () => end(101)).on("unexpected-response", (_, response) => end(response.statusCode));
  });
}

test("without authentication, no kind of listener binds beyond loopback", async (t) => {
  const { cert, key } = (await authority(t, "bank")).tls("bank");
  const app = await member(t, undefined, "bank", { tls: { cert, key } });
  for (const scheme of ["", "ws://", "tls://"]) {
    for (const host of ["0.0.0.0", "[::]", "0"]) await assert.rejects(app.listen(`${scheme}${host}:0`), { message: REMEDY });
    for (const host of ["127.0.0.1", "localhost"]) assert.match(await app.listen(`${scheme}${host}:0`), /:[1-9]\d*$/);
  }
});

test("`admit` allows that, and so does a CA, but only for the listener that requires certificates", async (t) => {
  for (const admit of ["everybody", () => false]) assert.match(await (await member(t, undefined, "bank", { admit })).listen("0.0.0.0:0"), /^0\.0\.0\.0:/);
  const app = await member(t, undefined, "bank", { tls: (await authority(t, "bank")).tls("bank") });
  assert.match(await app.listen("tls://0.0.0.0:0"), /^tls:\/\/0\.0\.0\.0:/);
  await assert.rejects(app.listen("ws://0.0.0.0:0"), { message: REMEDY });
});

test("two apps that admit everybody can dial each other", async (t) => {
  const [a, b] = await Promise.all(["a", "b"].map((name) => member(t, undefined, name, { admit: "everybody", abilities: { name: () => name } })));
  const [atA, atB] = await Promise.all([a, b].map((app) => app.listen("127.0.0.1:0")));
  const links = await Promise.all([a.connect(`b@${atB}`), b.connect(`a@${atA}`)]);
  assert.deepEqual(await Promise.all(links.map((link) => link.request("name", {}))), ["b", "a"]);
});

test("without `admit`, a forwarded upgrade and one for another host are refused, and the remedy is logged once", async (t) => {
  const logged = t.mock.method(console, "warn", () => {});
  const address = await (await member(t, undefined, "bank")).listen("ws://127.0.0.1:0");
  for (const headers of [...FORWARDED, ...REBOUND]) assert.equal(await upgrade(address, headers), 403, JSON.stringify(headers));
  for (const host of ["localhost", "LOCALHOST:7420", "127.0.0.1", "[::1]:7420"]) assert.equal(await upgrade(address, { host }), 101, host);
  assert.equal(logged.mock.callCount(), 1);
  assert.match(logged.mock.calls[0].arguments[0], REMEDY);
});

test("with `admit`, they are served", async (t) => {
  for (const admit of ["everybody", () => true]) {
    const address = await (await member(t, undefined, "bank", { admit })).listen("ws://127.0.0.1:0");
    for (const headers of [...FORWARDED, ...REBOUND]) assert.equal(await upgrade(address, headers), 101);
  }
});

test("a page of a listed site is a stranger, and one from loopback the local user", async (t) => {
  const app = await member(t, undefined, "bank", { origins: ["https://example.org"], jobs: { hold: () => new Promise(() => {}) } });
  const target = `bank@${await app.listen("ws://127.0.0.1:0")}`;
  const from = async (origin) => (await member(t)).connect(target, { httpHeaders: origin && { origin } });
  await (await from()).run("hold", {}, { key: "k" }).accepted();
  assert.equal((await (await from("https://example.org")).jobs()).length, 0);
  assert.equal((await (await from("http://localhost:8000")).jobs()).length, 1);
});

test("a certificate verifies its app, which is not the local user", async (t) => {
  const { tls } = await authority(t, "bank", "ann");
  const app = await member(t, undefined, "bank", { tls: tls("bank"), abilities: { whoami: (_, { user }) => user } });
  const link = await (await member(t, undefined, "ann", { tls: tls("ann") })).connect(`bank@${await app.listen("tls://127.0.0.1:0")}`);
  assert.equal(await link.request("whoami"), "ann");
  await assert.rejects(link.subscribe("news"), { reason: "forbidden" });
});
