// Keyed jobs at the worker (specification, section 15.3).

import assert from "node:assert/strict";
import { test } from "node:test";

import { native, never, pair } from "./apps.js";
import { ack, range, request, requestsTo, responseTo, scenario, settled, virtualTime } from "./scenario.js";

const KEYED = { kind: "event", key: "k" };
const DAY = 86_400_000;

/** A worker whose job `film` is in `state`, after a request with the id `first`. */
async function worker(t, state, argument = 1) {
  const runs = [];
  const film = (_, { signal }) => new Promise((resolve, reject) => {
    runs.push({ resolve, reject, signal });
    signal.onabort = () => reject(new Error("interrupted"));
  });
  const { connect, warnings } = scenario(t, { jobs: { film }, heartbeatInterval: Infinity, ackTimeout: Infinity });
  const wire = await connect();
  if (state !== "unknown") request(wire, "film", argument, { ...KEYED, id: "first" });
  if (state === "succeeded") runs[0].resolve();
  if (state === "failed" || state === "reported") runs[0].reject(new Error("broken"));
  if (state === "aborted") wire.say("signal", { meta: { parentId: "first", kind: "abort" } });
  if (state === "reported") ack(wire, (await responseTo(wire, "first")).id);
  await settled();
  /** Sends a request, and returns what it led to. */
  const submit = async (mode, { argument = 1, id = "other", retry = 0, ...more } = {}) => {
    const before = runs.length;
    const plain = { unmarked: ["film", argument], watch: ["NApp.join", "film"] };
    const sent = request(wire, ...(plain[mode] ?? ["NApp.resubmit", [{ name: "film", mode, id, retry, ...more }, argument]]), KEYED);
    await settled();
    const response = wire.heard.find(({ type, meta }) => type === "response" && meta.parentId === sent);
    if (runs.length > before) return "start";
    if (!response) return "join";
    return response.meta.isOk ? "result" : (response.payload.kind ?? response.payload.error ?? response.meta.whyNotOk);
  };
  return { submit, wire, runs, connect, warnings };
}

const STATES = ["unknown", "active", "succeeded", "failed", "reported", "aborted"];
for (const [mode, argument, expected] of [
  ["unmarked", 1, "start join result broken start start"],
  ["unmarked", 2, "start key-in-use key-in-use start start start"],
  ["watch", 1, "not-found join result broken broken aborted"],
  ["join", 1, "expired join result broken broken aborted"],
  ["reattach", 1, "start join result broken broken aborted"],
  ["reattach", 2, "start key-in-use key-in-use start start aborted"],
  ["retry", 1, "start join result start start aborted"],
  ["resume", 1, "start join result start start aborted"],
  ["abort", 1, "aborted aborted result aborted aborted aborted"],
]) {
  test(`decision table: ${mode} with ${argument === 1 ? "the same" : "another"} argument`, async (t) => {
    const results = [];
    for (const state of STATES) results.push(await (await worker(t, state)).submit(mode, { argument }));
    assert.equal(results.join(" "), expected);
  });
}

test("15.3.7: a job that is too young to have expired is unknown here", async (t) => {
  const { submit } = await worker(t, "unknown");
  assert.deepEqual([await submit("join", { ageMs: DAY - 1 }), await submit("join", { ageMs: DAY })], ["unknown-here", "expired"]);
});

test("an abort of an unknown or failed job stops later resubmissions", async (t) => {
  for (const state of ["unknown", "failed"]) {
    const { submit } = await worker(t, state);
    assert.deepEqual([await submit("abort"), await submit("reattach"), await submit("retry", { retry: 1 })], Array(3).fill("aborted"));
  }
});

test("a submission never starts a job twice, even after its outcome has expired", async (t) => {
  const advance = virtualTime(t);
  const { submit } = await worker(t, "failed");
  await advance(DAY - 1);
  assert.equal(await submit("retry", { id: "first" }), "broken");
  await advance(1);
  assert.equal(await submit("reattach", { id: "first" }), "expired");
  assert.equal(await submit("retry", { id: "first", retry: 1 }), "start");
});

for (const [delay, kind] of [[0, "aborted"], [DAY, "expired"]]) {
  test(`a first request that arrives ${delay} ms after its abort ends as ${kind}`, async (t) => {
    const advance = virtualTime(t);
    const { submit, wire, runs } = await worker(t, "unknown");
    assert.equal(await submit("abort", { id: "first" }), "aborted");
    await advance(delay);
    request(wire, "film", 1, { ...KEYED, id: "first" });
    assert.equal(runs.length, 0);
    assert.equal((await responseTo(wire, "first")).payload.kind, kind);
    assert.equal(await submit("unmarked"), "start");
  });
}

