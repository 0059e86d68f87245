// Events that are emitted faster than a socket takes them (specification, rules 6.1.1, 8.2.4 and 12.6).

import assert from "node:assert/strict";
import { test } from "node:test";

import { native, pair } from "./apps.js";
import { range, scenario, settled } from "./scenario.js";

/** Emits `count` events in one turn, and drains. Returns what the subscriber and the publisher have learnt. */
async function burst(count, limits) {
  const { worker, link } = await pair({ limits });
  const warnings = [];
  worker.onwarning = ({ reason }) => warnings.push(reason);
  const events = await link.subscribe("tick");
  for (const n of range(count)) worker.emit("tick", n);
  const received = [];
  while (received.at(-1) !== count - 1) received.push((await events.next()).value.payload);
  return { received, missed: events.missed, isDrained: await worker.drain(), warnings };
}

test("20,000 events of one loop all reach a subscriber that keeps up", async () => {
  assert.deepEqual(await burst(20_000), { received: range(20_000), missed: 0, isDrained: true, warnings: [] });
});

test("beyond the cap the newest event arrives, both sides count the others, and a drain fails", async () => {
  const { received, missed, isDrained, warnings } = await burst(10_000, { queueMaxCount: 2 });
  assert.ok(missed > 0);
  assert.deepEqual(received, [...range(9999 - missed), 9999]);
  assert.deepEqual([isDrained, warnings], [false, [...Array(missed).fill("notify-dropped"), "undelivered"]]);
});

test("a drain fails after an event that was too large for its subscriber", async (t) => {
  const { app, connect, warnings } = scenario(t);
  const wire = await connect(native("1", { maxMessageBytes: 1000 }));
  wire.say("subscribe", { payload: { targetSubName: "e" } });
  wire.say("ack", { meta: { parentId: wire.heard.at(-1).id } });
  app.emit("e", new Uint8Array(1000));
  assert.deepEqual([await app.drain(), warnings.map(({ reason }) => reason)], [false, ["notify-dropped", "undelivered"]]);
});

test("a waiting reader gets one turn for a read of more than 1024 events", async (t) => {
  const { app, connect } = scenario(t);
  const wire = await connect();
  const subscribing = app.links.get("peer").subscribe("e");
  wire.answer(wire.heard.at(-1));
  const events = await subscribing;
  const notify = (seq, joined) => wire.say("notify", { meta: { parentId: events.id, hitSubName: "e", seq, joined }, payload: range(joined) });
  const first = events.next();
  for (const seq of [0, 1000, 2000]) notify(seq, 1000);
  assert.deepEqual([(await first).value.payload, events.missed], [0, 0]);
  await settled();
  notify(3000, 1);
  assert.equal(events.missed, 3000 - 1024);
});
