// Keyed jobs at the caller (specification, sections 15.2 and 15.3).

import assert from "node:assert/strict";
import { test } from "node:test";

import { dialled, native } from "./apps.js";
import { crash } from "./network.js";
import { ack, ofType, range, request, requestsTo, scenario, settled, virtualTime, watch } from "./scenario.js";

const FAILED = { isOk: false, whyNotOk: "processor-failed" };

/** A caller whose keyed job the worker has acknowledged, and has reported as `status` unless that is null. */
async function caller(t, { isForeign = false, status = {}, times, ...options } = {}) {
  const { app, connect } = scenario(t, times);
  const info = (instance) => (isForeign ? {} : native(crypto.randomUUID(), { instance }));
  const first = info("1");
  const session = { app, wire: await connect(first), link: app.links.get("peer") };
  const job = session.link.run("film", 7, { key: "k", ...options });
  Object.assign(session, {
    job,
    firstId: job.id,
    report: (state) => request(session.wire, "NApp.state", { isAccepted: true, ...state }, { parentId: job.id }),
    part: (value) => request(session.wire, "NApp.part", value, { parentId: job.id }),
    requests: () => session.wire.heard.filter(({ meta }) => meta.key).map(({ meta, payload }) => [meta.target, payload]),
    signals: () => ofType(session.wire, "signal").map(({ meta, payload }) => payload ?? meta.kind),
    ackSignals: () => (ofType(session.wire, "signal").forEach(({ id }) => ack(session.wire, id)), settled()),
    /** The worker returns with its first session. */
    async resume() {
      session.wire.cut();
      session.wire = await connect(first);
    },
    /** The worker returns as `instance`, without its previous session. */
    async reconnect(instance) {
      session.wire.cut();
      session.wire = await connect(info(instance));
      await settled();
    },
  });
  ack(session.wire, job.id);
  if (status) session.report(status);
  return session;
}

for (const [situation, status, instance, mode] of [
  ["was not accepted", null, "1", "reattach"],
  ["was accepted by the same instance", {}, "1", "join"],
  ["was accepted by an instance without a store", {}, "2", "reattach"],
  ["was stored", { isStored: true }, "2", "join"],
]) {
  test(`a job that ${situation} is resubmitted as ${mode}`, async (t) => {
    const clock = t.mock.method(Date, "now", () => 1000);
    const session = await caller(t, { status });
    clock.mock.mockImplementation(() => 1040);
    await session.reconnect(instance);
    const age = mode === "join" && { ageMs: 40 };
    assert.deepEqual(session.requests(), [["NApp.resubmit", [{ name: "film", mode, id: session.firstId, retry: 0, ...age }, 7]]]);
  });
}

for (const kind of ["expired", "unknown-here"]) {
  test(`a job that is ${kind} at its worker is an error, not a second run`, async (t) => {
    const session = await caller(t);
    await session.reconnect("1");
    session.wire.answer(session.job, { kind }, FAILED);
    await assert.rejects(session.job.response(), { kind });
  });
}

test("a join that is replayed to a worker that restarted without a store starts the job again", async (t) => {
  const session = await caller(t);
  await session.reconnect("1");
  await session.reconnect("2");
  session.wire.answer(session.job, { kind: "expired" }, FAILED);
  await settled();
  assert.deepEqual(session.requests().map(([, [{ mode }]]) => mode), ["join", "reattach"]);
});

test("a refusal that nobody waits for is a warning", async (t) => {
  const { app, warnings, connect } = scenario(t);
  const wire = await connect(native(crypto.randomUUID(), { instance: "1" }));
  const [ignored, awaited, failed] = ["a", "b", "c"].map((key) => app.links.get("peer").run("film", 7, { key }));
  const acceptance = watch(awaited.accepted());
  for (const job of [ignored, awaited]) wire.answer(job, { error: "the queue is full" }, { isOk: false, whyNotOk: "limit-reached" });
  wire.answer(failed, { error: "out of film" }, FAILED);
  await settled();
  assert.equal(acceptance.state, "limit-reached");
  assert.deepEqual(warnings.map(({ reason, app, key, error }) => [reason, app, key, error.message]), [["not-accepted", "peer", "a", "the queue is full"]]);
});

