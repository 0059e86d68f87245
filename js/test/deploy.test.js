// Clients with `forever` over real sockets, while their server is replaced.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";

import { isUnavailable } from "../src/base/error.js";
import { start } from "./cli.js";
import { eventually, gateway, member } from "./network.js";
import { reservedAddress } from "./port.js";
import { range } from "./scenario.js";

/** Runs each sender in a loop, through five servers. `serve` starts one, and resolves with the function that drains it. */
async function deployUnder(senders, serve) {
  const failures = [];
  let [sent, isOver] = [0, false];
  const loops = senders.map(async (send) => {
    while (!isOver) await send(sent++).catch((error) => failures.push(error.reason ?? error));
  });
  for (const round of range(5)) {
    const [drain, goal] = [await serve(), sent + 30];
    await eventually(() => sent >= goal);
    isOver = round === 4;
    if (isOver) await Promise.all(loops);
    await drain();
  }
  assert.deepEqual(failures, []);
  return sent;
}

for (const route of ["directly", "through a gateway"]) {
  test(`each call, job and stream runs once across deploys ${route}`, async (t) => {
    const [via, address] = [route === "directly" ? undefined : (await gateway(t)).target, await reservedAddress()];
    const client = await member(t, undefined, "client");
    const peer = await client.connect(via ?? `server@${address}`, { forever: true });
    const link = via ? await client.reach("server") : peer;
    const runs = [];
    const note = (n) => runs.push(n);
    const stream = async (n) => assert.deepEqual(await Array.fromAsync(link.stream("cat", n, { input: [n] })), [n]);
    const sent = await deployUnder([(n) => link.request("note", n), (n) => link.run("note", n).response(), stream], async () => {
      const server = await member(t, via, "server", { abilities: { note }, jobs: { note } });
      server.stream("cat", (n, { input }) => note(n) && input, { takesInput: true });
      if (!via) await server.listen(address);
      return () => server.drain();
    });
    assert.deepEqual(runs.sort((one, other) => one - other), range(sent));
  });
}

test("no call fails across deploys of a Rust server", { skip: process.platform === "win32" }, async (t) => {
  const [client, address] = [await member(t, undefined, "client"), await reservedAddress()];
  const connecting = client.connect(address, { forever: true });
  const echo = async (n) => assert.equal(await (await connecting).request("echo", n), n);
  await deployUnder(range(8).map(() => echo), async () => {
    const { child } = await start("serve", address);
    t.after(() => child.kill("SIGKILL"));
    return () => Promise.all([once(child, "exit"), child.kill("SIGTERM")]);
  });
});

test("HTTP 401 is a refusal, and each dial has new headers", async (t) => {
  const [seen, warnings] = [[], []];
  const server = createServer(({ headers }, response) => seen.push(headers.authorization) && response.writeHead(401).end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const client = await member(t, undefined, "client");
  client.onwarning = ({ error }) => warnings.push(error.cause.message);
  const httpHeaders = async () => ({ Authorization: `Bearer ${seen.length}` });
  await client.connect(`server@ws://127.0.0.1:${server.address().port}`, { forever: true, httpHeaders });
  await eventually(() => warnings.length > 0);
  client.networkChanged();
  await eventually(() => seen.length === 2);
  assert.deepEqual([seen, warnings], [["Bearer 0", "Bearer 1"], ["Unexpected server response: 401"]]);
});

test("a job that its worker hands back after the start does not count as unstarted", () => {
  const refusals = [{}, { hasStarted: true }, { error: "the worker is shutting down: killed" }];
  assert.deepEqual(refusals.map((it) => isUnavailable("processor-rejected", { ...it, isUnavailable: true })), [true, false, false]);
});
