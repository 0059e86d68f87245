// The option `forever`, credentials that change, and changes of network, with the test playing the server.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";

import { HandshakeRefusal, lastingCause, unreachable } from "../src/base/error.js";
import { encode } from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";
import { SEGMENT, WORKER, encodeSegment } from "../src/wire/segment.js";
import { NApp } from "../nacp.js";
import { Wire, dialled, native, never } from "./apps.js";
import { crash } from "./network.js";
import { ack, ofType, range, request, requestsTo, responseTo, settled, virtualTime, watch } from "./scenario.js";

const sent = (wire) => requestsTo(wire, "work");
const values = (messages) => messages.map(({ payload }) => payload);
const states = (watched) => watched.map(({ state }) => state);
const heartbeats = (wire) => requestsTo(wire, "NApp.heartbeat");
const refuse = (wire, message) => wire.answer(message, { error: "busy", isUnavailable: true }, { isOk: false, whyNotOk: "processor-rejected" });
const goodbye = (wire, ...started) => wire.say("unregister", { payload: { link: "1", started: started.map(({ id }) => id) } });

/** Returns a client whose dials fail, except for one during each call of `dial` or `up`. */
async function client(t, options) {
  const advance = virtualTime(t);
  t.mock.method(Math, "random", () => 1);
  const app = new NApp("app", options);
  t.after(() => crash(app));
  const [warnings, wires] = [[], []];
  app.onwarning = ({ reason }) => warnings.push(reason);
  app.open = async (address) => wires.shift() ?? Promise.reject(unreachable(address, ": ECONNREFUSED"));
  const link = await app.connect("server@localhost", { forever: true });
  const dial = async () => {
    await settled();
    const wire = new Wire("server", "app");
    wires.push(wire);
    app.networkChanged();
    await wire.hearsType("register");
    return wire;
  };
  const up = async (instance = "1", more = {}) => {
    const wire = await dial();
    await wire.admit(native("1", { instance, ...more }));
    await advance(0);
    wire.answer(heartbeats(wire)[0]);
    return wire;
  };
  return { app, link, advance, dial, up, warnings, wires };
}

test("all kinds of request wait for the first connection, in order and with their original arguments", async (t) => {
  const { link, up } = await client(t);
  const argument = [1];
  watch(link.subscribe("news"));
  link.run("work", 0, { key: "k" });
  watch(link.request("work", argument));
  link.stream("pipe");
  link.run("work", argument);
  argument.pop();
  const wire = await up();
  assert.deepEqual(wire.heard.slice(1, 6).map(({ type, meta }) => meta.target ?? type), ["subscribe", "work", "work", "NApp.stream", "work"]);
  assert.deepEqual(values(sent(wire)), [0, [1], [1]]);
});

test("a request waits for its timeout or one grace period, and a keyed job without limit", async (t) => {
  const { link, advance } = await client(t, { grace: 1000 });
  const calls = [link.request("work"), link.request("work", 0, { timeout: 2000 }), link.run("work", 0, { key: "k" }).response()];
  const watched = calls.map(watch);
  await advance(999);
  assert.deepEqual(states(watched), ["pending", "pending", "pending"]);
  await advance(1);
  assert.deepEqual(states(watched), ["unreachable", "pending", "pending"]);
  await advance(1000);
  assert.deepEqual(states(watched), ["unreachable", "unreachable", "pending"]);
  await assert.rejects(calls[0], /cannot connect to localhost: ECONNREFUSED/);
});

for (const [what, payload, expected] of [
  ["with a list returns the others", ([{ id }]) => ({ link: "1", started: [id] }), [1, 2, 3]],
  ["without a list returns only what was refused", () => ({}), [2, 3]],
  ["with an unreadable list does likewise", () => ({ link: "1", started: [7] }), [2, 3]],
]) {
  test(`an unregister ${what}`, async (t) => {
    const { link, up } = await client(t);
    const wire = await up();
    const [first] = range(3).map((n) => watch(link.request("work", n)));
    refuse(wire, sent(wire)[2]);
    wire.say("unregister", { payload: payload(sent(wire)) });
    watch(link.request("work", 3));
    assert.deepEqual([values(sent(await up("2"))), first.state], [expected, "peer-gone"]);
  });
}

