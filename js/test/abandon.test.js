// Dropped calls (specification, section 8.4).

import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { made, native, never, pair } from "./apps.js";
import { FieldApp } from "./field.js";
import { eventually } from "./network.js";
import { ack, range, request, requestsTo, responseTo, scenario, settled, virtualTime, watch } from "./scenario.js";

const ABANDON = "NApp.abandon";
const notices = (wire) => requestsTo(wire, ABANDON);
const named = (wire) => notices(wire).map(({ payload }) => payload);
const polls = (wire) => requestsTo(wire, "poll").map(({ id }) => id);

/** An app that calls the test. `call` starts a request, and returns the function that drops it. */
async function calling(t, info = native("1"), options = undefined) {
  const { app, connect, warnings } = scenario(t, options);
  const wire = await connect(info);
  const link = app.links.get("peer");
  const call = () => {
    const controller = new AbortController();
    link.request("poll", {}, { signal: controller.signal }).catch(() => {});
    return () => controller.abort();
  };
  return { link, wire, connect, call, warnings };
}

/** An app that the test calls. Its handlers record their contexts, and return when `finish` is called. */
async function serving(t, options) {
  const contexts = [];
  const { promise: finished, resolve: finish } = Promise.withResolvers();
  const poll = (_, context) => (contexts.push(context), finished);
  const { app, connect } = scenario(t, { abilities: { poll }, jobs: { poll }, ...options });
  return { app, connect, wire: await connect(native("1")), contexts, finish };
}

test("a dropped call rejects with the signal's reason, and is named to the peer whether or not it was acknowledged", async (t) => {
  const { link, wire, call } = await calling(t);
  const controller = new AbortController();
  const dropped = watch(link.request("poll", {}, { signal: controller.signal }));
  controller.abort({ reason: "mine" });
  await settled();
  assert.equal(dropped.state, "mine");
  assert.deepEqual(notices(wire).map(({ meta }) => meta.kind), ["ability"]);
  wire.answer(notices(wire)[0]);
  const drop = call();
  ack(wire, polls(wire)[1]);
  drop();
  assert.deepEqual(named(wire), polls(wire).map((id) => [id]));
});

test("a call whose signal is already aborted, or is no signal, sends nothing", async (t) => {
  const { link, wire } = await calling(t);
  const aborted = watch(link.request("poll", {}, { signal: AbortSignal.abort({ reason: "mine" }) }));
  await settled();
  assert.equal(aborted.state, "mine");
  await assert.rejects(link.request("poll", {}, { signal: new AbortController() }), TypeError);
  assert.deepEqual([polls(wire), named(wire), link.waiting], [[], [], 0]);
});

test("a call that waits for a connection or for the send window is only withdrawn", async (t) => {
  const { link, wire, connect, call } = await calling(t);
  wire.cut();
  call()();
  assert.equal(link.waiting, 0);
  const next = await connect(native("1"));
  range(1024).forEach(call);
  call()();
  for (const id of polls(next)) ack(next, id);
  assert.deepEqual([polls(next).length, named(next)], [1024, []]);
});

test("a timeout, an answered call and a job without a key are never named", async (t) => {
  const advance = virtualTime(t);
  const { link, wire } = await calling(t);
  const controller = new AbortController();
  const { signal } = controller;
  const calls = [watch(link.request("poll", {}, { signal, timeout: 5 })), watch(link.request("poll", {}, { signal }))];
  link.run("job", {}, { signal });
  wire.answer(requestsTo(wire, "poll")[1]);
  await advance(5);
  controller.abort();
  assert.deepEqual([calls.map(({ state }) => state), named(wire)], [["timeout", "resolved"], []]);
});

test("calls share one listener on a signal, which goes with the last of them however it ends", async (t) => {
  const advance = virtualTime(t);
  const { link, wire } = await calling(t);
  const { signal } = new AbortController();
  const listeners = () => getEventListeners(signal, "abort").length;
  const ends = [
    (sent) => wire.answer(sent),
    (sent) => wire.answer(sent, {}, { isOk: false }),
    () => advance(5),
    () => link.drop("peer-gone"),
  ];
  for (const end of ends) {
    range(20).forEach(() => watch(link.request("poll", {}, { signal, timeout: 5 })));
    assert.equal(listeners(), 1);
    for (const sent of requestsTo(wire, "poll").slice(-20)) await end(sent);
    assert.equal(listeners(), 0);
  }
  await assert.rejects(link.request("poll", {}, { signal }), { reason: "no-route" });
  await assert.rejects(link.request("poll", Symbol(), { signal }));
  assert.equal(listeners(), 0);
});

