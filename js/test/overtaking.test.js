// What refers to a request does not reach the app before it, whatever the gateway loses (specification, section 9.6).

import assert from "node:assert/strict";
import { test } from "node:test";

import { Wire, native } from "./apps.js";
import { introductions, nameSender, setUp } from "./relayed.js";
import { ack, ofType, range, requestsTo, scenario, settled, watch } from "./scenario.js";

const PEER = native("1");

function describe({ type, meta, payload }) {
  if (type === "signal") return meta.kind === "normal" ? payload : meta.kind;
  return meta.target ?? type;
}

/** The peer has not acknowledged the request of `job`. `sent` returns what it was sent since the last call, without the link's own traffic. */
async function withJob(t, announced) {
  const parts = await setUp(t, {}, ["gateway"], announced);
  nameSender(parts.wire, { role: "verified", name: "peer", isAddressable: true });
  const link = await parts.reach(PEER);
  const job = link.run("job");
  parts.app.onwarning = () => {};
  const { heard } = parts.wire;
  let seen = heard.length;
  const sent = () => {
    const messages = heard.slice(seen, (seen = heard.length));
    return messages.map(describe).filter((label) => !["ack", "response", "NApp.heartbeat", "NApp.introduce"].includes(label));
  };
  return { ...parts, link, job, sent };
}

test("9.6.1: signals wait in order for the ACK of their request, and delay no call", async (t) => {
  const { wire, link, job, sent } = await withJob(t);
  const first = watch(job.signal("m1"));
  watch(link.request("call"));
  watch(job.pause());
  assert.deepEqual([sent(), link.waiting], [["call"], 4]);
  ack(wire, job.id);
  watch(job.signal("m2"));
  await settled();
  assert.deepEqual([sent(), first.state], [["m1", "pause", "m2"], "pending"]);
  ack(wire, ofType(wire, "signal")[0].id);
  await settled();
  assert.deepEqual([first.state, link.waiting], ["resolved", 3]);
});

test("9.6.1: a signal waits for an earlier one of another job", async (t) => {
  const { wire, link, job, sent } = await withJob(t);
  const other = link.run("other");
  ack(wire, other.id);
  watch(job.signal("m1"));
  watch(other.signal("m2"));
  assert.deepEqual(sent(), ["other"]);
  ack(wire, job.id);
  assert.deepEqual(sent(), ["m1", "m2"]);
});

test("9.6.1: a signal follows the replay of a lost request", async (t) => {
  const { wire, link, job, sent, advance } = await withJob(t);
  watch(job.signal("m1"));
  await advance(10_000);
  assert.equal(link.state, "offline");
  wire.answer(introductions(wire).at(-1), PEER);
  assert.deepEqual(sent(), ["job"]);
  ack(wire, job.id);
  assert.deepEqual(sent(), ["m1"]);
});

test("9.6.1: the ACK timeout of a signal starts when it is transmitted", async (t) => {
  const { wire, link, job, advance } = await withJob(t);
  watch(job.signal("m1"));
  const later = link.run("later");
  await advance(9000);
  for (const { id } of [later, job]) ack(wire, id);
  await advance(9999);
  assert.equal(link.state, "online");
  await advance(1000);
  assert.equal(link.state, "offline");
});

test("9.6.1: signals that have waited keep to the relay window, and precede later ones", async (t) => {
  const { wire, job, sent } = await withJob(t, { relayWindow: 2048 });
  const inputs = range(4).map((n) => `${n}`.repeat(700));
  for (const input of inputs.slice(0, 3)) watch(job.signal(input));
  ack(wire, job.id);
  watch(job.signal(inputs[3]));
  assert.deepEqual(sent(), inputs.slice(0, 2));
  for (const { id } of ofType(wire, "signal")) ack(wire, id);
  assert.deepEqual(sent(), inputs.slice(2));
});

test("9.6.1: a waiting signal ends with its link", async (t) => {
  const { wire, link, job, sent } = await withJob(t);
  const signal = watch(job.signal("m1"));
  wire.say("unregister");
  await settled();
  assert.deepEqual([sent(), signal.state, link.waiting], [[], "peer-gone", 0]);
});

test("9.6.1: a waiting signal leaves with its request when the app connects directly", async (t) => {
  const { app, job } = await withJob(t);
  watch(job.signal("m1"));
  const direct = Object.assign(new Wire("peer", "app"), { certificate: { all: ["peer"] } });
  await direct.register(app, PEER);
  assert.deepEqual(direct.heard.map(describe).slice(-2), ["job", "m1"]);
});