test("an acknowledged abort is not undone by a worker restart", async (t) => {
  const session = await caller(t);
  await Promise.all([session.job.abort(), session.ackSignals()]);
  await session.reconnect("2");
  const marked = ["NApp.resubmit", [{ name: "film", mode: "abort", id: session.firstId, retry: 0 }, 7]];
  assert.deepEqual([session.requests(), session.signals()], [[marked], []]);
  session.wire.answer(session.job, { kind: "aborted" }, FAILED);
  await assert.rejects(session.job.response(), { kind: "aborted" });
});

test("an abort waits for an unreachable worker, and fails if the worker refuses it", async (t) => {
  for (const [payload, meta, state] of [[{ kind: "aborted" }, FAILED, "resolved"], [{}, { isOk: false, whyNotOk: "forbidden" }, "forbidden"]]) {
    const session = await caller(t);
    session.wire.say("unregister");
    const abort = watch(session.job.abort());
    await session.reconnect("2");
    assert.equal(abort.state, "pending");
    session.wire.answer(session.job, payload, meta);
    await settled();
    assert.equal(abort.state, state);
  }
});

test("the abort of a stored job completes when it is committed", async (t) => {
  const session = await caller(t, { status: { isStored: true } });
  const abort = watch(session.job.abort());
  await session.ackSignals();
  assert.equal(abort.state, "pending");
  session.report({ isStored: true, isAborted: true });
  await settled();
  assert.equal(abort.state, "resolved");
});

test("signals follow the next request in order, except input that the same instance may have received", async (t) => {
  for (const [instance, delivered, state] of [["2", [1, "pause", 2, 3], "resolved"], ["1", ["pause", 2, 3], "session-lost"]]) {
    const session = await caller(t);
    const signals = [watch(session.job.signal(1)), watch(session.job.pause())];
    session.wire.cut();
    signals.push(watch(session.job.signal(2)));
    await session.reconnect(instance);
    signals.push(watch(session.job.signal(3)));
    session.report();
    await session.ackSignals();
    assert.deepEqual(session.signals(), delivered);
    assert.deepEqual(signals.map((signal) => signal.state), [state, "resolved", "resolved", "resolved"]);
  }
});

test("a timeout rejects the waiting signals, and nothing is resubmitted", async (t) => {
  const advance = virtualTime(t);
  const session = await caller(t, { timeout: 500 });
  session.wire.say("unregister");
  const watched = [session.job.signal(1), session.job.abort(), session.job.response()].map(watch);
  await advance(500);
  await session.reconnect("2");
  assert.deepEqual([watched.map(({ state }) => state), session.requests()], [Array(3).fill("peer-gone"), []]);
});

test("a resubmission to an unavailable worker is repeated after a second", async (t) => {
  const advance = virtualTime(t);
  const session = await caller(t);
  await session.reconnect("2");
  session.wire.answer(session.job, { isUnavailable: true }, { isOk: false, whyNotOk: "processor-rejected" });
  await advance(999);
  assert.equal(session.requests().length, 1);
  await advance(1);
  assert.equal(session.requests().length, 2);
});

test("close ends the wait for an unavailable worker", async (t) => {
  virtualTime(t);
  const session = await caller(t);
  await session.reconnect("2");
  session.wire.answer(session.job, { isUnavailable: true }, { isOk: false, whyNotOk: "processor-rejected" });
  const response = watch(session.job.response());
  await session.app.close();
  await settled();
  assert.equal(response.state, "terminated");
});

