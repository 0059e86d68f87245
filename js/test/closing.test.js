// How `close` flushes a link, and reports what is left (specification, rules 12.2, 12.5 and 12.6).

import assert from "node:assert/strict";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { dialled, native } from "./apps.js";
import { hub } from "./network.js";
import { introductions, nameSender, setUp } from "./relayed.js";
import { ack, ofType, range, request, responseTo, scenario, settled, virtualTime, watch } from "./scenario.js";

const KEEPALIVE = "ffffffff-ffff-8ffc-8000-000000000003";
const UNDELIVERED = { name: "nacp:internal:backlog:warning", reason: "undelivered", app: "peer" };

/** An app that has emitted an event to a peer, which does not answer an unregister by itself. `crawl` sends keepalive ACKs for some seconds. */
async function emitted(t) {
  const advance = virtualTime(t);
  const { app, connect, warnings } = scenario(t, { heartbeatInterval: Infinity });
  const wire = await connect();
  ack(wire, (await responseTo(wire, wire.say("subscribe", { payload: { targetSubName: "news" } }))).id);
  app.emit("news");
  wire.answer = () => {};
  const crawl = async (seconds) => {
    for (const second of range(seconds)) {
      if (second % 3 === 0) ack(wire, KEEPALIVE);
      await advance(1000);
    }
  };
  const confirm = () => wire.say("response", { meta: { parentId: ofType(wire, "unregister")[0].id, isOk: true } });
  return { app, wire, warnings, advance, crawl, confirm };
}

test("12.5: `close` waits while its events move", async (t) => {
  const { app, warnings, crawl, confirm } = await emitted(t);
  const closed = watch(app.close());
  await crawl(45);
  assert.equal(closed.state, "pending");
  confirm();
  await settled();
  assert.deepEqual([closed.state, warnings], ["resolved", []]);
});

for (const [what, end] of [["close", (app) => app.close()], ["disconnect", (app) => app.links.get("peer").disconnect()]]) {
  test(`12.5: \`${what}\` flushes for at most 60 s, and reports the app`, async (t) => {
    const { app, warnings, crawl } = await emitted(t);
    const ended = watch(end(app));
    await crawl(59);
    assert.equal(ended.state, "pending");
    await crawl(1);
    assert.deepEqual([ended.state, warnings], ["resolved", [UNDELIVERED]]);
  });
}

test("12.5: a drain flushes for the rest of its timeout, and then resolves with `false`", async (t) => {
  const { app, crawl } = await emitted(t);
  let result;
  app.drain({ timeout: 90_000 }).then((isDrained) => (result = isDrained));
  await crawl(89);
  assert.equal(result, undefined);
  await crawl(1);
  assert.equal(result, false);
});

test("12.5: a silent peer delays `close` by one timeout, and is reported on the console", async (t) => {
  const { app, advance } = await emitted(t);
  app.onwarning = undefined;
  const warn = t.mock.method(console, "warn", () => {});
  const closed = watch(app.close());
  await advance(10_000);
  assert.deepEqual([closed.state, warn.mock.calls.map((call) => call.arguments)], ["resolved", [['nacp: "peer" may have missed events']]]);
});

for (const [what, before, expected] of [
  ["that is offline", async () => {}, [UNDELIVERED]],
  ["that has acknowledged a later message", async (wire) => ack(wire, (await responseTo(wire, request(wire, "NApp.health"))).id), []],
  ["that has unregistered", async (wire) => wire.say("unregister"), []],
]) {
  test(`12.6: an app ${what} is ${expected.length > 0 ? "" : "not "}reported`, async (t) => {
    const { app, wire, warnings } = await emitted(t);
    await before(wire);
    wire.cut();
    await app.close();
    await settled();
    assert.deepEqual(warnings, expected);
  });
}

test("12.6: a gateway's `no-route` confirms no event", async (t) => {
  const { app, wire, reach } = await setUp(t);
  nameSender(wire, { role: "local", name: "peer", isAddressable: true });
  const link = await reach();
  const warnings = [];
  app.onwarning = (warning) => warnings.push(warning);
  await responseTo(wire, wire.say("subscribe", { payload: { targetSubName: "news" } }));
  app.emit("news");
  wire.answer = ({ id }) => wire.say("response", { meta: { parentId: id, isOk: false, whyNotOk: "no-route" } });
  await link.disconnect();
  await settled();
  assert.deepEqual([warnings, introductions(wire).length], [[UNDELIVERED], 1]);
});

test("12.2: `close` waits until a hub has accepted the jobs that nobody awaits", async (t) => {
  const { target } = await hub(t, "--job", "render");
  const app = Object.assign(new NApp(), { onwarning: assert.fail });
  const link = await app.connect(target);
  const jobs = [link.run("render", 1), link.run("render", 2, { key: "k" })];
  await app.close();
  assert.deepEqual(jobs.map(({ state }) => state.isStored), [true, true]);
});

test("12.2: after 2 s, `close` rejects for the jobs that nobody awaits and no peer has accepted", async (t) => {
  const advance = virtualTime(t);
  const { caller, wire, link } = await dialled();
  caller.onwarning = () => {};
  link.run("lost", 1);
  link.run("lost too", 2, { key: "k" });
  const awaited = watch(link.run("awaited").response());
  watch(link.run("aborted").abort());
  const accepted = link.run("accepted", 3, { key: "k" });
  request(wire, "NApp.state", { isAccepted: true }, { parentId: accepted.id });
  const closed = caller.close().catch((error) => error);
  await advance(1990);
  assert.equal(link.state, "online");
  await advance(10);
  const { reason, message, mayHaveRun } = await closed;
  assert.deepEqual([reason, mayHaveRun, awaited.state], ["not-accepted", true, "peer-gone"]);
  assert.equal(message, 'the app has closed, but the job "lost" and 1 more were not accepted; the request may have run');
});

test("a handler whose caller has left counts against `maxRequests` and for a drain until it ends", async (t) => {
  const finishers = [];
  const abilities = { hang: () => new Promise((resolve) => finishers.push(resolve)), echo: (value) => value };
  const { app, connect } = scenario(t, { abilities, limits: { maxRequests: 2 } });
  const first = await connect();
  range(2).forEach(() => request(first, "hang"));
  first.say("unregister");
  const [second, other] = [await connect(native("2")), await connect(native("1"), "other")];
  const isServed = async (wire, name = "echo") => {
    const { id, meta } = await responseTo(wire, request(wire, name));
    ack(wire, id);
    return meta.isOk;
  };
  assert.deepEqual([await isServed(second), await isServed(second, "NApp.health"), await isServed(other)], [false, true, true]);
  finishers[0]();
  await settled();
  assert.equal(await isServed(second), true);
  const drained = watch(app.drain());
  await settled();
  assert.equal(drained.state, "pending");
  finishers[1]();
  await settled();
  assert.equal(drained.state, "resolved");
});