test("one notice is unanswered at a time, names at most 256 calls, and any response releases the next", async (t) => {
  const { wire, call } = await calling(t);
  for (const drop of range(300).map(call)) drop();
  const ids = polls(wire);
  ack(wire, notices(wire)[0].id);
  await settled();
  assert.deepEqual(named(wire), [ids.slice(0, 1)]);
  wire.answer(notices(wire)[0], { kind: "not-found" }, { isOk: false, whyNotOk: "processor-failed" });
  wire.answer(notices(wire)[1]);
  wire.answer(notices(wire)[2]);
  assert.deepEqual(named(wire), [ids.slice(0, 1), ids.slice(1, 257), ids.slice(257)]);
});

test("a dropped call that is answered while its id waits is not named", async (t) => {
  const { wire, call } = await calling(t);
  for (const drop of range(3).map(call)) drop();
  wire.answer(requestsTo(wire, "poll")[1]);
  wire.answer(notices(wire)[0]);
  assert.deepEqual(named(wire), [[polls(wire)[0]], [polls(wire)[2]]]);
});

test("a notice is replayed after a reconnect, and the call that it names is not", async (t) => {
  const { wire, connect, call } = await calling(t);
  const [online, offline] = range(2).map(call);
  online();
  wire.cut();
  offline();
  const next = await connect(native("1"));
  assert.deepEqual(notices(next).map(({ id }) => id), [notices(wire)[0].id]);
  next.answer(notices(next)[0]);
  assert.deepEqual([polls(next), named(next)], [[], polls(wire).map((id) => [id])]);
});

for (const isAcked of [false, true]) {
  test(`session loss discards ${isAcked ? "an acknowledged" : "an unacknowledged"} notice and the waiting ids`, async (t) => {
    const { wire, connect, call } = await calling(t);
    for (const drop of range(2).map(call)) drop();
    if (isAcked) ack(wire, notices(wire)[0].id);
    wire.cut();
    const next = await connect(native("2", { instance: "2" }));
    call()();
    next.answer(notices(next)[0]);
    assert.deepEqual(named(next), [polls(next)]);
  });
}

test("a notice that is too large for the peer discards the waiting ids, and later calls are named again", async (t) => {
  const { wire, call } = await calling(t, native("1", { maxMessageBytes: 1000 }));
  for (const drop of range(300).map(call)) drop();
  wire.answer(notices(wire)[0]);
  call()();
  assert.deepEqual(named(wire), [[polls(wire)[0]], [polls(wire)[300]]]);
});

test("ids that wait for a peer that never responds count against memoryMax", async (t) => {
  const { link, wire, call, warnings } = await calling(t, undefined, { limits: { memoryMax: 100_000 } });
  for (let n = 0; n < 2000 && link.state === "online"; n++) {
    call()();
    ack(wire, wire.heard.findLast(({ meta }) => meta.target === "poll").id);
  }
  await settled();
  assert.deepEqual([link.state, warnings.map(({ limit }) => limit)], ["dropped", ["memoryMax"]]);
});

test("a foreign peer is sent no notice, even as the successor of one that was", async (t) => {
  const { wire, connect, call } = await calling(t);
  call()();
  assert.equal(notices(wire).length, 1);
  wire.cut();
  const foreign = await connect({});
  call()();
  assert.deepEqual([polls(foreign).length, named(foreign)], [1, []]);
});

test("a NASDK peer is sent no notice", async (t) => {
  const field = made(FieldApp, "field", { abilities: { poll: never } });
  const link = await made(NApp, "caller").connect(`field@${await field.listen("127.0.0.1:0")}`);
  const decode = t.mock.method(field, "decode");
  const controller = new AbortController();
  const dropped = watch(link.request("poll", {}, { signal: controller.signal }));
  await link.introduce();
  controller.abort({ reason: "mine" });
  await link.introduce();
  const targets = decode.mock.calls.map(({ result }) => result.meta.target).filter((target) => target && target !== "NApp.heartbeat");
  assert.deepEqual([dropped.state, targets], ["mine", ["poll", "NApp.introduce", "NApp.introduce"]]);
});

test("a handler learns of a dropped call through givenUp alone, and its response is still sent", async (t) => {
  const { wire, contexts, finish } = await serving(t);
  const ids = range(3).map(() => request(wire, "poll"));
  const early = contexts[0].givenUp;
  const { meta, payload } = await responseTo(wire, request(wire, ABANDON, ids.slice(0, 2)));
  assert.deepEqual([meta.isOk, meta.kind, payload], [true, "ability", {}]);
  assert.deepEqual([early, contexts[1].givenUp, contexts[2].givenUp].map(({ reason }) => reason?.kind), ["dropped", "dropped", undefined]);
  assert.equal(contexts[0].signal.aborted, false);
  await contexts[0].pausePoint();
  finish("late");
  assert.equal((await responseTo(wire, ids[0])).payload, "late");
});

