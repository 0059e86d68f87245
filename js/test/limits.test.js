// The guards that SECURITY.md lists for this package.

import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";

import { Unregistered, sourceOf } from "../src/transport/admission.js";
import { encode } from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";
import { NApp } from "../nacp.js";
import { Wire, WireApp, made, native, never, pair } from "./apps.js";
import { Client } from "./client.js";
import { TABLE, check } from "./conformance.js";
import { ack, ofType, range, request, responseTo, scenario, settled, virtualTime, watch } from "./scenario.js";

for (const limit of Object.keys(TABLE)) {
  test(`shared limit: ${limit}`, async (t) => {
    const { app } = scenario(t, { abilities: { done() {}, hang: never }, jobs: { done() {} }, handshakeTimeout: Infinity });
    await check(`app@${await app.listen("127.0.0.1:0")}`, limit);
  });
}

test("invalid limits and names are refused at construction", () => {
  assert.throws(() => new NApp("a", { limits: { maxRequest: 1 } }), /unknown limit `maxRequest`/);
  for (const maxLinks of [0, -1, 1.5, NaN, "1"]) assert.throws(() => new NApp("a", { limits: { maxLinks } }), /`maxLinks` must be/);
  assert.throws(() => new NApp("é".repeat(128)), /at most 255 bytes/);
});

test("a credential is not sent in plain text beyond loopback", async () => {
  await assert.rejects(made(WireApp, "a", { auth: "secret" }).connect("b@ws://b.invalid"), { reason: "exposed" });
});

test("refusals of one source slow down to 5 s, and are forgotten after a minute", async (t) => {
  const advance = virtualTime(t);
  const { connect } = scenario(t, { admit: (_, auth) => auth === "right" });
  const takes = async (time, source) => {
    const connecting = connect({ auth: "wrong" }, "peer", source);
    const watched = watch(connecting);
    await advance(time - 1);
    assert.equal(watched.state, "pending");
    await advance(1);
    assert.equal((await connecting).refusal, "unauthorized");
  };
  for (const time of [100, 200, 400, 800, 1600, 3200, 5000, 5000]) await takes(time, "a");
  await takes(100, "b");
  assert.equal((await connect(native("1", { auth: "right" }), "honest", "a")).refusal, undefined);
  await advance(60_000);
  await takes(100, "a");
});

test("beyond 128 app ids, parallel guesses wait behind eight delayed refusals, and 64 wait at most", async (t) => {
  virtualTime(t);
  const admit = t.mock.fn((name) => name === "honest");
  const { connect } = scenario(t, { admit });
  for (const n of range(128 + 64)) {
    connect({}, `guess-${n}`, "a");
    await settled();
  }
  assert.equal(admit.mock.callCount(), 128 + 8);
  assert.equal((await connect({}, "last", "a")).refusal, "limit-reached");
  assert.equal((await connect(native("1"), "honest", "b")).refusal, undefined);
});

test("10.4: a hundred revoked clients do not delay a valid one at their address", async (t) => {
  const advance = virtualTime(t);
  const { app, connect } = scenario(t, { admit: (_, auth) => auth === "right" });
  for (const [round, auth] of ["old", "old", "other"].entries()) {
    for (const n of range(100)) connect({ auth }, `revoked-${n}`, "a");
    await settled();
    connect(native("1", { auth: "right" }), `valid-${round}`, "a");
    await settled();
    assert.equal(app.links.get(`valid-${round}`)?.state, "online");
    await advance(5000);
  }
});

test("10.4: an app id gets one guess without waiting, and may repeat it, one at a time", async (t) => {
  const advance = virtualTime(t);
  const admit = t.mock.fn((name) => name === "slow" && never());
  const { connect } = scenario(t, { admit });
  range(1 + 64).forEach(() => connect({}, "slow", "a"));
  const refusals = async (...guesses) => {
    const wires = Promise.all(guesses.map((auth) => connect({ auth }, "peer", "a")));
    await advance(1000);
    return (await wires).map(({ refusal }) => refusal);
  };
  assert.deepEqual(await refusals(1, 1), ["unauthorized", "limit-reached"]);
  assert.deepEqual(await refusals(2, 1), ["limit-reached", "unauthorized"]);
});

test("admit has 10 s, and does not hold up other peers", async (t) => {
  const advance = virtualTime(t);
  const { connect } = scenario(t, { admit: (name) => name === "quick" || never() });
  const slow = connect();
  assert.equal((await connect(native("1"), "quick")).refusal, undefined);
  await advance(10_000);
  assert.equal((await slow).refusal, "limit-reached");
});

test("an admit that throws refuses, and logs four lines a minute for each source", async (t) => {
  const advance = virtualTime(t);
  await settled();
  const log = t.mock.method(console, "error", () => {});
  const { connect, warnings } = scenario(t, { admit: (_, auth) => auth.no.such });
  const refused = range(6).map(() => connect({ auth: "secret" }));
  await advance(5000);
  for (const wire of refused) assert.equal((await wire).refusal, "unauthorized");
  assert.deepEqual([log.mock.callCount(), warnings], [4, []]);
  assert.doesNotMatch(inspect(log.mock.calls.map((call) => call.arguments), { depth: null }), /secret/);
});