test("a request that an earlier instance may have started does not move", async (t) => {
  const { link, up } = await client(t);
  const first = await up();
  const calls = range(2).map((n) => watch(link.request("work", n, { idempotent: true })));
  first.cut();
  const second = await up("2");
  refuse(second, sent(second)[0]);
  goodbye(second);
  assert.deepEqual([sent(await up("3")), states(calls)], [[], ["processor-rejected", "peer-gone"]]);
});

test("a refused request is retried after its age, and at last fails with the refusal", async (t) => {
  const { link, up, advance } = await client(t);
  const wire = await up();
  const call = watch(link.request("work", 0, { timeout: 6000 }));
  for (const [n, delay] of [100, 100, 200, 400, 800, 1600, 2000, 800].entries()) {
    refuse(wire, sent(wire)[n]);
    await advance(delay - 1);
    assert.equal(sent(wire).length, n + 1);
    await advance(1);
  }
  assert.deepEqual([call.state, sent(wire).at(-1).meta.limit], ["processor-rejected", 800]);
});

for (const [signals, doesMove] of [[range(64), true], [range(65), false], [["x".repeat(64 << 10)], false]]) {
  test(`a job with ${signals.length} acknowledged signals ${doesMove ? "moves with them" : "beyond the bounds does not move"}`, async (t) => {
    const { link, up } = await client(t);
    const [wire, job] = [await up(), link.run("work")];
    const response = watch(job.response());
    for (const value of [...signals, "last"]) watch(job.signal(value));
    for (const { id } of ofType(wire, "signal").slice(0, -1)) ack(wire, id);
    goodbye(wire);
    const moved = ofType(await up("2"), "signal").filter(({ meta }) => meta.parentId === job.id);
    assert.deepEqual([values(moved), response.state], doesMove ? [[...signals, "last"], "pending"] : [[], "peer-gone"]);
  });
}

test("a job that was queued at the worker gets a grace period from its return", async (t) => {
  const { link, up, advance } = await client(t, { grace: 1000 });
  const [wire, job] = [await up(), link.run("work")];
  request(wire, "NApp.state", { isAccepted: false, place: 1 }, { parentId: job.id });
  await advance(5000);
  refuse(wire, job);
  goodbye(wire);
  await advance(999);
  assert.equal(sent(await up("2")).length, 1);
});

test("a held request that is dropped, aborted or detached is never sent", async (t) => {
  const { app, link, up } = await client(t);
  const [controller, job, stream, join] = [new AbortController(), link.run("work"), link.stream("work"), link.join("work", "k")];
  const calls = [link.request("work", 0, { signal: controller.signal }), job.response(), stream.response(), join.response()].map(watch);
  await settled();
  controller.abort({ kind: "mine" });
  join.detach();
  await Promise.all([job.abort(), stream.abort()]);
  const wire = await up();
  assert.deepEqual([ofType(wire, "request"), states(calls), app.streamLedger.calls], [heartbeats(wire), ["mine", "aborted", "aborted", "detached"], 0]);
});

for (const [limits, end, reason] of [
  [{ queueMaxCount: 2 }, ({ link }) => link.disconnect(), "no-route"],
  [{ queueMaxBytes: 2 }, ({ app }) => app.close(), "terminated"],
]) {
  test(`${Object.keys(limits)} refuses the newest request, and the others end with ${reason}`, async (t) => {
    const { app, link } = await client(t, { limits });
    const calls = [link.request("work", 0), link.run("work", 1).response(), link.request("work", 2), link.join("work", "k").response()].map(watch);
    await settled();
    await end({ app, link });
    await settled();
    assert.deepEqual(states(calls), [reason, reason, "limit-reached", reason]);
  });
}

test("a stream that moves is charged to the new link only", async (t) => {
  const { link, up } = await client(t);
  watch(link.stream("work").response());
  const [wire, first] = [await up(), link.account];
  goodbye(wire);
  assert.equal(first.bytes, 8 << 10);
  goodbye(await up("2"));
  assert.deepEqual([first.bytes, link.account.bytes], [0, 8 << 10]);
});

test("a subscription is renewed before the held requests are sent", async (t) => {
  const { link, up } = await client(t);
  const [wire, subscribing] = [await up(), link.subscribe("news")];
  wire.answer(ofType(wire, "subscribe")[0]);
  const subscription = await subscribing;
  goodbye(wire);
  watch(link.request("work"));
  assert.deepEqual([(await up("2")).heard[1].type, subscription.missed], ["subscribe", undefined]);
});

