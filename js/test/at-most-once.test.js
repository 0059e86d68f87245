// What is replayed to another instance of the server (specification, section 11), and when an error says that its request may have run.

import assert from "node:assert/strict";
import { test } from "node:test";

import { callMethod, jobMethod } from "../client.js";
import { ClientApp } from "../src/client/client-app.js";
import { Wire, dialled, native } from "./apps.js";
import { ack, ofType, settled, watch } from "./scenario.js";

const rejection = (promise) => promise.then(assert.fail, (error) => error);
const requested = (wire) => wire.heard.filter(({ type }) => type === "request" || type === "subscribe").map(({ type, meta }) => meta.target ?? type);

/** Starts a client. `answer` responds to its next register with the given session. */
function client(t, firstSession = native("1")) {
  const app = new ClientApp({});
  t.after(() => (app.server.drop("terminated"), app.close()));
  const answer = async (session, meta) => {
    const wire = new Wire("chat", app.app);
    app.open = async () => wire;
    app.networkChanged();
    wire.answer(await wire.hearsType("register"), session, meta);
    await settled();
    return wire;
  };
  const first = answer(firstSession);
  app.start("chat@chat");
  return { link: app.server, first, answer };
}

test("a client replays only repeatable and untransmitted requests to another instance", async (t) => {
  const { link, first, answer } = client(t);
  const wire = await first;
  const lost = [link.request("call"), link.run("job").response(), link.stream("stream").response()].map(rejection);
  const kept = [link.run("keyed", {}, { key: "k" }).response(), link.subscribe("a:*")];
  wire.cut();
  kept.push(link.request("untransmitted"));
  for (const request of kept) request.catch(() => {});
  assert.deepEqual(requested(await answer(native("2", { instance: "2" }))), ["keyed", "subscribe", "untransmitted"]);
  for (const { reason, mayHaveRun, message } of await Promise.all(lost)) {
    assert.deepEqual([reason, mayHaveRun, message.endsWith("; the request may have run")], ["session-lost", true, true]);
  }
});

test("a client replays a call to the session that it was sent to", async (t) => {
  const { link, first, answer } = client(t);
  const wire = await first;
  const call = link.request("call");
  wire.cut();
  const next = await answer(native("1"));
  next.answer(wire.heard.at(-1), 7);
  assert.deepEqual([requested(next), await call], [["call"], 7]);
});

test("11.3.4: a client does not replay a call to a foreign app whose session no sentinel can confirm", async (t) => {
  const { link, first, answer } = client(t, {});
  const wire = await first;
  const lost = rejection(link.request("call"));
  wire.cut();
  assert.deepEqual([requested(await answer({})), (await lost).reason], [["subscribe"], "session-lost"]);
});

/** Transmits a request of each kind without an ACK, and returns those that the next connection gets. */
async function replayedTo(session, options) {
  const { caller, wire, link } = await dialled(options);
  const chat = { post: callMethod(link, "post"), list: callMethod(link, "list", { idempotent: true }), scan: jobMethod(link, "scan", { idempotent: true }) };
  const outcomes = [
    link.request("call"), link.run("job").response(), link.stream("stream").response(), chat.post(), chat.list({}, { idempotent: false }),
    link.request("read", {}, { idempotent: true }), link.run("render", {}, { idempotent: true }).response(), chat.list(), chat.scan().response(),
    link.run("keyed", {}, { key: "k" }).response(), link.queues(),
  ].map(watch);
  wire.cut();
  const next = await caller.dials();
  await next.admit(session);
  await settled();
  return [requested(next).filter((name) => name !== "NApp.heartbeat"), outcomes.filter(({ state }) => state === "session-lost").length];
}

const REPEATABLE = ["read", "render", "list", "scan", "keyed", "NApp.queues"];

test("an app replays to another instance only what is idempotent or has a key", async () => {
  assert.deepEqual(await replayedTo(native("2", { instance: "2" })), [REPEATABLE, 5]);
});

test("an app replays every request to the same session", async () => {
  assert.deepEqual(await replayedTo(native("1")), [["call", "job", "NApp.stream", "post", "list", ...REPEATABLE], 0]);
});

test("`strictReplay` replays all but a stream to another instance", async () => {
  assert.deepEqual(await replayedTo(native("2", { instance: "2" }), { strictReplay: true }), [["call", "job", "post", "list", ...REPEATABLE], 1]);
});