test("a source is an IPv4 address or an IPv6 /64 network", () => {
  const addresses = ["192.0.2.1", "::ffff:192.0.2.1", "2001:db8::1", "2001:db8:0:0:1:2:3:4", "2001:db8:0:1::", "::1"];
  assert.deepEqual(addresses.map(sourceOf), ["192.0.2.1", "192.0.2.1", "2001:db8:0:0::/64", "2001:db8:0:0::/64", "2001:db8:0:1::/64", "[::1]"]);
});

test("the source with the most unregistered connections loses its oldest", () => {
  const [unregistered, aborted] = [new Unregistered(3), []];
  for (const name of ["a1", "b1", "b2", "c1"]) unregistered.add(name[0], () => aborted.push(name));
  assert.deepEqual(aborted, ["b1"]);
});

for (const scheme of ["", "ws://"]) {
  test(`a silent ${scheme || "TCP"} connection is closed at the handshake timeout or the limit`, { timeout: 20_000 }, async (t) => {
    for (const options of [{ handshakeTimeout: 1 }, { handshakeTimeout: Infinity, limits: { maxUnregisteredPeers: 1 } }]) {
      const address = await made(NApp, "app", options).listen(`${scheme}127.0.0.1:0`);
      const clients = range(2).map(() => new Client(`app@${address.slice(scheme.length)}`));
      t.after(() => clients.forEach(({ socket }) => socket.destroy()));
      assert.equal(await Promise.race(clients.map(({ closed }) => closed)), "closed");
    }
  });
}

test("at the link limit the source with the most links loses one, and a lone online app never does", async (t) => {
  const { app, connect } = scenario(t, { limits: { maxLinks: 3 } });
  for (const name of ["a1", "b1", "b2", "c1"]) await connect(native("1"), name, name[0]);
  assert.equal((await connect(native("1"), "d1", "d")).refusal, "limit-reached");
  assert.deepEqual([...app.links.keys()], ["a1", "b2", "c1"]);
});

test("a register that is expensive to decode is refused before admit runs", (t) => {
  const { app } = scenario(t, { admit: assert.fail });
  for (const auth of [new Set(range(1025)), Array(100_000).fill({})]) {
    const wire = new Wire("peer", "app");
    wire.register(app, { auth });
    assert.equal(wire.closed, "limit-reached");
  }
});

test("a message is limited to 1 GiB and to half of memoryMax", () => {
  const limit = (memoryMax) => made(NApp, "a", { limits: { memoryMax } }).limits.maxMessageBytes;
  assert.deepEqual([2 ** 40, 2 ** 24].map(limit), [2 ** 30, 2 ** 23]);
});

test("the default handshake timeout is 5 s, and the default link limit 20,000", () => {
  const { options, limits } = made(NApp, "a");
  assert.deepEqual([options.handshakeTimeout, limits.maxLinks], [5000, 20_000]);
});

test("a message over maxMessageBytes closes the connection at its first frame", async (t) => {
  const wire = await scenario(t, { limits: { maxMessageBytes: 1000 } }).connect();
  wire.onframe(frames(new Uint8Array(1001), 64).next().value);
  assert.equal(wire.closed, "message-too-large");
});

const block = new Uint8Array(100_000);
const small = { limits: { memoryMax: 1 << 20 }, abilities: { block: () => block, hang: never, done() {} }, jobs: { hang: never } };

for (const [what, fill] of Object.entries({
  "unfinished messages": (wire) => wire.onframe?.(frames(new Uint8Array(200_000), 100_000).next().value),
  "unacknowledged responses": (wire) => request(wire, "block"),
  "unread signals": (wire) => wire.say("signal", { meta: { parentId: "job", kind: "normal" }, payload: block }),
  subscriptions: (wire) => range(20).forEach(() => wire.say("subscribe", { payload: { targetSubName: "x".repeat(1000) } })),
  "unread heartbeat responses": (wire) => ((wire.unsent += 20_000), request(wire, "NApp.heartbeat")),
  "values that expand when decoded": (wire) => request(wire, "done", Array(5000).fill({})),
})) {
  test(`memory: the peer that fills it with ${what} is evicted, and no other`, async (t) => {
    const { app, connect, warnings } = scenario(t, small);
    const [honest, wire] = [await connect(native("1"), "honest"), await connect()];
    request(wire, "hang", {}, { id: "job", kind: "event" });
    range(20).forEach(() => fill(wire));
    await settled();
    assert.deepEqual([...app.links.keys()], ["honest"]);
    assert.deepEqual(warnings, [{ name: "nact:peer:error", reason: "limit-reached", app: "peer", limit: "memoryMax" }]);
    assert.equal((await responseTo(honest, request(honest, "done"))).meta.isOk, true);
  });
}