test("a failure is reported as a warning, and can be read repeatedly", async (t) => {
  const { submit, warnings } = await worker(t, "reported");
  assert.deepEqual([await submit("watch"), await submit("watch")], ["broken", "broken"]);
  assert.deepEqual(warnings.map(({ reason, key, error }) => [reason, key, error.message]), [["failed", "k", "broken"]]);
});

test("equal values are the same argument", async (t) => {
  const entries = range(1000).map((n) => [`key-${n}`, n]);
  const { submit } = await worker(t, "active", [new Map(entries), 2 ** 60, null]);
  assert.equal(await submit("unmarked", { argument: [new Map(entries.toReversed()), 2n ** 60n, undefined] }), "join");
  assert.equal(await submit("unmarked", { argument: [new Map(entries), 2n ** 60n + 1n, null] }), "key-in-use");
});

for (const [rule, first, same, other] of [
  ["a null entry counts as absent", { title: "a" }, { title: "a", cut: null }, { title: "a", cut: false }],
  ["an undefined entry counts as absent", {}, new Map([["cut", undefined]]), { cut: {} }],
  ["a null entry of a nested map counts as absent", [{ cast: {} }], [{ cast: { lead: null } }], [{ cast: {} }, null]],
  ["an integer key equals its text", { 1: "a", [-(2 ** 40)]: "b" }, new Map([[1, "a"], [-(2 ** 40), "b"]]), { "01": "a", [-(2 ** 40)]: "b" }],
  ["a key of 128 bits equals its text", { [2n ** 128n - 1n]: "a" }, new Map([[2n ** 128n - 1n, "a"]]), new Map([[2n ** 128n - 2n, "a"]])],
  ["null equals no parameters", {}, null, []],
  ["bytes equal their numbers", Uint8Array.of(1, 2), [1, 2], [1, 258]],
  ["16 bytes equal their UUID", new Uint8Array(16).fill(0xab), "abababab-abab-abab-abab-abababababab", "ABABABAB-ABAB-ABAB-ABAB-ABABABABABAB"],
  ["a float of 32 bits equals its shortest decimal", Math.fround(0.1), 0.1, 0.100_000_001],
  ["a float keeps its seventh digit", 2_500_000.75, 2_500_000.75, 2_500_000.8],
  ["a boolean key equals its text", { true: 1 }, new Map([[true, 1]]), { true: "1" }],
  ["a date equals its milliseconds", { at: 1_700_000_000_123 }, { at: new Date(1_700_000_000_123) }, { at: new Date(1_700_000_000_124) }],
  ["a date as a key equals the text of its milliseconds", { 5: 1 }, new Map([[new Date(5), 1]]), new Map([[new Date(5000), 1]])],
]) {
  test(`in an argument, ${rule}`, async (t) => {
    const { submit } = await worker(t, "active", first);
    assert.equal(await submit("unmarked", { argument: same }), "join");
    assert.equal(await submit("unmarked", { argument: other }), "key-in-use");
  });
}

test("a superseded job is stopped and forgotten, unless another online app waits for it", async (t) => {
  const { submit, wire, runs, connect } = await worker(t, "active");
  const other = await connect(native("1"), "other");
  request(other, "NApp.join", "film", KEYED);
  const supersede = () => (request(wire, "NApp.supersede", { name: "film", key: "k" }), runs[0].signal.aborted);
  assert.equal(supersede(), false);
  other.cut();
  assert.equal(supersede(), true);
  await settled();
  assert.equal(await submit("watch"), "not-found");
});

test("locate reports the state of each key, and health reports no fault", async (t) => {
  for (const [state, located] of [["active", "active"], ["succeeded", "succeeded"], ["failed", "ended"], ["aborted", "ended"]]) {
    const { wire } = await worker(t, state);
    const call = async (...message) => (await responseTo(wire, request(wire, ...message))).payload;
    assert.deepEqual(await call("NApp.locate", { name: "film", keys: ["k", "x"] }), { isAccepting: true, jobs: [located, "unknown"] });
    assert.deepEqual(await call("NApp.health"), {});
  }
});

test("at most one status is unanswered", async (t) => {
  const wire = await scenario(t, { jobs: { film: async (_, context) => (await null, context.pausePoint()) } }).connect();
  wire.say("signal", { meta: { parentId: request(wire, "film", {}, KEYED), kind: "pause" } });
  await settled();
  const statuses = () => requestsTo(wire, "NApp.state");
  assert.equal(statuses().length, 1);
  wire.answer(statuses()[0]);
  assert.deepEqual(statuses().map(({ payload }) => payload), [{ isAccepted: true, isCreated: true }, { isAccepted: true, isCreated: true, isPaused: true }]);
});

test("a handler that is added later reaches connected peers", async () => {
  const { worker: app, link } = await pair();
  app.job("late", never);
  await link.introduce();
  assert.deepEqual(link.decl.events, [{ name: "late", description: "late" }]);
});
