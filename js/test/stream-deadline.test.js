// A worker enforces the time limit of a job with streams. The test is a caller that has died, and acknowledges nothing.

import assert from "node:assert/strict";
import { test } from "node:test";

import { never } from "./apps.js";
import { ofType, request, scenario, virtualTime } from "./scenario.js";

const EXCEEDED = ["processor-failed", "deadline-exceeded"];
const quiet = () => new ReadableStream({ pull: never });

/** A worker with one slot. `open` returns a function that tells the job's response, if any. */
async function serving(t, handler) {
  const advance = virtualTime(t);
  const { app, connect } = scenario(t, { heartbeatInterval: Infinity, ackTimeout: Infinity });
  const signals = [];
  app.stream("work", (_, context) => (signals.push(context.signal), handler(context)), { atMost: 1, takesInput: true });
  const wire = await connect();
  let pairs = 0;
  const open = (limit) => {
    const id = request(wire, "NApp.stream", [{ name: "work", id: pairs++, credit: 20 }, {}], { kind: "event", limit });
    return () => ofType(wire, "response").flatMap(({ meta, payload }) => (meta.parentId === id ? [meta.whyNotOk, payload.kind] : []));
  };
  return { advance, open, signals };
}

for (const [awaited, handler] of [
  ["its source", quiet],
  ["input", ({ input }) => input.next()],
  ["credit", () => Array(100).fill(1).values()],
  ["the last ACK", () => [1].values()],
  ["an ACK before its failure", () => Promise.reject(new Error("on purpose"))],
]) {
  test(`17.5: a job that waits for ${awaited} fails and frees its slot 100 ms after its limit`, async (t) => {
    const { advance, open, signals } = await serving(t, handler);
    const response = open(500);
    open();
    await advance(599);
    assert.deepEqual([response(), signals.map(({ aborted }) => aborted)], [[], [false]]);
    await advance(1);
    assert.deepEqual([response(), signals.map(({ reason }) => reason?.kind)], [EXCEEDED, ["aborted", undefined]]);
  });
}

test("17.5: a queued job fails at its limit without starting", async (t) => {
  const { advance, open, signals } = await serving(t, quiet);
  const [running, queued] = [open(), open(500)];
  await advance(600);
  assert.deepEqual([running(), queued(), signals.length], [[], EXCEEDED, 1]);
});

test("17.5: a limit beyond the range of a timer does not expire early", async (t) => {
  const { advance, open, signals } = await serving(t, quiet);
  open(2 ** 31);
  await advance(2 ** 31 + 99);
  assert.equal(signals[0].aborted, false);
  await advance(1);
  assert.equal(signals[0].reason.kind, "aborted");
});

test("17.5: a job that has finished is not aborted at its limit", async (t) => {
  const { advance, open, signals } = await serving(t, () => 1);
  open(500);
  await advance(600);
  assert.equal(signals[0].aborted, false);
});