for (const [what, next, skipRepeats, expected, counts] of [
  ["nothing if no part is lost", 3, false, [0, 1, 2, 3, 4], [0, 0]],
  ["a gap", 4, false, [0, 1, 2, { expected: 3, next: 4 }, 4], [1, 0]],
  ["a gap at the end", 5, false, [0, 1, 2, { expected: 3, next: 5 }], [2, 0]],
  ["repeats", 1, false, [0, 1, 2, { expected: 3, next: 1 }, 1, 2, 3, 4], [0, 2]],
  ["skipped repeats", 1, true, [0, 1, 2, { expected: 3, next: 1 }, 3, 4], [0, 2]],
]) {
  test(`after a worker restart the reader of parts learns of ${what}`, async (t) => {
    const session = await caller(t, { skipRepeats });
    const { job } = session;
    const read = [];
    job.onresume = (resumption) => read.push(resumption);
    session.report({ nextPart: 0 });
    range(3).forEach(session.part);
    await session.reconnect("2");
    session.report({ nextPart: next });
    range(5).slice(next).forEach(session.part);
    settled().then(() => session.wire.answer(job));
    for await (const part of job) read.push(part);
    assert.deepEqual([read, [job.missedParts, job.repeatedParts]], [expected, counts]);
  });
}

test("gaps are unknown with a worker that does not number its parts", async (t) => {
  const { job } = await caller(t, { isForeign: true });
  assert.deepEqual([job.missedParts, job.repeatedParts], [undefined, undefined]);
});

test("a foreign worker ignores the key, so a job that may have started there is not sent again", async (t) => {
  const advance = virtualTime(t);
  const { app, connect } = scenario(t, { heartbeatInterval: Infinity, grace: 1000 });
  const wire = await connect({});
  const link = app.links.get("peer");
  const [once, repeatable] = [link.run("pay", 1, { key: "a" }), link.run("film", 2, { key: "b", idempotent: true })];
  const outcome = assert.rejects(once.response(), { reason: "peer-gone", mayHaveRun: true });
  [once, repeatable].forEach(({ id }) => ack(wire, id));
  wire.cut();
  await advance(1000);
  const next = await connect({});
  await settled();
  assert.deepEqual([requestsTo(next, "pay").length, requestsTo(next, "film").length], [0, 1]);
  await outcome;
});

test("the abort of a hub's job without a key completes when it is committed", async (t) => {
  const session = await caller(t, { key: undefined, status: { isStored: true } });
  const abort = watch(session.job.abort());
  await session.ackSignals();
  assert.deepEqual([session.signals(), abort.state], [["abort"], "pending"]);
  session.report({ isStored: true, isAborted: true });
  await settled();
  assert.equal(abort.state, "resolved");
});

/** A caller at a hub that asks for probes. `probes` counts them, and `answer` responds to the last. */
async function probing(t, probeMs, ackTimeout = Infinity) {
  const advance = virtualTime(t);
  const session = await caller(t, { status: { probeMs }, times: { heartbeatInterval: Infinity, ackTimeout } });
  const heartbeats = () => requestsTo(session.wire, "NApp.heartbeat");
  return Object.assign(session, { advance, probes: () => heartbeats().length, answer: () => session.wire.answer(heartbeats().at(-1)) });
}

for (const [probeMs, interval] of [[0, 1000], [5000, 5000], [2 ** 40, 60_000]]) {
  test(`a status with a probeMs of ${probeMs} has the hub probed every ${interval} ms`, async (t) => {
    const { job, advance, probes, answer } = await probing(t, probeMs);
    assert.deepEqual(job.state, { isAccepted: true });
    for (const count of [0, 1]) {
      await advance(interval - 1);
      assert.equal(probes(), count);
      await advance(1);
      assert.equal(probes(), count + 1);
      answer();
    }
  });
}

