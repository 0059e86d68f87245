// The limits that every implementation shares, checked from outside at their exact boundaries.
//
// `limits.test.js` runs the table against this package, and `tests/facade/javascript.rs` against the Rust crates, with
// `node conformance.js APP@HOST:PORT`. The app has default limits, no handshake timeout within the test, an ability and a job `done` that
// return at once, and an ability `hang` that never returns.

import assert from "node:assert/strict";

import { encode } from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";
import { DEFAULT_LIMITS, PROTOCOL } from "../src/base/limits.js";
import { Client } from "./client.js";

/** A string of `bytes` bytes that has fewer characters. */
const text = (bytes) => "é".repeat(bytes >> 1) + "x".repeat(bytes & 1);
const times = (count, make) => Array.from({ length: count }, (_, n) => make(n));

function declaration(bytes) {
  const padded = (length) => ({ events: [], abilities: [{ name: "a", description: text(length) }] });
  return padded(bytes - (encode(padded(1000)).length - 1000));
}

/** For each limit: the result just beyond it, and an attempt to use `n` of it. `client` is registered, `dial()` is not. */
export const TABLE = {
  maxNameBytes: ["closed", (n, { dial }) => dial(text(n)).register()],
  maxIdBytes: ["closed", (n, { client }) => client.request({}, { id: text(n) })],
  maxKeyBytes: ["processor-rejected", (n, { client }) => client.request({ kind: "event", key: text(n) })],
  // The name and the CBOR heads take 6 bytes.
  maxHeaderBytes: ["malformed", (n, { client }) => client.request({ headers: { h: text(n - 6) } })],
  // The message itself is the first level. A native app knows the limit, and may lose its connection instead.
  maxDepth: ["malformed", async (n, { dial }) => {
    const foreign = dial();
    assert.equal(await foreign.call("register", { payload: { isGateway: false, decl: { events: [], abilities: [] } } }), "ok");
    return foreign.request({}, { raw: new Uint8Array(n).fill(0x81, 0, n - 1) });
  }],
  maxDeclBytes: ["limit-reached", (n, { dial }) => dial().register({ decl: declaration(n) })],
  maxPatternBytes: ["limit-reached", (n, { client }) => client.subscribe(text(n))],
  maxSubscriptions: ["limit-reached", async (n, { client }) => (await Promise.all(times(n, (at) => client.subscribe(`e${at}`)))).at(-1)],
  maxRequests: ["processor-rejected", (n, { client }) => {
    times(n - 1, () => client.send("request", { meta: { kind: "ability", target: "hang" } }));
    return client.request();
  }],
  maxUnfinishedMessages: ["closed", (n, { client }) => {
    times(n, () => client.socket.write(frames(new Uint8Array(100), 64).next().value));
    return client.request();
  }],
  maxUnregisteredPeers: ["closed", async (n, { dial }) => {
    const clients = [];
    while (clients.length < n) await clients[clients.push(dial()) - 1].connected;
    assert.equal(await clients.at(-1).register(), "ok");
    const oldest = await clients[0].register();
    // Only a response proves that a connection no longer counts in the next attempt.
    assert.deepEqual(await Promise.all(clients.slice(1, -1).map((client) => client.register())), times(n - 2, () => "ok"));
    return oldest;
  }],
};

/** Asserts that the app at `target` accepts exactly as much as the limit allows. */
export async function check(target, limit) {
  const [refusal, attempt] = TABLE[limit];
  const max = { ...PROTOCOL, ...DEFAULT_LIMITS }[limit];
  const clients = [];
  const dial = (name) => clients[clients.push(new Client(target, name)) - 1];
  try {
    for (const [n, expected] of [[max, "ok"], [max + 1, refusal]]) {
      const client = dial();
      assert.equal(await client.register(), "ok");
      assert.deepEqual([limit, n, await attempt(n, { client, dial })], [limit, n, expected]);
    }
  } finally {
    for (const { socket } of clients) socket.destroy();
  }
}

if (import.meta.main) {
  for (const limit of Object.keys(TABLE)) {
    console.log(await check(process.argv[2], limit).then(() => `ok ${limit}`, (error) => ((process.exitCode = 1), `failed ${error.message}`)));
  }
}