test("9.6.2: an abort leaves at once as a copy, and is delivered by the original", async (t) => {
  const { wire, job, sent } = await withJob(t);
  watch(job.signal("m1"));
  const abort = watch(job.abort());
  assert.deepEqual(sent(), ["abort"]);
  ack(wire, ofType(wire, "signal")[0].id);
  await settled();
  assert.equal(abort.state, "pending");
  ack(wire, job.id);
  assert.deepEqual(sent(), ["m1", "abort"]);
  const [copy, , original] = ofType(wire, "signal");
  assert.notEqual(copy.id, original.id);
  assert.deepEqual([copy.meta, original.meta], Array(2).fill({ parentId: job.id, kind: "abort" }));
  ack(wire, original.id);
  await settled();
  assert.equal(abort.state, "resolved");
});

test("9.6.2: an abort waits only for its own request", async (t) => {
  const { wire, link, job, sent } = await withJob(t);
  const [acknowledged, delayed] = [link.run("acknowledged"), link.run("delayed")];
  ack(wire, acknowledged.id);
  watch(job.signal("m1"));
  for (const other of [acknowledged, delayed]) watch(other.abort());
  for (const { id } of [delayed, job]) ack(wire, id);
  assert.deepEqual(sent(), ["acknowledged", "delayed", "abort", "abort", "abort", "m1"]);
  assert.deepEqual(ofType(wire, "signal").map(({ meta }) => meta.parentId), [acknowledged.id, delayed.id, delayed.id, job.id]);
});

test("9.6.3: a notice leaves at once, and is repeated at the ACK of a request that it may have overtaken", async (t) => {
  const { wire, link } = await withJob(t);
  const controller = new AbortController();
  for (const n of range(2)) watch(link.request("call", n, { signal: controller.signal }));
  const [delayed, acknowledged] = requestsTo(wire, "call").map(({ id }) => id);
  const notices = () => requestsTo(wire, "NApp.abandon");
  ack(wire, acknowledged);
  controller.abort({ reason: "mine" });
  for (const index of range(2)) wire.answer(notices()[index]);
  assert.deepEqual(notices().map(({ payload }) => payload), [[delayed], [acknowledged]]);
  ack(wire, delayed);
  wire.answer(notices().at(-1));
  ack(wire, delayed);
  assert.deepEqual(notices().map(({ payload }) => payload), [[delayed], [acknowledged], [delayed]]);
});

test("9.6.4: waiting signals precede an unregister", async (t) => {
  const { link, job, sent } = await withJob(t);
  watch(job.signal("m1"));
  assert.deepEqual(sent(), []);
  await link.disconnect();
  assert.deepEqual(sent(), ["m1", "unregister"]);
});

test("9.6: on a direct connection nothing waits or is repeated", async (t) => {
  const { app, connect } = scenario(t);
  const wire = await connect(PEER);
  const [link, controller] = [app.links.get("peer"), new AbortController()];
  const seen = wire.heard.length;
  const job = link.run("job");
  [job.signal("m1"), job.abort(), link.request("call", {}, { signal: controller.signal })].forEach(watch);
  controller.abort({ reason: "mine" });
  wire.answer(wire.heard.at(-1));
  for (const { id } of wire.heard.slice(seen)) ack(wire, id);
  assert.deepEqual(wire.heard.slice(seen).map(describe).filter((label) => label !== "ack"), ["job", "m1", "abort", "call", "NApp.abandon"]);
});

test("9.6.5: a resume waits for the ACK of an earlier pause, also in a replay, and a pause for that of a resume", async (t) => {
  const { wire, link, job, sent, advance } = await withJob(t);
  ack(wire, job.id);
  [job.pause(), job.pause(), job.resume(), job.signal("m1"), job.pause()].forEach(watch);
  assert.deepEqual(sent(), ["pause", "pause"]);
  const [lost, delivered] = ofType(wire, "signal");
  ack(wire, delivered.id);
  await advance(10_000);
  await advance(1000);
  assert.deepEqual([sent(), link.state], [[], "offline"]);
  wire.answer(introductions(wire).at(-1), PEER);
  assert.deepEqual(sent(), ["pause"]);
  ack(wire, lost.id);
  assert.deepEqual(sent(), ["resume", "m1"]);
  ack(wire, ofType(wire, "signal").at(-2).id);
  assert.deepEqual(sent(), ["pause"]);
});