/** Returns a client with a subscription, and a function that checks that it gets events once `wire` has answered its renewal. */
async function subscribed(t) {
  const parts = await client(t);
  const [wire, subscribing] = [await parts.up(), parts.link.subscribe("news")];
  wire.answer(ofType(wire, "subscribe")[0]);
  const subscription = await subscribing;
  const assertRenewed = async (wire) => {
    const renewals = ofType(wire, "subscribe");
    assert.equal(renewals.length, 1);
    wire.answer(renewals[0]);
    wire.say("notify", { meta: { parentId: renewals[0].id, targetSubName: "news", hitSubName: "news", seq: 0 }, payload: 7 });
    assert.deepEqual((await subscription.next()).value, { name: "news", payload: 7 });
  };
  return { ...parts, wire, assertRenewed };
}

for (const isAcknowledged of [false, true]) {
  test(`18.4: a subscription outlasts five crashes ${isAcknowledged ? "after" : "before"} the ACK of its renewal`, async (t) => {
    const { up, wire: first, assertRenewed } = await subscribed(t);
    let wire = first;
    for (const n of range(6)) {
      if (isAcknowledged) ack(wire, ofType(wire, "subscribe")[0].id);
      wire.cut();
      wire = await up(`${n + 2}`);
    }
    await assertRenewed(wire);
  });
}

test("18.4.2: a renewal is repeated if its session is lost and the next one ends in the same turn", async (t) => {
  const { up, dial, wire, assertRenewed } = await subscribed(t);
  wire.cut();
  const second = await up("2");
  ack(second, ofType(second, "subscribe")[0].id);
  second.cut();
  const third = await dial();
  third.answer(third.heard[0], native("1", { instance: "3" }));
  goodbye(third);
  await assertRenewed(await up("4"));
});

test("18.4.2: a first subscribe that is lost in that way is repeated only once", async (t) => {
  const { link, up, dial } = await client(t);
  const first = await up();
  watch(link.subscribe("news"));
  ack(first, ofType(first, "subscribe")[0].id);
  first.cut();
  const second = await dial();
  second.answer(second.heard[0], native("1", { instance: "2" }));
  goodbye(second);
  assert.equal(ofType(await up("3"), "subscribe").length, 1);
});

test("4.1.8: refusals back off to 15 minutes and are reported once, and each dial has a new credential", async (t) => {
  let tokens = 0;
  const { link, dial, up, wires, advance, warnings } = await client(t, { auth: async () => ++tokens });
  let wire = await dial();
  for (const seconds of [2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900]) {
    const [register] = wire.heard;
    wire.answer(register, {}, { isOk: false, whyNotOk: "unauthorized" });
    wires.push((wire = new Wire("server", "app")));
    await advance(1000 * seconds - 1);
    assert.deepEqual([wire.heard, link.connectionError.reason], [[], "unauthorized"]);
    await advance(1);
    assert.equal(wire.heard[0].payload.auth, register.payload.auth + 1);
  }
  wire.answer(wire.heard[0], {}, { isOk: false, whyNotOk: "unauthorized" });
  await up();
  assert.deepEqual([link.state, link.connectionError, warnings], ["online", undefined, ["unauthorized"]]);
});

test("4.1.9: a credential function that throws or hangs fails one dial, and its message is not repeated", async (t) => {
  const answers = [() => Promise.reject(new Error("secret")), () => new Promise(() => {}), () => "token"];
  const { link, up, advance } = await client(t, { auth: () => answers.shift()() });
  await settled();
  assert.equal(link.connectionError.message, "cannot connect to localhost: the `auth` function failed");
  await advance(200);
  await advance(10_000);
  assert.match(link.connectionError.message, /function has not returned/);
  assert.equal((await up()).heard[0].payload.auth, "token");
});

test("4.1.8: the report of a refusal omits the query of the address, which may be a token", async (t) => {
  const server = createServer((_, response) => response.writeHead(401).end()).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const address = `ws://127.0.0.1:${server.address().port}/nacp`;
  const logged = new Promise((resolve) => t.mock.method(console, "warn", resolve));
  const app = new NApp("app");
  t.after(() => crash(app));
  // With headers every version of Node dials through `ws`, which shows the status.
  await app.connect(`server@${address}?token=secret`, { forever: true, httpHeaders: { "x-client": "test" } });
  assert.equal(await logged, `nacp: still trying to connect to \`server\`: cannot connect to ${address}: Unexpected server response: 401`);
});

