// The forms in which the main entry takes a request's headers.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { made } from "./apps.js";
import { reservedAddress } from "./port.js";

for (const forever of [false, true]) {
  test(`the entries of a \`Headers\` or a \`Map\` are sent, with \`forever: ${forever}\``, async () => {
    const echo = (_, { headers }) => headers;
    const server = made(NApp, "server", { abilities: { call: echo }, jobs: { job: echo } });
    server.stream("download", async function* (_, { headers }) {
      yield headers;
    });
    const address = await server.listen(await reservedAddress());
    const link = await made(NApp, "client").connect(`server@${address}`, { forever });
    const expected = { trace: "7" };
    const withGetter = Object.assign(Object.create({ get() {} }), expected);
    for (const headers of [new Headers(expected), new Map(Object.entries(expected)), withGetter]) {
      assert.deepEqual(await link.request("call", {}, { headers }), expected);
      assert.deepEqual(await link.run("job", {}, { headers }).response(), expected);
      assert.deepEqual(await Array.fromAsync(link.stream("download", {}, { headers })), [expected]);
      assert.deepEqual(await link.watch("download", {}, { headers }).recv(), expected);
      assert.deepEqual(await link.watch("download", {}, { headers: () => headers }).recv(), expected);
    }
  });
}

const REFUSED = { name: "TypeError", message: /^the headers of a request must be a plain object/ };
/** Neither a spread nor the encoder finds the headers in these. */
const OPAQUE = [() => ({ trace: "7" }), Promise.resolve({ trace: "7" }), [["trace", "7"]], new Map([["trace", "7"]]).entries(), "trace: 7", 7];

for (const forever of [false, true]) {
  test(`headers in any other form are a TypeError on every path, with \`forever: ${forever}\``, async () => {
    const server = made(NApp, "server");
    const link = await made(NApp, "client").connect(`server@${await server.listen(await reservedAddress())}`, { forever });
    for (const headers of OPAQUE) {
      await assert.rejects(link.request("call", {}, { headers }), REFUSED);
      assert.throws(() => link.run("job", {}, { headers }), REFUSED);
      assert.throws(() => link.run("job", {}, { headers, key: "k" }), REFUSED);
      assert.throws(() => link.stream("download", {}, { headers }), REFUSED);
      await assert.rejects(link.enqueue("job", {}, { headers, key: "k" }), REFUSED);
      await assert.rejects(link.enqueue("job", {}, { headers, key: "k", priority: 1 }), REFUSED);
      await assert.rejects(link.add("job", [{ key: "k" }], { headers }), REFUSED);
      if (typeof headers !== "function") assert.throws(() => link.watch("download", {}, { headers }), REFUSED);
      if (!headers.then) await assert.rejects(link.watch("download", {}, { headers: () => headers }).recv(), REFUSED);
    }
  });

  test(`headers are sent as their \`toJSON\` returns them, and \`null\` is none, with \`forever: ${forever}\``, async () => {
    const echo = (_, { headers }) => headers;
    const server = made(NApp, "server", { abilities: { call: echo }, jobs: { job: echo } });
    const link = await made(NApp, "client").connect(`server@${await server.listen(await reservedAddress())}`, { forever });
    for (const [headers, expected] of [[Object.create({ toJSON: () => ({ trace: "7" }) }), { trace: "7" }], [null, {}]]) {
      assert.deepEqual(await link.request("call", {}, { headers }), expected);
      assert.deepEqual(await link.run("job", {}, { headers }).response(), expected);
    }
  });
}
