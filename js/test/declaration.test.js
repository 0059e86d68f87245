// Declarations that exceed a peer's limit (specification, rule 6.3.3).

import assert from "node:assert/strict";
import { test } from "node:test";

import { encode } from "../src/wire/cbor.js";
import { NApp } from "../nacp.js";
import { made } from "./apps.js";
import { range } from "./scenario.js";

test("an app with 600 described methods serves, and `introduce` returns the descriptions", async () => {
  const [server, description] = [made(NApp, "server"), "x".repeat(100)];
  for (const n of range(600)) server.ability(`Books.method${n}`, () => n, description);
  const link = await made(NApp).connect(`server@${await server.listen("127.0.0.1:0")}`);
  assert.deepEqual([await link.request("Books.method599"), link.decl.abilities.length], [599, 600]);
  assert.deepEqual((await link.introduce()).abilities[599], { name: "Books.method599", description });
});

test("a handler whose name no longer fits is refused with the limit, and a replaced one needs no room", () => {
  const app = new NApp();
  const name = (n) => `${n}`.padStart(200, "x");
  assert.throws(() => range(400).forEach((n) => app.job(name(n), () => {})), { name: "RangeError", message: /65536 bytes: raise `limits.maxDeclBytes`/ });
  app.job(name(0), () => {});
  assert.deepEqual([app.decl.events.length, encode(app.decl).length], [296, 65_438]);
});

test("a client names the limit that the server's declaration exceeds", async () => {
  const server = made(NApp, "server", { abilities: { ["x".repeat(100)]() {} } });
  const connecting = made(NApp, undefined, { limits: { maxDeclBytes: 100 }, connectTimeout: 2000 }).connect(`server@${await server.listen("127.0.0.1:0")}`);
  await assert.rejects(connecting, { reason: "limit-reached", message: "the declaration of `server` exceeds 100 bytes: raise `limits.maxDeclBytes`" });
});