test("the error for an unusable target omits its query", async (t) => {
  const app = new NApp("app");
  t.after(() => crash(app));
  for (const address of ["/nacp", "ftp://localhost/", "localhost/", "tls://localhost/", "ws://[/", "ws://localhost,,localhost/"]) {
    await assert.rejects(app.connect(`a@${address}?token=secret`), ({ message }) => !message.includes("secret"));
  }
});

test("4.1.8: each way to reject a certificate is a refusal, and a failure of the network is none", () => {
  const isRefusal = (code) => lastingCause({ code, message: "" })?.cause instanceof HandshakeRefusal;
  const refusals = [
    "CERT_HAS_EXPIRED", "CRL_HAS_EXPIRED", "HOSTNAME_MISMATCH", "INVALID_CA", "INVALID_PURPOSE", "PATH_LENGTH_EXCEEDED", "UNSPECIFIED",
    "UNABLE_TO_DECODE_ISSUER_PUBLIC_KEY", "UNABLE_TO_VERIFY_LEAF_SIGNATURE", "ERR_TLS_CERT_ALTNAME_INVALID", "ERR_SSL_TLSV1_ALERT_UNKNOWN_CA",
    "ERR_SSL_TLSV1_ALERT_DECRYPT_ERROR", "ERR_SSL_TLSV1_ALERT_ACCESS_DENIED", "ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE",
  ];
  const others = ["ECONNRESET", "EPROTO", "OUT_OF_MEM", "ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_TLSV1_ALERT_INTERNAL_ERROR", undefined];
  assert.deepEqual([...refusals, ...others].filter(isRefusal), refusals);
  assert.ok(lastingCause({ code: "EPROTO", message: "write EPROTO error:0A000418:SSL routines:ssl3_read_bytes:tlsv1 alert unknown ca:" }));
});

test("4.1.8: a target without a name warns once and rests after a refusal, until the network changes", async (t) => {
  const { app, link, advance, warnings } = await client(t);
  await link.disconnect();
  const [start, dials] = [performance.now(), []];
  app.open = async (address) => {
    dials.push(performance.now() - start);
    throw Object.assign(unreachable(address, ""), lastingCause({ code: "CERT_HAS_EXPIRED" }));
  };
  watch(app.connect("tls://localhost:1", { forever: true }));
  await advance(0);
  for (let second = 0; second < 15; second++) await advance(1000);
  app.networkChanged();
  await advance(0);
  assert.deepEqual([dials, warnings], [[0, 2000, 6000, 14_000, 15_000], ["unreachable"]]);
});

test("an unusable target rejects at once", async (t) => {
  const { app } = await client(t, { auth: () => "token" });
  await assert.rejects(app.connect("a@ftp://localhost", { forever: true }), TypeError);
  await assert.rejects(app.connect("a@ws://host.invalid", { forever: true }), { reason: "exposed" });
});

test("requests for other apps fail once the target turns out to be no gateway", async (t) => {
  const { app, up } = await client(t);
  const call = watch((await app.reach("other")).request("work"));
  await up();
  assert.equal(call.state, "no-route");
});

for (const [whyNotOk, delays] of [["no-route", [100, 200, 400, 800, 1600, 3200, 4000, 4000]], ["unauthorized", [2000, 4000, 8000, 16_000]]]) {
  test(`an app behind a gateway is probed with backoff after ${whyNotOk}`, async (t) => {
    const { app, up, advance } = await client(t);
    const link = await app.reach("other");
    watch(link.request("work", 1));
    const wire = Object.assign(await up("1", { isGateway: true }), { name: "other" });
    const probes = () => requestsTo(wire, "NApp.introduce");
    for (const [n, delay] of delays.entries()) {
      wire.answer(probes()[n], {}, { isOk: false, whyNotOk });
      await advance(delay - 1);
      assert.deepEqual([probes().length, link.connectionError.reason], [n + 1, whyNotOk]);
      await advance(1);
    }
    wire.answer(probes().at(-1), native("1"));
    assert.deepEqual(values(sent(wire)), [1]);
  });
}

