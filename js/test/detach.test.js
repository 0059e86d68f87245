// Requests for a keyed job whose caller has stopped waiting (specification, section 8.4).

import assert from "node:assert/strict";
import { test } from "node:test";

import { native, never, pair } from "./apps.js";
import { eventually } from "./network.js";
import { ack, ofType, range, request, requestsTo, responseTo, scenario, settled, virtualTime, watch } from "./scenario.js";

const ABANDON = "NApp.abandon";

/** An app that calls the test. `named` answers the notices, and returns their ids. */
async function calling(t) {
  const { app, connect, warnings } = scenario(t);
  const wire = await connect(native("1"));
  const accept = (job, state) => {
    ack(wire, job.id);
    request(wire, "NApp.state", { isAccepted: true, ...state }, { parentId: job.id });
    return job;
  };
  const named = async () => {
    await settled();
    for (let n = 0; n < requestsTo(wire, ABANDON).length; n++) wire.answer(requestsTo(wire, ABANDON)[n]);
    return requestsTo(wire, ABANDON).flatMap(({ payload }) => payload);
  };
  return { app, link: app.links.get("peer"), wire, connect, warnings, accept, named };
}

test("a worker ends a named request for a keyed job, and the job continues for the others", async (t) => {
  let context;
  const film = async (_, given) => (await (context = given).inputs.next()).value;
  const wire = await scenario(t, { jobs: { film } }).connect(native("1"));
  const [first, second] = range(2).map(() => request(wire, "film", {}, { kind: "event", key: "k" }));
  request(wire, ABANDON, [first, first]);
  const responses = ofType(wire, "response").filter(({ meta }) => meta.parentId === first);
  const refusal = { parentId: first, isOk: false, whyNotOk: "processor-rejected", kind: "event" };
  assert.deepEqual(responses.map(({ meta, payload }) => [meta, payload]), [[refusal, { error: "the caller has stopped waiting" }]]);
  context.progress(1);
  wire.say("signal", { meta: { parentId: second, kind: "normal" }, payload: "done" });
  assert.equal((await responseTo(wire, second)).payload, "done");
  assert.deepEqual([ofType(wire, "notify").map(({ meta }) => meta.parentId), context.givenUp.aborted], [[second], false]);
});

test("a detached join is named, ends its loop and rejects its response", async (t) => {
  const { link, wire, named, warnings } = await calling(t);
  const job = link.join("film", "k");
  request(wire, "NApp.part", 1, { parentId: job.id });
  job.detach();
  job.detach();
  assert.deepEqual([await named(), await Array.fromAsync(job), warnings], [[job.id], [], []]);
  await assert.rejects(job.response(), { reason: "detached" });
});

test("disposing of a job detaches it", async (t) => {
  const { link, named } = await calling(t);
  const job = link.join("film", "k");
  job[Symbol.dispose]();
  assert.deepEqual(await named(), [job.id]);
});

test("the first detached request for a job stays and consumes its parts, and later ones are named once accepted", async (t) => {
  const { link, wire, accept, named, warnings } = await calling(t);
  const run = (name, key) => link.run(name, {}, { key });
  const [first, second, otherKey, otherName] = [run("film", "k"), run("film", "k"), run("film", "l"), run("song", "k")];
  for (const job of [first, otherKey, otherName]) accept(job).detach();
  second.detach();
  assert.deepEqual(await named(), []);
  accept(second);
  accept(first);
  assert.deepEqual(await named(), [second.id]);
  assert.equal((await responseTo(wire, request(wire, "NApp.part", 1, { parentId: first.id }))).meta.isOk, true);
  wire.answer(first);
  accept(run("film", "k")).detach();
  assert.deepEqual([await named(), warnings], [[second.id], []]);
});

test("a detached job without a key is never named", async (t) => {
  const { link, accept, named } = await calling(t);
  for (const job of range(2).map(() => link.run("film"))) accept(job, { isStored: true }).detach();
  assert.deepEqual(await named(), []);
});

