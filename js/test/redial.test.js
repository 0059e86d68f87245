// What ends reconnecting, and what does not (specification, rule 4.1.7).

import assert from "node:assert/strict";
import { test } from "node:test";

import { unreachable } from "../src/base/error.js";
import { CutApp, Wire, WireApp, dialled, made, native, never, until } from "./apps.js";
import { crash } from "./network.js";
import { request, settled, virtualTime, watch } from "./scenario.js";

const refusal = (name, whyNotOk) => (wire) => Object.assign(wire, { name }).answer(wire.heard[0], {}, { isOk: false, whyNotOk });

for (const [cause, respond, reason, isFinal] of [
  ["another app's refusal", refusal("other", "expect-mismatch"), "expect-mismatch", false],
  ["another app's `unauthorized`", refusal("other", "unauthorized"), "unauthorized", false],
  ["another app's acceptance", (wire) => Object.assign(wire, { name: "other" }).admit(native("9")), "expect-mismatch", false],
  ["an HTTP response", (wire) => wire.onframe(Buffer.from("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n")), "version-mismatch", false],
  ["`malformed`", refusal("worker", "malformed"), "malformed", false],
  ...["unauthorized", "version-mismatch", "dual-gateway"].map((why) => [`\`${why}\``, refusal("worker", why), why, true]),
]) {
  test(`${cause} is reported, and ${isFinal ? "ends" : "does not end"} reconnecting`, async (t) => {
    const advance = virtualTime(t);
    const { caller, wire, link } = await dialled();
    const warnings = [];
    caller.onwarning = ({ name, reason, app }) => warnings.push([name, reason, app]);
    wire.cut();
    const online = watch(link.online());
    await advance(100);
    respond(await caller.dials());
    caller.dials().then((next) => next.admit(native("1")));
    await advance(200);
    assert.deepEqual([online.state, warnings], [isFinal ? reason : "resolved", [["nacp:internal:register:error", reason, "worker"]]]);
    await caller.close();
  });
}

test("a connect to an app that is online adds the credential to reconnects, and does not remove it", async () => {
  const credentials = [];
  const worker = made(CutApp, "worker", { admit: (_, auth) => credentials.push(auth) > 0 });
  const address = await worker.listen("127.0.0.1:0");
  const caller = made(CutApp, "caller", { auth: "secret" });
  await caller.connect(address);
  const { channel } = caller;
  await caller.connect(`worker@${address}`);
  await caller.connect(address);
  channel.close();
  await until(() => credentials.length === 2);
  assert.deepEqual(credentials, [undefined, "secret"]);
  await Promise.all([caller.close(), worker.close()]);
});

test("connect passes over a listed address at which another app answers", async () => {
  const caller = made(WireApp, "caller");
  const connecting = caller.connect("worker@other,worker");
  await settled();
  refusal("other", "expect-mismatch")(await caller.dials());
  caller.dials().then((wire) => wire.admit(native("1")));
  assert.equal((await connecting).state, "online");
  await caller.close();
});

test("connect retries a listed address although another app answers at the last one", async (t) => {
  const advance = virtualTime(t);
  const caller = made(WireApp, "caller");
  const connecting = watch(caller.connect("worker@worker,other"));
  await settled();
  (await caller.dials()).cut();
  await settled();
  refusal("other", "expect-mismatch")(await caller.dials());
  caller.dials().then((wire) => wire.admit(native("1")));
  await advance(100);
  assert.equal(connecting.state, "resolved");
  await caller.close();
});