test("`since` is the date of the oldest queued request, and a request before the peer's is only acknowledged", async (t) => {
  let now = 5000;
  t.mock.method(Date, "now", () => now);
  const handled = [];
  const { app, up } = await client(t, { abilities: { note: (n) => handled.push(n) } });
  const link = await app.reach("other");
  const wire = Object.assign(await up("1", { isGateway: true }), { name: "other" });
  const since = async () => (await responseTo(wire, request(wire, "NApp.introduce", native("1")))).payload.since;
  wire.answer(requestsTo(wire, "NApp.introduce")[0], native("1", { since: 1 }));
  watch(link.request("work"));
  now = 6000;
  assert.equal(await since(), 5000);
  const id = request(wire, "note");
  await wire.hears(({ type, meta }) => type === "ack" && meta.parentId === id);
  now = 0;
  goodbye(wire);
  assert.deepEqual([handled, await since()], [[], 6001]);
});

test("4.7.7: after a change of network a connection must answer within 2 s", async (t) => {
  const { app, link, up, advance } = await client(t);
  await up();
  app.networkChanged();
  await advance(1999);
  assert.equal(link.state, "online");
  await advance(1);
  assert.equal(link.state, "offline");
});

const download = (segments) => (wire, link) => {
  link.stream("work");
  const [{ id, payload: [opening] }] = requestsTo(wire, "NApp.stream");
  ack(wire, id);
  for (const offset of range(segments)) {
    const payload = encodeSegment({ flags: WORKER, id: opening.id, credit: 0, offset, data: Uint8Array.of(0) });
    wire.say("signal", { meta: { parentId: SEGMENT, kind: "normal" }, payload });
  }
};

for (const [what, begin, expected] of [
  ["17.4.6: a download that goes silent ends its connection after 12.5 s", download(4), [2, "offline"]],
  ["17.4.6: a quiet stream causes no heartbeat", download(3), [1, "online"]],
  ["4.7.6: a message that stops growing ends its connection after 12.5 s", (wire) => wire.onframe(frames(encode(new Uint8Array(20_000)), 8192).next().value), [2, "offline"]],
]) {
  test(what, async (t) => {
    const { link, up, advance } = await client(t);
    const wire = await up();
    begin(wire, link);
    for (const time of [2500, 7500, 2499]) await advance(time);
    assert.equal(link.state, "online");
    await advance(1);
    assert.deepEqual([heartbeats(wire).length, link.state], expected);
  });
}

test("4.7.6: the timeout of a check counts from the peer's latest message", async (t) => {
  const { link, up, advance } = await client(t);
  const wire = await up();
  download(4)(wire, link);
  for (const time of [2500, 7500]) await advance(time);
  request(wire, "NApp.heartbeat");
  for (const time of [2500, 7499]) await advance(time);
  assert.equal(link.state, "online");
  await advance(1);
  assert.equal(link.state, "offline");
});

test("18.2.5: requests that return are held beyond the caps", async (t) => {
  const { link, up } = await client(t, { limits: { queueMaxCount: 2 } });
  const wire = await up();
  range(6).forEach((n) => watch(link.request("work", n)));
  for (const message of sent(wire).slice(0, 3)) refuse(wire, message);
  goodbye(wire);
  assert.deepEqual(values(sent(await up("2"))), range(6));
});

test("18.2.4: refused requests keep their room while they are retried", async (t) => {
  const { link, up, advance } = await client(t, { limits: { queueMaxCount: 1 } });
  const [wire, first] = [await up(), watch(link.request("work", 0))];
  refuse(wire, sent(wire)[0]);
  await advance(100);
  const second = watch(link.request("work", 1));
  for (const n of [2, 1]) refuse(wire, sent(wire)[n]);
  await settled();
  assert.deepEqual(states([first, second]), ["pending", "limit-reached"]);
});

test("18.2.4: refused requests are retried in their original order", async (t) => {
  const { link, up, advance } = await client(t);
  const wire = await up();
  watch(link.request("work", 0));
  await advance(500);
  watch(link.request("work", 1));
  for (const message of sent(wire)) refuse(wire, message);
  await advance(500);
  assert.deepEqual(values(sent(wire)), [0, 1, 0, 1]);
});

