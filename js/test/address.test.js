// Addresses as people type them.

import assert from "node:assert/strict";
import { test } from "node:test";

import { parseTarget } from "../address.js";
import { NApp } from "../nacp.js";
import { made } from "./apps.js";

test("a scheme before the app id applies to the address", () => {
  for (const target of ["wss://vault@host:1/a/", "WSS://vault@host:1/a/", "vault@Wss://host:1/a/"]) {
    assert.deepEqual(parseTarget(target), { app: "vault", address: "wss://host:1/a/" });
  }
});

test("tcp://, upper-case schemes and a trailing slash are accepted", async () => {
  for (const scheme of ["TCP://", "WS://"]) {
    const [, port] = /(\d+)$/.exec(await made(NApp, "app").listen(`${scheme}127.0.0.1:0/`));
    assert.equal((await made(NApp).connect(`${scheme}app@127.0.0.1:${port}/`)).app, "app");
  }
});

test("an unsupported transport is refused, and never dialled in plain text", async () => {
  const address = await made(NApp, "app").listen("127.0.0.1:0");
  await assert.rejects(made(NApp).connect(`tls://app@${address}`), TypeError);
  await assert.rejects(made(NApp).connect(`http://${address}`), /the HTTP transport is not supported/);
});

test("a plain GET to a WebSocket listener gets 426", async () => {
  const address = await made(NApp).listen("ws://127.0.0.1:0");
  assert.equal((await fetch(address.replace("ws", "http"))).status, 426);
});