test("the jobs of a link share one probe, which is not repeated and takes a frozen hub offline", async (t) => {
  const { link, wire, advance, probes } = await probing(t, 1000, 10_000);
  await advance(500);
  const other = link.run("film", 8, { key: "other" });
  ack(wire, other.id);
  request(wire, "NApp.state", { isAccepted: true, probeMs: 1000 }, { parentId: other.id });
  for (const { id } of ofType(wire, "response")) ack(wire, id);
  for (let time = 500; time < 10_500; time += 500) await advance(500);
  assert.deepEqual([probes(), link.state], [1, "online"]);
  await advance(500);
  assert.deepEqual([probes(), link.state], [1, "offline"]);
});

test("probes continue after a reconnection and a resubmission", async (t) => {
  const { link, job, advance, probes, reconnect, resume } = await probing(t, 1000);
  await resume();
  await advance(1000);
  assert.deepEqual([probes(), link.resumed], [1, true]);
  await reconnect("2");
  await advance(1000);
  assert.deepEqual([probes(), job.lost], [1, undefined]);
});

for (const [when, end] of [
  ["the job", ({ wire, job }) => wire.answer(job)],
  ["a status without probeMs", ({ report }) => report({})],
]) {
  test(`probes end with ${when}`, async (t) => {
    const session = await probing(t, 1000);
    end(session);
    await session.advance(1000);
    assert.equal(session.probes(), 0);
  });
}

test("the probe timer does not keep Node alive", async (t) => {
  const { report } = await caller(t);
  const timers = t.mock.method(globalThis, "setTimeout");
  report({ probeMs: 4321 });
  assert.deepEqual(timers.mock.calls.filter((call) => call.arguments[1] === 4321).map(({ result }) => result.hasRef()), [false]);
});

test("a replaced instance that registers again is given a new link id", async (t) => {
  const { connect } = scenario(t);
  const ids = [];
  for (const instance of ["1", "2", "1", "1"]) {
    const wire = await connect(native("1", { instance }));
    ids.push(ofType(wire, "response")[0].payload.link);
    wire.cut();
  }
  assert.deepEqual(ids, [ids[0], ids[0], ids[2], ids[2]]);
  assert.notEqual(ids[2], ids[0]);
});

test("a replaced instance that is dialled again must answer a new link id before it gets the keyed job", async (t) => {
  const advance = virtualTime(t);
  const { caller: app, wire: first, link } = await dialled();
  t.after(() => crash(app));
  const job = link.run("film", 7, { key: "k" });
  const redial = async (instance) => {
    await advance(5000);
    const wire = await app.dials();
    await wire.admit(native("1", { instance }));
    await settled();
    const isOpen = !wire.closed;
    const isSameId = ofType(wire, "register")[0].payload.link === ofType(first, "register")[0].payload.link;
    ack(wire, job.id);
    wire.cut();
    return [isSameId, isOpen, requestsTo(wire, "NApp.resubmit").length];
  };
  ack(first, job.id);
  first.cut();
  assert.deepEqual([await redial("2"), await redial("1"), await redial("1")], [[true, true, 1], [true, false, 0], [false, true, 1]]);
});

test("a job without a key that is refused or lost after its ACK is reported, unless it has made progress", async (t) => {
  const { app, warnings, connect } = scenario(t);
  const wire = await connect();
  const link = app.links.get("peer");
  const [refused, , running] = range(3).map(() => link.run("film"));
  for (const { id } of requestsTo(wire, "film")) ack(wire, id);
  wire.say("notify", { meta: { parentId: running.id, hitSubName: "process", targetSubName: "process", seq: 0 } });
  wire.answer(refused, {}, { isOk: false, whyNotOk: "limit-reached" });
  link.drop("peer-gone");
  await settled();
  assert.deepEqual(warnings.map(({ reason, error }) => [reason, error.reason]), [["not-accepted", "limit-reached"], ["not-accepted", "peer-gone"]]);
});

test("without onwarning, a job that was not accepted is written to the console", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const { link, wire } = await dialled();
  wire.answer(link.run("film"), { error: "the queue is full" }, { isOk: false, whyNotOk: "limit-reached" });
  await settled();
  assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [['nacp: the job "film" was not accepted: the queue is full']]);
});