for (const isDetached of [false, true]) {
  for (const isDrain of [false, true]) {
    test(`a queued keyed job ${isDetached ? "without" : "with"} a handle moves after a ${isDrain ? "drain" : "termination"}`, async (t) => {
      const { link, up } = await client(t);
      const [wire, job] = [await up(), link.run("work", 0, { key: "k" })];
      ack(wire, job.id);
      request(wire, "NApp.state", { isAccepted: true, place: 1 }, { parentId: job.id });
      if (isDetached) job.detach();
      if (isDrain) refuse(wire, job);
      goodbye(wire);
      watch(link.request("work", 1));
      assert.deepEqual(values(sent(await up("2"))), [0, 1]);
    });
  }
}

test("4.9.4: a job that is handed back after its start is not sent again", async (t) => {
  const { link, up } = await client(t);
  const wire = await up();
  for (const refusal of [{ hasStarted: true }, { error: "the worker is shutting down: killed" }]) {
    const job = link.run("work");
    wire.answer(job, { isUnavailable: true, ...refusal }, { isOk: false, whyNotOk: "processor-rejected" });
    await assert.rejects(job.response(), { reason: "processor-rejected" });
  }
});

test("10.1.5: a call outlasts expired admissions without a warning", async (t) => {
  let token = 0;
  const { link, up, wires, advance, warnings } = await client(t, { auth: () => token });
  let wire = await up();
  const call = link.request("work");
  const [{ id }] = sent(wire);
  for (token of range(5)) {
    await advance(5000);
    ack(wire, "ffffffff-ffff-8ffc-8000-000000000002");
    wire.cut();
    wires.push((wire = new Wire("server", "app")));
    await advance(100);
    assert.equal(wire.heard[0].payload.auth, token);
    await wire.admit(native("1", { instance: "1" }));
    await settled();
    assert.deepEqual([link.resumed, sent(wire).map((message) => message.id)], [true, [id]]);
  }
  wire.answer({ id }, 7);
  assert.deepEqual([await call, warnings], [7, []]);
});

for (const isDrain of [false, true]) {
  test(`18.2: a resubmitted job that is queued at a ${isDrain ? "drain" : "termination"} moves with its unread signals`, async (t) => {
    const { link, up, advance } = await client(t);
    const [first, job] = [await up(), link.run("work", 0, { key: "k" })];
    const accept = (wire, place, input) => {
      ack(wire, job.id);
      request(wire, "NApp.state", { isAccepted: true, place }, { parentId: job.id });
      watch(job.signal(input));
      for (const { id } of ofType(wire, "signal")) ack(wire, id);
    };
    accept(first, undefined, "read");
    goodbye(first, job);
    const second = await up("2");
    accept(second, 1, "unread");
    if (isDrain) {
      refuse(second, job);
      await advance(1000);
      assert.deepEqual(values(requestsTo(second, "NApp.resubmit")).map(([{ mode }]) => mode), ["reattach", "reattach"]);
    }
    goodbye(second);
    const third = await up("3");
    accept(third, undefined, "new");
    assert.deepEqual(values(ofType(third, "signal")), ["unread", "new"]);
  });
}

test("18.2.6: confirmed signals follow a resubmission that times out before its acceptance", async (t) => {
  const { link, up, advance } = await client(t);
  const [first, job] = [await up(), link.run("work", 0, { key: "k", timeout: 5000 })];
  const response = watch(job.response());
  goodbye(first, job);
  const second = await up("2");
  request(second, "NApp.state", { isAccepted: true, place: 1 }, { parentId: job.id });
  const confirmed = [0, 1].map((value) => watch(job.signal(value)));
  for (const { id } of ofType(second, "signal")) ack(second, id);
  goodbye(second);
  const third = await up("3");
  ack(third, job.id);
  const unconfirmed = watch(job.signal(2));
  await advance(5000);
  assert.deepEqual(states([...confirmed, unconfirmed, response]), ["resolved", "resolved", "timeout", "timeout"]);
  assert.deepEqual(ofType(third, "signal").map(({ meta, payload }) => [meta.parentId, payload]), [[job.id, 0], [job.id, 1]]);
});