test("a client replays an idempotent call to another instance", async (t) => {
  const { link, first, answer } = client(t);
  const wire = await first;
  watch(link.request("read", {}, { idempotent: true }));
  wire.cut();
  assert.deepEqual(requested(await answer(native("2", { instance: "2" }))), ["read"]);
});

test("`strictReplay` does not repeat a call that was acknowledged", async () => {
  const { caller, wire, link } = await dialled({ strictReplay: true });
  const acknowledged = rejection(link.request("acknowledged"));
  ack(wire, wire.heard.at(-1).id);
  link.request("call").catch(() => {});
  wire.cut();
  const next = await caller.dials();
  await next.admit(native("2", { instance: "2" }));
  assert.deepEqual([(await acknowledged).mayHaveRun, requested(next)], [true, ["call"]]);
});

test("a keyed job that is refused while it waits to be resubmitted may have run", async (t) => {
  const { link, first, answer } = client(t);
  await first;
  const refused = rejection(link.run("keyed", {}, { key: "k" }).response());
  link.drop("peer-gone");
  await answer({}, { isOk: false, whyNotOk: "unauthorized" });
  const { reason, mayHaveRun } = await refused;
  assert.deepEqual([reason, mayHaveRun], ["unauthorized", true]);
});

test("a request that times out may have run only if it was transmitted", async (t) => {
  const { link, first } = client(t);
  const wire = await first;
  const transmitted = rejection(link.request("call", {}, { timeout: 0 }));
  wire.cut();
  const errors = await Promise.all([transmitted, rejection(link.request("call", {}, { timeout: 0 }))]);
  assert.deepEqual(errors.map(({ reason, mayHaveRun }) => [reason, mayHaveRun]), [["timeout", true], ["timeout", false]]);
});

const REFUSALS = [
  [{ error: "busy", isUnavailable: true }, { isOk: false, whyNotOk: "processor-rejected" }],
  [{ error: "no such job", kind: "not-found" }, { isOk: false, whyNotOk: "processor-failed" }],
];
const FAILURE = [{ error: "no" }, { isOk: false, whyNotOk: "processor-failed" }];

test("a replayed call that another instance refuses may have run at the first, unlike one that it fails", async () => {
  const { caller, wire, link } = await dialled();
  const responses = [...REFUSALS, FAILURE];
  const calls = responses.map(() => rejection(link.request("call", {}, { idempotent: true })));
  wire.cut();
  const next = await caller.dials();
  await next.admit(native("2", { instance: "2" }));
  await link.online();
  ofType(next, "request").forEach((request, index) => next.answer(request, ...responses[index]));
  assert.deepEqual((await Promise.all(calls)).map(({ mayHaveRun, message }) => [mayHaveRun, message]), [
    [true, "busy; the request may have run"],
    [true, "no such job; the request may have run"],
    [false, "no"],
  ]);
});

test("a keyed job may have run if its resubmission is refused or finds it expired, but not if the job fails", async (t) => {
  const { link, first, answer } = client(t, native("1"));
  const wire = await first;
  const expired = [{ error: "gone", kind: "expired" }, { isOk: false, whyNotOk: "processor-failed" }];
  const responses = [[{}, { isOk: false, whyNotOk: "forbidden" }], REFUSALS[1], expired, FAILURE];
  const jobs = responses.map((_, index) => rejection(link.run("keyed", {}, { key: `k${index}` }).response()));
  for (const { id } of ofType(wire, "request")) ack(wire, id);
  wire.cut();
  const next = await answer(native("2", { instance: "2" }));
  ofType(next, "request").forEach((request, index) => next.answer(request, ...responses[index]));
  const errors = await Promise.all(jobs);
  assert.deepEqual(errors.map(({ mayHaveRun }) => mayHaveRun), [true, true, true, false]);
  assert.equal(errors[2].message, "gone; the request may have run");
});

test("a job that its worker hands back after the start may have run", async (t) => {
  const { link, first } = client(t);
  const wire = await first;
  const job = rejection(link.run("job").response());
  wire.answer(wire.heard.at(-1), { error: "shutting down", isUnavailable: true, hasStarted: true }, { isOk: false, whyNotOk: "processor-rejected" });
  assert.equal((await job).mayHaveRun, true);
});
