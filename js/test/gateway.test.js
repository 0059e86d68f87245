// Calling and serving through the Rust gateway.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { crash, eventually, gateway, member, run } from "./network.js";
import { range } from "./scenario.js";

const abilities = { echo: (value) => value };
const jobs = {
  async *wait(_, { inputs }) {
    yield "started";
    for await (const input of inputs) return input;
  },
};

async function network(t, options, scheme) {
  const server = await gateway(t, "gateway", scheme);
  const worker = await member(t, server.target, "worker", { abilities, jobs, ...options });
  const caller = await member(t, server.target, "caller", { abilities });
  return { server, worker, caller, link: await caller.reach("worker") };
}

test("a Rust caller reaches a JavaScript worker through a gateway", async (t) => {
  const { target, address } = await gateway(t);
  await member(t, target, "worker", { jobs: { double: (n) => 2 * n } });
  assert.equal(await run("call", `worker@${address}`, "double", "21"), "42\n");
});

test("requests, callbacks, jobs and events pass through a gateway", async (t) => {
  const { worker, link } = await network(t, { abilities: { back: (value, { link }) => link.request("echo", value) } });
  assert.deepEqual([link.via, link.decl.events], ["gateway", [{ name: "wait", description: "wait" }]]);
  assert.equal(await link.request("back", 7), 7);
  const job = link.run("wait");
  await job.signal("input");
  assert.deepEqual([await Array.fromAsync(job), await job.response()], [["started"], "input"]);
  const events = await link.subscribe("clock:*");
  worker.emit("clock:tick", 1);
  assert.deepEqual((await events.next()).value, { name: "clock:tick", payload: 1 });
});

test("members lists the apps with their current declarations", async (t) => {
  const { worker, caller } = await network(t);
  worker.job("train", () => {}, { atMost: 2 });
  const entries = async () => (await caller.links.get("gateway").members()).find(({ app }) => app === "worker").decl.events;
  assert.deepEqual(await eventually(async () => (await entries())[1]), { name: "train", description: "train", atMost: 2 });
});

test("reach waits for an app that connects later", async (t) => {
  const { server, caller } = await network(t);
  const reaching = caller.reach("late");
  await member(t, server.target, "late", { abilities });
  assert.equal(await (await reaching).request("echo", 1), 1);
});

test("calls are handled once and in order while both ends keep losing the gateway", async (t) => {
  const handled = [];
  const note = (n) => {
    if (n % 100 === 50) (n % 200 === 50 ? worker : caller).links.get("gateway").lose("transport-closed");
    return handled.push(n) - 1;
  };
  const { worker, caller, link } = await network(t, { abilities: { note } });
  assert.deepEqual(await Promise.all(range(400).map((n) => link.request("note", n))), range(400));
  assert.deepEqual(handled, range(400));
});

test("a job without a key survives a restart of the gateway", async (t) => {
  const { server, link } = await network(t);
  const job = link.run("wait");
  await job.next();
  await server.kill();
  const signalled = job.signal("input");
  await server.restart();
  await signalled;
  assert.deepEqual([await job.response(), link.resumed], ["input", true]);
});

test("a link fails over to a second gateway", async (t) => {
  const { server, worker, caller, link } = await network(t);
  const second = await gateway(t, "second");
  await Promise.all([worker, caller].map((app) => app.connect(second.target)));
  await server.kill();
  assert.deepEqual([await link.request("echo", 1), link.via, link.resumed], [1, "second", true]);
});

for (const [how, stop, reason] of [["crashes", crash, "session-lost"], ["closes", (app) => app.close(), "peer-gone"]]) {
  test(`when a worker ${how}, keyed jobs and subscriptions move to its successor and other jobs fail`, async (t) => {
    const { server, worker, link } = await network(t);
    const [plain, keyed] = [link.run("wait"), link.run("wait", {}, { key: "k" })];
    const events = await link.subscribe("tick");
    await stop(worker);
    const successor = await member(t, server.target, "worker", { jobs });
    await assert.rejects(plain.response(), { reason });
    await keyed.signal("input");
    assert.equal(await keyed.response(), "input");
    successor.emit("tick", 2);
    assert.equal((await events.next()).value.payload, 2);
  });
}

test("a subscription ends on dropped if this app does not restore the link", async (t) => {
  const { worker, caller, link } = await network(t);
  await link.request("echo");
  const events = await worker.links.get("caller").subscribe("tick");
  await caller.close();
  assert.deepEqual([await Array.fromAsync(events), [...worker.links.keys()]], [[], ["gateway"]]);
});

test("a direct connection takes over from the gateway, and the gateway when it is lost", async (t) => {
  const { worker, caller, link } = await network(t);
  const job = link.run("wait");
  await job.next();
  assert.equal(await caller.connect(`worker@${await worker.listen("127.0.0.1:0")}`), link);
  assert.deepEqual([await link.request("echo", 1), link.via], [1, undefined]);
  worker.accept = (channel) => channel.close();
  link.lose("transport-closed");
  await job.signal("input");
  assert.deepEqual([await job.response(), link.via], ["input", "gateway"]);
});

test("large messages of several links share the connection", async (t) => {
  const { server, caller, link } = await network(t, {}, "");
  await member(t, server.target, "other", { abilities });
  const links = [link, await caller.reach("other")];
  await Promise.all(range(4).map(async (n) => {
    const bytes = Buffer.alloc(5 << 20, `block ${n}`);
    assert.ok(bytes.equals(await links[n % 2].request("echo", bytes)));
  }));
});

test("admit decides on apps behind a gateway", async (t) => {
  const seen = [];
  const { server } = await network(t, { admit: (...given) => (seen.push(given), given[0] === "caller") });
  const other = await member(t, server.target, "other");
  await assert.rejects(other.reach("worker"), { reason: "unauthorized" });
  assert.deepEqual([seen[0], seen.at(-1)], ["caller", "other"].map((app) => [app, undefined, { gateway: "gateway" }]));
});

test("long polls that are dropped at maxRequests do not lock the caller out behind a gateway", async (t) => {
  const maxRequests = 300;
  let [started, ended] = [0, 0];
  const poll = async (_, { givenUp }) => {
    started += 1;
    await once(givenUp, "abort");
    ended += 1;
  };
  const { worker, caller, link } = await network(t, { abilities: { ...abilities, poll }, limits: { maxRequests } });
  for (const round of [1, 2]) {
    const controller = new AbortController();
    for (let n = 0; n < maxRequests; n++) link.request("poll", {}, { signal: controller.signal }).catch(() => {});
    await eventually(() => started === round * maxRequests);
    controller.abort();
    if (round === 2) caller.links.get("gateway").lose("transport-closed");
    await eventually(() => ended === started && worker.links.get("caller").waiting === 0);
  }
  assert.equal(await link.request("echo", 1), 1);
});