test("memory: no amount that one peer holds gets another refused", async (t) => {
  const { connect } = scenario(t, small);
  const [honest, wire] = [await connect(native("1"), "honest"), await connect()];
  while (!wire.closed) {
    wire.onframe(frames(block, 20_000).next().value);
    await settled();
    assert.equal((await responseTo(honest, request(honest, "done", block))).meta.isOk, true);
  }
});

test("memory: arguments count against their source, under any name, until the handler ends", async (t) => {
  const { connect } = scenario(t, small);
  const accepted = async (name, source) => {
    const wire = await connect(native("1"), name, source);
    range(10).forEach(() => request(wire, "hang", block));
    wire.say("unregister");
    return 10 - wire.heard.filter(({ payload }) => /memoryMax/.test(payload?.error)).length;
  };
  assert.deepEqual([await accepted("a1", "a"), await accepted("a2", "a"), await accepted("b1", "b")], [5, 0, 2]);
});

test("memory: everything is released when the link ends", async () => {
  const jobs = { async *film(_, { inputs }) { yield 1; for await (const input of inputs) return input; } };
  const { worker, caller, link } = await pair({ jobs });
  await link.subscribe("e");
  const job = link.run("film", block, { key: "k" });
  await job.next();
  caller.cut();
  worker.emit("e", block);
  await Promise.all([job.signal(block), job.signal(block), job.response()]);
  await caller.close();
  assert.deepEqual([worker.memory.total, caller.memory.total], [0, 0]);
});

test("unacknowledged responses count as open requests", async (t) => {
  const wire = await scenario(t, { ...small, limits: { maxRequests: 1 } }).connect();
  const call = async () => (await responseTo(wire, request(wire, "done"))).meta.whyNotOk;
  assert.deepEqual([await call(), await call()], [undefined, "processor-rejected"]);
  for (const { id } of ofType(wire, "response")) ack(wire, id);
  assert.equal(await call(), undefined);
});

test("maxJobs refuses a new key by name, and still lets callers join", async () => {
  const { link } = await pair({ jobs: { hang: never }, limits: { maxJobs: 1 } });
  link.run("hang", {}, { key: "a" });
  await assert.rejects(link.run("hang", {}, { key: "b" }).response(), { reason: "limit-reached", message: /maxJobs/ });
  assert.deepEqual(await new Promise((resolve) => (link.join("hang", "a").onstate = resolve)), { isAccepted: true });
});

test("maxJobsPerCaller counts only the unfinished jobs of that caller", async (t) => {
  const { connect } = scenario(t, { jobs: { hang: never, done() {} }, limits: { maxJobsPerCaller: 1 } });
  const [busy, other] = [await connect(), await connect(native("1"), "other")];
  request(busy, "hang", {}, { kind: "event", key: "a" });
  const run = async (wire, key) => (await responseTo(wire, request(wire, "done", {}, { kind: "event", key }))).meta.whyNotOk;
  assert.deepEqual([await run(busy, "b"), await run(other, "c"), await run(other, "d")], ["limit-reached", undefined, undefined]);
});

for (const [limit, value] of [["maxResults", 3], ["maxResultBytes", 3 * encode({ payload: block }).length]]) {
  test(`${limit} evicts the oldest outcome of the caller with the most`, async (t) => {
    const { connect, warnings } = scenario(t, { jobs: { film: () => block }, limits: { [limit]: value } });
    const wires = { a: await connect(native("1"), "a"), b: await connect(native("1"), "b") };
    const keys = ["a1", "b1", "b2", "b3"];
    for (const key of keys) await responseTo(wires[key[0]], request(wires[key[0]], "film", {}, { kind: "event", key }));
    const joins = await Promise.all(keys.map((key) => responseTo(wires.a, request(wires.a, "NApp.join", "film", { kind: "event", key }))));
    assert.deepEqual(joins.map(({ meta, payload }) => meta.isOk || payload.kind), [true, "expired", true, true]);
    assert.deepEqual(warnings, [{ name: "napp:internal:job:warning", reason: "result-evicted", limit }]);
  });
}

test("warnings and progress never reach another subscriber, and warnings carry no payload", async (t) => {
  const { connect, warnings } = scenario(t, { jobs: { film: (_, context) => context.progress(1) } });
  const [listener, wire] = [await connect(native("1"), "listener"), await connect()];
  for (const targetSubName of ["*:*:*", "*:*:*:*"]) listener.say("subscribe", { payload: { targetSubName } });
  request(wire, "film", "secret", { kind: "event" });
  request(wire, "film", "secret", { kind: "other" });
  await settled();
  assert.deepEqual([ofType(wire, "notify").length, ofType(listener, "notify")], [1, []]);
  assert.deepEqual(warnings, [{ name: "nacp:internal:message:error", reason: "malformed", app: "peer" }]);
});