test("another app at one of several addresses is reported once, whatever the next address does", async (t) => {
  const advance = virtualTime(t);
  const caller = made(WireApp, "caller");
  const warnings = [];
  caller.onwarning = ({ name, reason, app }) => warnings.push([name, reason, app]);
  const mismatch = refusal("other", "expect-mismatch");
  const attempt = async (time, respond, count) => {
    await advance(time);
    mismatch(await caller.dials());
    await settled();
    const wire = await caller.dials();
    respond(wire);
    await settled();
    assert.deepEqual(warnings.splice(0), Array(count).fill(["nacp:internal:register:error", "expect-mismatch", "worker"]));
    return wire;
  };
  caller.connect("worker@other,worker");
  (await attempt(0, (wire) => wire.admit(native("1")), 1)).cut();
  await attempt(100, (wire) => wire.cut(), 1);
  await attempt(200, mismatch, 2);
  await attempt(400, () => caller.close(), 1);
});

test("a connection that outlasts the delay resets the backoff, although other links change meanwhile", async (t) => {
  const advance = virtualTime(t);
  t.mock.method(Math, "random", () => 0.99);
  const { caller, wire } = await dialled();
  wire.cut();
  await advance(99);
  const second = await caller.dials();
  await second.admit(native("1"));
  await advance(150);
  await new Wire("other", "caller").register(caller, native("1"));
  await advance(150);
  second.cut();
  const third = watch(caller.dials());
  await advance(99);
  assert.equal(third.state, "resolved");
  await caller.close();
});

test("connect during a goodbye resolves with a new link", async (t) => {
  const advance = virtualTime(t);
  const { caller, link } = await dialled();
  link.disconnect();
  const connecting = caller.connect("worker@worker");
  await advance(100);
  await (await caller.dials()).admit(native("2"));
  assert.deepEqual([(await connecting).state, link.state], ["online", "dropped"]);
  await caller.close();
});

test("connect resolves as soon as the app registers by itself, and abandons its dial", async (t) => {
  virtualTime(t);
  const app = made(WireApp, "a");
  const open = t.mock.method(app, "open", never);
  const connecting = watch(app.connect("b@b"));
  assert.equal(await new Wire("b", "a").register(app, native("1")), undefined);
  await settled();
  const [, signal] = open.mock.calls[0].arguments;
  assert.deepEqual([connecting.state, signal.aborted], ["resolved", true]);
  await app.close();
});

test("connect also resolves if the app registers between two attempts", async (t) => {
  virtualTime(t);
  const app = made(WireApp, "a");
  const connecting = watch(app.connect("b@b"));
  await settled();
  (await app.dials()).cut();
  await settled();
  await new Wire("b", "a").register(app, native("1"));
  await settled();
  assert.equal(connecting.state, "resolved");
  await app.close();
});

const asJob = (wire, name, key) => request(wire, name, {}, { kind: "event", key });

/** Leaves only an attempt's outcome, which the hub has not released. */
const attempt = (wire) => request(wire, "NApp.attempt", [{ name: "brief", number: 1 }, {}], { kind: "event", key: "a" });

for (const [what, start, longest, later = 0] of [
  ["a running job", (wire) => asJob(wire, "never"), 2000],
  ["a retained outcome", (wire) => asJob(wire, "brief", "k"), 2000],
  ["a hub's attempt", attempt, 2000],
  ["an outcome that has expired", (wire) => asJob(wire, "brief", "k"), 4000, 86_400_000],
  ["a finished job without a key", (wire) => asJob(wire, "brief"), 4000],
  ["a running call", (wire) => request(wire, "never"), 4000],
]) {
  test(`4.1.7: an app with ${what} redials within ${longest} ms`, async (t) => {
    const advance = virtualTime(t);
    t.mock.method(Math, "random", () => 1);
    const { caller, wire } = await dialled({ abilities: { never }, jobs: { never, brief: () => 1 } });
    t.after(() => crash(caller));
    start(wire);
    await advance(later);
    const open = t.mock.method(caller, "open", (address) => Promise.reject(unreachable(address, "")));
    wire.cut();
    for (const [n, delay] of [100, 200, 400, 800, 1600, 3200, 4000, 4000].entries()) {
      await advance(Math.min(delay, longest) - 1);
      assert.equal(open.mock.callCount(), n);
      await advance(1);
      assert.equal(open.mock.callCount(), n + 1);
    }
  });
}