test("a notice ignores unknown ids, jobs without a key, the calls of other apps and ids beyond 256", async (t) => {
  const { wire, connect, contexts } = await serving(t);
  const other = await connect(native("1"), "other");
  const ids = [request(wire, "poll", {}, { kind: "event" }), request(other, "poll"), request(wire, "poll"), request(wire, "poll")];
  const { meta } = await responseTo(wire, request(wire, ABANDON, [...range(253).map(String), ...ids]));
  assert.deepEqual([meta.isOk, contexts.map(({ givenUp }) => givenUp.aborted)], [true, [false, false, true, false]]);
});

test("a notice that is not an array of text is malformed, and has no effect", async (t) => {
  const { wire, contexts } = await serving(t);
  const id = request(wire, "poll");
  for (const payload of [null, id, { id }, [id, 1], [[id]], new Uint8Array(1)]) {
    assert.equal((await responseTo(wire, request(wire, ABANDON, payload))).meta.whyNotOk, "malformed");
  }
  assert.equal(contexts[0].givenUp.aborted, false);
});

test("a notice passes maxRequests and draining, and the dropped call stays open until its handler returns", async (t) => {
  const { app, wire, contexts, finish } = await serving(t, { limits: { maxRequests: 1 } });
  const id = request(wire, "poll");
  const draining = app.drain();
  const response = await responseTo(wire, request(wire, ABANDON, [id]));
  assert.deepEqual([response.meta.isOk, contexts[0].givenUp?.aborted], [true, true]);
  ack(wire, response.id);
  const refusal = await responseTo(wire, request(wire, "poll"));
  assert.equal(refusal.payload.error, "the receiver's limit `maxRequests` was reached");
  ack(wire, refusal.id);
  finish();
  ack(wire, (await responseTo(wire, id)).id);
  assert.equal(await draining, true);
});

test("no handler can have the name NApp.abandon", () => {
  const error = { name: "RangeError", message: "the name `NApp.abandon` is reserved" };
  assert.throws(() => new NApp("app", { abilities: { [ABANDON]: never } }), error);
  assert.throws(() => new NApp().job(ABANDON, never), error);
});

test("givenUp fires at the deadline, however late it is read, and signal does not", async (t) => {
  const advance = virtualTime(t);
  const { wire, contexts } = await serving(t);
  for (const kind of ["ability", "event", "ability"]) request(wire, "poll", {}, { kind, limit: 100 });
  request(wire, "poll", {}, { kind: "event", limit: 100, key: "k" });
  await advance(40);
  const early = contexts.slice(0, 2).map(({ givenUp }) => givenUp);
  await advance(59);
  assert.deepEqual(early.map(({ aborted }) => aborted), [false, false]);
  await advance(1);
  assert.deepEqual(contexts.map(({ givenUp }) => givenUp.reason?.kind), ["timed-out", "timed-out", "timed-out", undefined]);
  assert.deepEqual(contexts.map(({ signal }) => signal.aborted), [false, false, false, false]);
});

test("a failure without a kind is deadline-exceeded only once the limit has expired", async (t) => {
  const advance = virtualTime(t);
  const after = (time, error) => () => new Promise((_, reject) => setTimeout(reject, time, error));
  const abilities = {
    early: after(99, "no"),
    late: after(100, "no"),
    permanent: after(100, Object.assign(new Error("no"), { kind: "permanent", expose: true })),
    watching: (_, { givenUp }) => once(givenUp, "abort").then(() => givenUp.throwIfAborted()),
  };
  const wire = await scenario(t, { abilities }).connect(native("1"));
  const ids = Object.keys(abilities).map((name) => request(wire, name, {}, { limit: 100 }));
  await advance(99);
  await advance(1);
  const responses = await Promise.all(ids.map((id) => responseTo(wire, id)));
  assert.deepEqual(responses.map(({ payload }) => payload.kind), [undefined, "deadline-exceeded", "permanent", "deadline-exceeded"]);
});

test("a deadline beyond the range of a timer does not fire early", async (t) => {
  const advance = virtualTime(t);
  const { wire, contexts } = await serving(t, { heartbeatInterval: Infinity, ackTimeout: Infinity });
  request(wire, "poll", {}, { limit: 2 ** 31 + 5 });
  const { givenUp } = contexts[0];
  await advance(2 ** 31 - 1);
  assert.equal(givenUp.aborted, false);
  await advance(6);
  assert.equal(givenUp.reason.kind, "timed-out");
});