test("a request that times out is named only if it did not create its job", async (t) => {
  const advance = virtualTime(t);
  const { link, accept, named } = await calling(t);
  const options = { key: "k", timeout: 5 };
  const [creator, unknown, joiner] = range(3).map(() => link.run("film", {}, options));
  const join = link.join("film", "k", { timeout: 5 });
  accept(creator, { isCreated: true });
  accept(joiner, { isCreated: false });
  const outcomes = [creator, unknown, joiner, join].map((job) => watch(job.response()));
  await advance(5);
  await settled();
  assert.deepEqual([await named(), outcomes.map(({ state }) => state)], [[joiner.id, join.id], Array(4).fill("timeout")]);
});

test("a request is not named while an abort is pending, nor before its signals are acknowledged", async (t) => {
  const advance = virtualTime(t);
  const { link, wire, accept, named } = await calling(t);
  const [aborted, signalled] = range(2).map(() => accept(link.join("film", "k"), { isStored: true }));
  watch(accept(link.join("film", "k", { timeout: 5 }), { isStored: true }).abort());
  const calls = [watch(aborted.abort()), watch(signalled.signal(1))];
  for (const job of [aborted, signalled]) job.detach();
  await advance(5);
  assert.deepEqual(await named(), []);
  for (const { id } of ofType(wire, "signal")) ack(wire, id);
  assert.deepEqual([await named(), calls.map(({ state }) => state)], [[signalled.id], ["pending", "resolved"]]);
  accept(aborted, { isStored: true, isAborted: true });
  await settled();
  assert.equal(calls[0].state, "resolved");
});

test("a detached job is not resubmitted unless it is aborted, and is reported if it was not accepted", async (t) => {
  const { link, wire, connect, accept, warnings } = await calling(t);
  const [accepted, unaccepted, aborted] = ["a", "b", "c"].map((key) => link.run("film", {}, { key }));
  accept(accepted);
  ack(wire, unaccepted.id);
  watch(unaccepted.response());
  watch(accept(aborted).abort());
  for (const job of [accepted, unaccepted, aborted]) job.detach();
  wire.cut();
  const next = await connect(native("2", { instance: "2" }));
  await settled();
  assert.deepEqual(next.heard.filter(({ meta }) => meta.key).map(({ meta, payload }) => [meta.key, payload[0].mode]), [["c", "abort"]]);
  assert.deepEqual(warnings.map(({ reason, key }) => [reason, key]), [["not-accepted", "b"]]);
});

test("a join that is detached or times out stops waiting for a lost worker", async (t) => {
  const advance = virtualTime(t);
  const { app, link } = await calling(t);
  t.mock.method(app, "keeps", () => true);
  link.drop("peer-gone");
  const [job] = [link.join("film", "k"), link.join("film", "k", { timeout: 5 })];
  await settled();
  assert.equal(app.waiting.size, 2);
  job.detach();
  await advance(5);
  await settled();
  assert.equal(app.waiting.size, 0);
});

for (const how of ["detached", "timed out"]) {
  test(`a join that has ${how} still delivers signals and an abort`, async () => {
    const received = [];
    const film = async (_, { inputs, signal }) => {
      for await (const input of inputs) received.push(input);
      throw signal.reason;
    };
    const { link } = await pair({ jobs: { film } });
    const creator = link.run("film", {}, { key: "k" });
    const job = link.join("film", "k", { timeout: how === "detached" ? undefined : 0 });
    if (how === "detached") job.detach();
    await assert.rejects(job.response(), { reason: how === "detached" ? "detached" : "timeout" });
    await Promise.all([job.signal(1), job.signal(2), job.abort()]);
    await assert.rejects(creator.response(), { kind: "aborted" });
    assert.deepEqual(received, [1, 2]);
    await job.abort();
  });
}

test("more detached joins than maxRequests leave only the first request on either side", async () => {
  const { worker, link } = await pair({ jobs: { film: (_, { progress }) => (progress(1), never()) }, limits: { maxRequests: 300 } });
  const creator = link.run("film", {}, { key: "k" });
  await creator.accepted();
  const peer = worker.links.get("caller");
  for (let round = 0; round < 4; round++) {
    const joins = range(290).map(() => link.join("film", "k"));
    await Promise.all(joins.map((job) => job.accepted()));
    for (const job of joins) job.detach();
    await eventually(() => link.waiting === 0 && peer.waiting === 0);
  }
  assert.equal((await link.jobs()).length, 1);
});
