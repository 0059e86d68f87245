// What an app that leaves tells its peers, and what it waits for.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { native, never } from "./apps.js";
import { ack, ofType, range, request, responseTo, scenario, settled, virtualTime, watch } from "./scenario.js";

const abilities = { never, echo: (value) => value };

/** Disconnects, and returns the payload of the unregister, which stays unanswered. */
function leave(app, wire) {
  wire.answer = () => {};
  app.links.get("peer").disconnect();
  return ofType(wire, "unregister")[0].payload;
}

test("an unregister lists what runs or has an unacknowledged result, and nothing starts after it", async (t) => {
  const { app, connect } = scenario(t, { abilities });
  const finishers = [];
  app.job("one", () => new Promise((resolve) => finishers.push(resolve)), { atMost: 1 });
  const wire = await connect();
  ack(wire, (await responseTo(wire, request(wire, "echo"))).id);
  const started = [request(wire, "never"), request(wire, "one", {}, { kind: "event" }), request(wire, "echo")];
  const queued = request(wire, "one", {}, { kind: "event" });
  await settled();
  app.limits.maxRequests = 1;
  assert.equal((await responseTo(wire, request(wire, "echo"))).payload.isUnavailable, true);
  app.limits.maxRequests = Infinity;
  assert.deepEqual(leave(app, wire), { link: app.links.get("peer").id, started });

  finishers[0]();
  const { meta, payload } = await responseTo(wire, request(wire, "echo"));
  assert.deepEqual([meta.whyNotOk, payload.isUnavailable], ["processor-rejected", true]);
  assert.equal((await responseTo(wire, request(wire, "NApp.heartbeat"))).meta.isOk, true);
  await settled();
  assert.deepEqual([finishers.length, ofType(wire, "response").filter(({ meta }) => meta.parentId === queued)], [1, []]);
});

for (const [peer, info, keys] of [["a foreign app", {}, []], ["an app with small messages", native("1", { maxMessageBytes: 400 }), ["link"]]]) {
  test(`an unregister to ${peer} has no list`, async (t) => {
    const { app, connect } = scenario(t, { abilities });
    const wire = await connect(info);
    range(20).forEach(() => request(wire, "never"));
    assert.deepEqual(Object.keys(leave(app, wire)), keys);
  });
}

for (const [payload, state] of [[{ link: "0" }, "online"], [{ link: "1" }, "dropped"], [{ link: 5 }, "dropped"], [null, "dropped"]]) {
  test(`an unregister with ${JSON.stringify(payload)} is answered, and leaves the link ${state}`, async (t) => {
    const { app, connect } = scenario(t);
    const [wire, link] = [await connect(), app.links.get("peer")];
    assert.deepEqual([(await responseTo(wire, wire.say("unregister", { payload }))).meta.isOk, link.state], [true, state]);
  });
}

/** Drains an app whose only handler returns because of that, while its caller is offline. */
async function drainOffline(t) {
  const advance = virtualTime(t);
  const { app, connect } = scenario(t, { abilities: { poll: (_, { draining }) => once(draining, "abort").then(() => draining.reason.kind) } });
  const wire = await connect();
  const id = request(wire, "poll");
  wire.cut();
  await advance(5000);
  const drained = watch(app.drain());
  await advance(9999);
  assert.equal(drained.state, "pending");
  return { app, advance, connect, id, drained };
}

test("a drain delivers a result across a short outage", async (t) => {
  const { app, advance, connect, id, drained } = await drainOffline(t);
  const wire = await connect();
  const response = await responseTo(wire, id);
  await advance(1);
  assert.deepEqual([response.payload, app.isClosed], ["draining", false]);
  ack(wire, response.id);
  await settled();
  assert.equal(drained.state, "resolved");
});

test("a drain does not wait for a caller that has been offline for 15 s", async (t) => {
  const { advance, drained } = await drainOffline(t);
  await advance(1);
  assert.equal(drained.state, "resolved");
});

test("4.9.1: an app that closes gives back a queued keyed job, and does not start it", async (t) => {
  const { app, connect } = scenario(t);
  const finishers = [];
  app.job("one", () => new Promise((resolve) => finishers.push(resolve)), { atMost: 1 });
  const wire = await connect();
  const [running] = ["a", "b"].map((key) => request(wire, "one", {}, { kind: "event", key }));
  await app.close();
  finishers[0]();
  await settled();
  assert.deepEqual([finishers.length, ofType(wire, "unregister")[0].payload.started], [1, [running]]);
});

test("4.9.4: an unregister does not list a job that was refused at a limit", async (t) => {
  const { app, connect } = scenario(t, { jobs: { never }, limits: { maxJobs: 1 } });
  const wire = await connect();
  const [running, refused] = ["a", "b"].map((key) => request(wire, "never", {}, { kind: "event", key }));
  assert.deepEqual([(await responseTo(wire, refused)).meta.whyNotOk, leave(app, wire).started], ["limit-reached", [running]]);
});

/** Starts a stream's handler, and drains its app when the caller has been offline for 5 s. It returns 1 ms before the 15 s are over. */
async function drainStream(t, handler, { target = "NApp.stream", takesInput = false } = {}) {
  const advance = virtualTime(t);
  const { app, connect } = scenario(t);
  const stream = { advance, connect };
  app.stream("feed", (_, context) => handler((stream.context = context)), { takesInput });
  const wire = await connect();
  stream.id = request(wire, target, [{ name: "feed", id: 7, credit: 100 }, {}], { kind: "event" });
  await settled();
  wire.cut();
  await advance(5000);
  app.drain().then((isDrained) => (stream.isDrained = isDrained));
  await advance(9999);
  assert.deepEqual([stream.isDrained, stream.context.signal.aborted], [undefined, false]);
  return stream;
}

async function* farewell({ draining }) {
  await once(draining, "abort");
  yield "goodbye";
}

for (const [what, handler, options] of [
  ["the output", farewell],
  ["the parts", farewell, { target: "feed" }],
  ["the input", ({ draining, input }) => once(draining, "abort").then(() => Array.fromAsync(input)), { takesInput: true }],
]) {
  test(`12.4: a drain waits 15 s offline for ${what} of a handler that watches it`, async (t) => {
    const stream = await drainStream(t, handler, options);
    await stream.advance(1);
    await stream.advance(0);
    assert.deepEqual([stream.isDrained, stream.context.signal.reason?.kind], [true, "cancelled"]);
  });
}

test("12.4: the stream of a handler that watches the drain continues if its caller returns in time", async (t) => {
  const { advance, connect, context, id } = await drainStream(t, farewell);
  const wire = await connect();
  await advance(1);
  for (const segment of ofType(wire, "signal")) ack(wire, segment.id);
  assert.deepEqual([(await responseTo(wire, id)).meta.isOk, context.signal.aborted], [true, false]);
});

test("12.4: a drain waits for the stream of any other handler, until that looks at `draining`", async (t) => {
  const stream = await drainStream(t, () => ["item"].values());
  await stream.advance(5000);
  assert.deepEqual([stream.isDrained, stream.context.signal.aborted], [undefined, false]);
  assert.equal(stream.context.draining.aborted, true);
  await stream.advance(0);
  await stream.advance(0);
  assert.equal(stream.isDrained, true);
});