test("givenUp fires with the reason of signal on an interruption", async (t) => {
  const { app, wire, contexts } = await serving(t);
  const job = request(wire, "poll", {}, { kind: "event" });
  request(wire, "poll");
  const early = contexts[0].givenUp;
  wire.say("signal", { meta: { parentId: job, kind: "abort" } });
  app.links.get("peer").drop("peer-gone");
  assert.equal(early.reason, contexts[0].signal.reason);
  assert.deepEqual([early.reason.kind, contexts[1].givenUp.reason.kind], ["aborted", "cancelled"]);
});

test("a deadline needs a timer only from the first use of givenUp until the handler returns", async (t) => {
  const advance = virtualTime(t);
  const { wire, contexts, finish } = await serving(t);
  const timers = t.mock.method(globalThis, "setTimeout");
  range(2).forEach(() => request(wire, "poll", {}, { limit: 77 }));
  assert.equal(contexts[0].givenUp.aborted, false);
  assert.equal(timers.mock.calls.filter((call) => call.arguments[1] === 77).length, 1);
  timers.mock.restore();
  finish();
  await advance(77);
  assert.deepEqual(contexts.map(({ givenUp }) => givenUp.aborted), [false, false]);
});

/** More than one notice names. */
const LIMIT = 300;

for (const [when, batch, rounds, cuts] of [["in turn", 100, 4, false], ["all at once at the limit", LIMIT, 2, false], ["across a reconnect", LIMIT, 2, true]]) {
  test(`more long polls than maxRequests, dropped ${when}, do not lock the caller out`, async () => {
    let [started, ended] = [0, 0];
    const poll = async (_, { givenUp }) => {
      started += 1;
      await once(givenUp, "abort");
      ended += 1;
    };
    const { worker, caller, link } = await pair({ abilities: { poll, echo: (value) => value }, limits: { maxRequests: LIMIT } });
    for (let round = 1; round <= rounds; round++) {
      const controller = new AbortController();
      const calls = range(batch).map(() => watch(link.request("poll", {}, { signal: controller.signal })));
      await eventually(() => started === round * batch);
      if (batch === LIMIT) await assert.rejects(link.request("echo"), { reason: "processor-rejected" });
      if (cuts) caller.cut();
      controller.abort({ reason: "mine" });
      await eventually(() => calls.at(-1).state !== "pending");
      assert.deepEqual(new Set(calls.map(({ state }) => state)), new Set(["mine"]));
      // A response counts as an open request until it is acknowledged.
      await eventually(() => ended === started && worker.links.get("caller").waiting === 0);
    }
    assert.deepEqual([await link.request("echo", 1), ended], [1, batch * rounds]);
  });
}

/** A worker whose only slot is taken. `queue` sends a job, and `free` ends the one that runs. */
async function busy(t) {
  const advance = virtualTime(t);
  const { app, connect } = scenario(t, { heartbeatInterval: Infinity, ackTimeout: Infinity });
  const [started, { promise, resolve }] = [[], Promise.withResolvers()];
  app.job("append", (name) => (started.push(name), promise), { atMost: 1 });
  const wire = await connect();
  const queue = (name, meta) => request(wire, "append", name, { kind: "event", ...meta });
  queue("first");
  return { wire, advance, started, queue, free: () => (resolve(), settled()) };
}

test("8.1.9: a job without a key does not start after its caller's timeout", async (t) => {
  const { wire, advance, started, queue, free } = await busy(t);
  const late = queue("late", { limit: 500 });
  queue("in time", { limit: 501 });
  queue("keyed", { limit: 500, key: "k" });
  await advance(500);
  await free();
  assert.deepEqual([started, (await responseTo(wire, late)).payload.kind], [["first", "in time", "keyed"], "deadline-exceeded"]);
});

test("8.4.6: a notice recalls a job without a key that waits for a slot", async (t) => {
  const { wire, started, queue, free } = await busy(t);
  const recalled = queue("recalled");
  request(wire, ABANDON, [recalled]);
  await free();
  const responses = wire.heard.filter(({ type, meta }) => type === "response" && meta.parentId === recalled);
  assert.deepEqual([started, responses.map(({ payload }) => [payload.kind, payload.isUnavailable])], [["first"], [["recalled", true]]]);
});

test("8.4.1: a request that times out is named if it has arrived late, since its limit then runs late too", async (t) => {
  const advance = virtualTime(t);
  const { link, wire } = await calling(t);
  const [prompt, delayed] = range(2).map(() => link.run("poll", {}, { timeout: 5000 }));
  for (const job of [prompt, delayed]) watch(job.response());
  ack(wire, prompt.id);
  await advance(4000);
  ack(wire, delayed.id);
  await advance(1000);
  assert.deepEqual(named(wire), [[delayed.id]]);
});
