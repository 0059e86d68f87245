// The forms in which the main entry takes a request's headers.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { made } from "./apps.js";
import { collect } from "./network.js";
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
      assert.deepEqual(await collect(link.stream("download", {}, { headers })), [expected]);
      assert.deepEqual(await link.watch("download", {}, { headers }).recv(), expected);
      assert.deepEqual(await link.watch("download", {}, { headers: () => headers }).recv(), expected);
    }
  });
}
