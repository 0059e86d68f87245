// An argument is charged to its caller until its handler ends (specification, rule 6.2.7).

import assert from "node:assert/strict";
import { test } from "node:test";

import { OPEN } from "../src/wire/segment.js";
import { native, never } from "./apps.js";
import { introductions, setUp } from "./relayed.js";
import { range, request, responseTo, scenario, settled } from "./scenario.js";

const block = new Uint8Array(100_000);
const limits = { memoryMax: 1 << 20 };
const REACHED = "the receiver's limit `memoryMax` was reached";
const CALLER = { error: `${REACHED}: too much memory is held for this caller`, isUnavailable: true };
const SERVER = { error: `${REACHED}: the server is short of memory`, isUnavailable: true };

/** Each sends request number `n`, and returns its id. */
const KINDS = {
  "a call": (wire) => request(wire, "wait", block),
  "a job": (wire) => request(wire, "wait", block, { kind: "event" }),
  "a job that yields": (wire) => request(wire, "steps", block, { kind: "event" }),
  "a keyed job": (wire, n) => request(wire, "wait", block, { kind: "event", key: `k${n}` }),
  "a hub's attempt": (wire, n) => request(wire, "NApp.attempt", [{ name: "wait", number: 1 }, block], { kind: "event", key: `k${n}` }),
  "a stream": (wire, n) => request(wire, OPEN, [{ name: "lines", id: n + 1, credit: 1024 }, block], { kind: "event" }),
};

/** Each starts a server. Its `connect` takes the app `peer` online with a link id, and returns the wire. */
const ROUTES = {
  directly: async (t, options) => {
    const { app, connect } = scenario(t, options);
    return { app, connect: (link) => connect(native(link)) };
  },
  "through a gateway": async (t, options) => {
    const { app, wire } = await setUp(t, options);
    app.onwarning = () => {};
    const connect = async (link) => {
      request(wire, "NApp.introduce", native(link));
      wire.answer(introductions(wire).at(-1), native(link));
      return wire;
    };
    return { app, connect };
  },
};

/** Starts a server whose handlers ignore every interruption until `release` is called. */
async function serve(t, route) {
  const { promise: released, resolve: release } = Promise.withResolvers();
  const started = [];
  const wait = (argument) => (started.push(argument.length), released);
  async function* steps(argument) {
    yield await wait(argument);
  }
  const server = await route(t, { limits: { ...limits, streamWindow: 1024 }, hubs: ["peer"], abilities: { wait }, jobs: { wait, steps } });
  server.app.stream("lines", steps);
  return { ...server, started, release };
}

for (const [routeName, route] of Object.entries(ROUTES)) {
  for (const [kind, send] of Object.entries(KINDS)) {
    test(`6.2.7: ${kind} is charged ${routeName} until its handler ends, also after an abort and a dropped link`, async (t) => {
      const { app, connect, started, release } = await serve(t, route);
      const refusal = async (wire, n) => (await responseTo(wire, send(wire, n))).payload;
      const first = await connect("1");
      const ids = range(5).map((n) => send(first, n));
      assert.deepEqual(await refusal(first, 5), CALLER);

      for (const parentId of ids) first.say("signal", { meta: { parentId, kind: "abort" } });
      await settled();
      assert.deepEqual(await refusal(first, 6), CALLER);

      first.say("unregister");
      await settled();
      assert.equal(app.links.has("peer"), false);
      const second = await connect("2");
      assert.deepEqual(await refusal(second, 7), CALLER);
      assert.deepEqual(started, Array(5).fill(block.length));

      release();
      await settled();
      send(second, 8);
      await settled();
      assert.equal(started.length, 6);
    });
  }
}

test("6.2.4: a refusal blames the server if the caller has at most a quarter of the memory in use", async (t) => {
  const { connect } = scenario(t, { limits, abilities: { wait: never } });
  // A dropped link cannot be evicted, so its handlers keep their share.
  for (const n of range(10)) {
    const wire = await connect(native("1"), `gone-${n}`);
    request(wire, "wait", block);
    wire.say("unregister");
  }
  const wire = await connect();
  assert.deepEqual((await responseTo(wire, request(wire, "wait", block))).payload, SERVER);
});
