// What the simulation assumes of Node's event loop and sockets, or leaves out.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { made, pair } from "./apps.js";
import { reservedAddress } from "./port.js";

test("a response that waits in the socket beats an overdue timeout", async () => {
  let respond;
  const { link } = await pair({ abilities: { hold: () => new Promise((resolve) => (respond = resolve)) } });
  const timers = [];
  const { setTimeout } = globalThis;
  globalThis.setTimeout = (callback) => void timers.push(callback);
  const response = link.request("hold", {}, { timeout: 60_000 });
  globalThis.setTimeout = setTimeout;
  await link.introduce();
  // The response is written after this iteration's poll, so the next iteration's timers find it unread.
  setImmediate(() => {
    respond(7);
    setTimeout(timers[0]);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
  });
  assert.equal(await response, 7);
});

for (const [name, operation] of Object.entries({
  request: ({ link }) => link.request("any"),
  run: ({ link }) => link.run("any").response(),
  subscribe: ({ link }) => link.subscribe("any"),
  online: ({ link }) => link.online(),
  signal: ({ job }) => job.signal(1),
  connect: ({ caller, address }) => caller.connect(`worker@${address}`),
  reach: ({ caller }) => caller.reach("worker"),
  "an ended stream": ({ job }) => job.next(),
})) {
  test(`a loop over ${name} on a closed app lets the event loop run`, async () => {
    const apps = await pair();
    await apps.caller.close();
    const job = apps.link.run("any");
    let hasTurned = false;
    setImmediate(() => (hasTurned = true));
    for (let n = 0; n < 129; n++) await operation({ ...apps, job }).catch(() => {});
    assert.equal(hasTurned, true);
  });
}

test("close ends a listener that is still starting", async () => {
  const [app, address] = [made(NApp, "app"), await reservedAddress()];
  const listening = app.listen(address);
  await app.close();
  await assert.rejects(listening, { reason: "terminated" });
  assert.equal(await made(NApp, "next").listen(address), address);
});

for (const scheme of ["", "ws://"]) {
  test(`close ends a ${scheme || "TCP"} connection that has not registered`, { timeout: 30_000 }, async () => {
    const app = made(NApp, "app", { handshakeTimeout: Infinity });
    const address = await app.listen(`${scheme}127.0.0.1:0`);
    const socket = connect(address.split(":").at(-1), "127.0.0.1").on("error", () => {}).resume();
    await once(socket, "connect");
    // Connections are accepted in order.
    const later = made(NApp, "later");
    await later.connect(`app@${address}`);
    await Promise.all([new Promise((resolve) => socket.on("close", resolve)), app.close(), later.close()]);
  });
}