test("18.2.6: confirmed signals stay in the outbox of a job that has moved and times out", async (t) => {
  const { link, up, advance } = await client(t, { limits: { queueMaxCount: 2 } });
  const [first, job] = [await up(), link.run("work", 0, { timeout: 5000 })];
  const response = watch(job.response());
  for (const value of range(40)) watch(job.signal(value));
  for (const { id } of ofType(first, "signal")) ack(first, id);
  goodbye(first);
  const second = await up("2");
  await advance(5000);
  assert.deepEqual([response.state, values(ofType(second, "signal"))], ["timeout", range(40)]);
});

const refuseAsFull = (wire, message) => wire.answer(message, { error: "full", isUnavailable: true }, { isOk: false, whyNotOk: "limit-reached" });

for (const [what, start] of [
  ["a call", (link, timeout) => link.request("work", 0, { timeout })],
  ["a job", (link, timeout) => link.run("work", 0, { timeout }).response()],
  ["a keyed job", (link, timeout) => link.run("work", 0, { key: "k", timeout }).response()],
]) {
  test(`4.9.4: ${what} that a full peer refuses is sent again, and times out with that refusal`, async (t) => {
    const { link, up, advance } = await client(t);
    const wire = await up();
    const call = watch(start(link, 350));
    for (const [n, delay] of [100, 100, 149].entries()) {
      assert.equal(sent(wire).length, n + 1);
      refuseAsFull(wire, sent(wire)[n]);
      await advance(delay);
    }
    assert.equal(call.state, "pending");
    await advance(1);
    await advance(0);
    assert.deepEqual([call.state, sent(wire).length], ["limit-reached", 3]);
  });
}

test("4.9.4: `limit-reached` is final without `isUnavailable`, or without `forever`", async (t) => {
  const { link, up } = await client(t);
  const [wire, plain] = [await up(), await dialled()];
  t.after(() => crash(plain.caller));
  const jobs = [link, plain.link].map((it) => it.run("work", 0, { key: "k" }));
  const responses = jobs.map((job) => watch(job.response()));
  wire.answer(jobs[0], { error: "too much" }, { isOk: false, whyNotOk: "limit-reached" });
  refuseAsFull(plain.wire, jobs[1]);
  await settled();
  assert.deepEqual(states(responses), ["limit-reached", "limit-reached"]);
});

for (const key of [undefined, "k"]) {
  test(`18.3.1: a job ${key ? "with" : "without"} a key that was paused long before its start moves with its pause`, async (t) => {
    const { link, up, advance } = await client(t, { grace: 1000 });
    const [wire, job] = [await up(), link.run("work", 0, { key })];
    const response = watch(job.response());
    watch(job.pause());
    for (const { id } of [job, ...ofType(wire, "signal")]) ack(wire, id);
    request(wire, "NApp.state", { isAccepted: key !== undefined, isPaused: true }, { parentId: job.id });
    await advance(5000);
    refuse(wire, job);
    goodbye(wire);
    await advance(999);
    const successor = await up("2");
    const signals = ofType(successor, "signal").map(({ meta }) => [meta.parentId, meta.kind]);
    assert.deepEqual([values(sent(successor)), signals, response.state], [[0], [[job.id, "pause"]], "pending"]);
  });
}

/** Dials two addresses that never answer, with a credential function that takes `delay` milliseconds. */
async function slowCredential(t, delay) {
  const advance = virtualTime(t);
  const [calls, dials] = [[], []];
  const auth = () => new Promise((resolve) => calls.push(performance.now()) && setTimeout(resolve, delay, "token"));
  const app = new NApp("app", { auth });
  t.after(() => crash(app));
  app.open = (address) => dials.push([address, performance.now()]) && never();
  const connecting = watch(app.connect("server@localhost:1,localhost:2"));
  while (connecting.state === "pending") await advance(1000);
  return { calls, dials, failure: [connecting.state, performance.now()] };
}

test("4.1.9: the time of a credential function does not count towards that of the dials", async (t) => {
  assert.deepEqual(await slowCredential(t, 9000), {
    calls: [0, 13_000],
    dials: [["localhost:1", 9000], ["localhost:2", 22_000]],
    failure: ["response-timeout", 28_000],
  });
});

test("4.1.9: a credential function has 10 s for each address, and a later result dials nothing", async (t) => {
  assert.deepEqual(await slowCredential(t, 11_000), { calls: [0, 10_000], dials: [], failure: ["response-timeout", 20_000] });
});
