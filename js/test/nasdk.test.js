// This package and `nacp-cli` against NASDK itself. `NASDK` names a folder from which its built packages resolve; without it, all is skipped.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";

import { NApp } from "../nacp.js";
import { crash, gateway, run, server } from "./network.js";
import { reservedAddress } from "./port.js";
import { range } from "./scenario.js";

const { NASDK } = process.env;
const skip = !NASDK && "needs a built NASDK in the folder that NASDK names";
const program = readFileSync(new URL("nasdk-peer.js", import.meta.url), "utf8");

/** Starts a NASDK app that listens. */
async function nasdk(t, { id = "peer", scheme = "", ...options } = {}) {
  const listen = scheme + (await reservedAddress());
  const words = ["--input-type=module", "-e", program, JSON.stringify({ id, listen, ...options })];
  const child = spawn(process.execPath, words, { cwd: NASDK, stdio: ["pipe", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  const [output] = await Promise.race([once(child.stdout, "data"), once(child, "exit")]);
  assert.equal(String(output), "ready\n");
  return { child, target: `${id}@${listen}` };
}

function ours(t, options) {
  const app = new NApp("app", options);
  app.ability("echo", (value) => value);
  app.ability("emit", (count) => range(count).forEach((n) => app.emit("tick", { n })));
  t.after(() => crash(app));
  return app;
}

async function through(t, app, target) {
  await Promise.all([nasdk(t, { dial: target }), app.connect(target)]);
  return app.reach("peer");
}

/** Each resolves with the link to a NASDK app. */
const ROUTES = {
  "dialling over TCP": async (t, app) => app.connect((await nasdk(t)).target),
  "dialling over WebSocket": async (t, app) => app.connect((await nasdk(t, { scheme: "ws://" })).target),
  "listening": async (t, app) => {
    await nasdk(t, { dial: `app@${await app.listen("127.0.0.1:0")}` });
    return app.links.get("peer");
  },
  "behind NASDK's gateway": async (t, app) => through(t, app, (await nasdk(t, { id: "gateway", opt: { isGateway: true } })).target),
  "behind nacp's gateway": async (t, app) => through(t, app, (await gateway(t)).target),
};

for (const [route, open] of Object.entries(ROUTES)) {
  describe(`the package, ${route}`, { skip, timeout: 120_000 }, () => {
    test("calls, jobs and bursts of events work", async (t) => {
      const link = await open(t, ours(t));
      const value = { text: "ä😀", list: [1, 0.5, null], date: new Date(1.5e12), map: new Map([[[1], 2]]) };
      assert.deepEqual([await link.request("echo", value), await link.request("call", { to: "app", name: "echo", argument: value })], [value, value]);
      const job = link.run("repeat");
      await job.signal("early");
      assert.deepEqual([await Array.fromAsync(job), await job.response()], [["waiting"], "early"]);
      const events = await link.subscribe("tick");
      link.request("emit", 2000).catch(() => {});
      for (const n of range(2000)) assert.deepEqual((await events.next()).value.payload, { n });
      assert.equal(await link.request("hear", { to: "app", count: 2000 }), 2000);
    });

    test("a message that is too deep fails only its call", async (t) => {
      const link = await open(t, ours(t));
      link.onstate = assert.fail;
      await assert.rejects(link.request("nested", 200), { kind: "answer-lost" });
      assert.equal(await link.request("call", { to: "app", name: "echo", depth: 200 }), "malformed");
      link.onstate = undefined;
    });

    test("a handler that blocks beyond the ACK timeout runs once, and its response arrives", async (t) => {
      const link = await open(t, ours(t, { ackTimeout: 1500 }));
      assert.deepEqual([await link.request("block", 4000), await link.request("block", 1)], [1, 2]);
    });
  });
}

describe("the package", { skip, timeout: 120_000 }, () => {
  const dial = ROUTES["dialling over TCP"];

  for (const route of Object.keys(ROUTES).slice(0, 2)) {
    test(`a response that is too large fails only its call, ${route}`, async (t) => {
      const link = await ROUTES[route](t, ours(t, { limits: { maxMessageBytes: 1 << 20 } }));
      await assert.rejects(link.request("zeros", 5 << 20), { kind: "answer-lost", message: /too large/ });
      assert.deepEqual([await link.request("echo", 1), link.resumed], [1, false]);
    });
  }

  test("20,000 calls at once succeed in each direction", async (t) => {
    const link = await dial(t, ours(t));
    assert.deepEqual(await Promise.all(range(20_000).map((n) => link.request("echo", n, { idempotent: true }))), range(20_000));
    assert.equal(await link.request("flood", { to: "app", count: 20_000 }), 20_000);
  });

  test("a declaration without descriptions is read, and a pattern that freezes NASDK is refused", async (t) => {
    const link = await dial(t, ours(t));
    assert.deepEqual(link.decl.abilities[0], { name: "echo", description: "" });
    await assert.rejects(link.subscribe("*:*:*"), { reason: "not-exposed" });
    assert.equal(await link.request("emit", 1), 1);
  });

  test("a frozen app is noticed by its heartbeats, and the link continues when it wakes", { skip: process.platform === "win32" }, async (t) => {
    const { child, target } = await nasdk(t);
    const link = await ours(t, { heartbeatInterval: 600, ackTimeout: Infinity }).connect(target);
    await link.request("echo");
    child.kill("SIGSTOP");
    assert.equal(await new Promise((resolve) => (link.onstate = resolve)), "offline");
    child.kill("SIGCONT");
    assert.equal(await link.request("echo", 1), 1);
  });
});

describe("nacp-cli", { skip, timeout: 120_000 }, () => {
  const call = async (...words) => JSON.parse(await run("call", ...words, "--json")).result;

  for (const scheme of ["", "ws://"]) {
    test(`probes, lists and calls an app at ${scheme}HOST:PORT, and refuses to freeze it`, async (t) => {
      const { target } = await nasdk(t, { scheme });
      await run("probe", target);
      assert.match(await run("ls", target), /\bzeros\b/);
      for (const pattern of ["*:*:*", "*:*:*:*"]) await assert.rejects(run("sub", "-t", target, pattern), { code: 2 });
      await assert.rejects(call(target, "nested", "200"), { stdout: /128 levels/ });
      assert.deepEqual(await call(target, "echo", "[1]"), [1]);
    });
  }

  test("waits for a handler that blocks beyond the ACK timeout", async (t) => {
    assert.equal(await call((await nasdk(t)).target, "block", "12000", "--timeout", "60s"), 1);
  });

  test("serves 20,000 calls at once, and refuses only one that is too deep", async (t) => {
    const served = await server(t, (address) => ["serve", address, "--as", "rust"], "");
    const { target } = await nasdk(t, { dial: served.target });
    assert.equal(await call(target, "call", JSON.stringify({ to: "rust", name: "echo", depth: 200 })), "malformed");
    assert.equal(await call(target, "flood", JSON.stringify({ to: "rust", count: 20_000 }), "--timeout", "100s"), 20_000);
  });
});
