// A browser throttles the timers of a hidden page, so sending must not depend on them.

import assert from "node:assert/strict";
import { test } from "node:test";

import { gateway, member } from "./network.js";
import { open } from "./page.js";

const MIB = 1 << 20;

for (const route of ["directly", "through a gateway"]) {
  test(`a hidden page whose timers never fire sends a large request, events and a stream ${route}`, async (t) => {
    const via = route === "directly" ? undefined : (await gateway(t)).target;
    const abilities = { size: ({ length }) => length, subscribe: async (_, { link }) => void (await link.subscribe("bytes")) };
    const worker = await member(t, via, "worker", { abilities });
    worker.stream("first", async (_, { input }) => (await input.next()).value.length, { takesInput: true });
    const target = via ?? (await worker.listen("ws://127.0.0.1:0"));
    await open("<!doctype html>", async (page) => {
      const sizes = await page.evaluate(async ([target, size]) => {
        const { NApp } = await import("/node_modules/nacp/nacp.js");
        const [app, bytes] = [new NApp("page"), new Uint8Array(size)];
        const peer = await app.connect(target);
        const link = peer.isGateway ? await app.reach("worker") : peer;
        await link.request("subscribe");
        Object.defineProperty(globalThis.document, "hidden", { value: true });
        globalThis.setTimeout = () => 0;
        app.emit("bytes", bytes);
        return [await link.request("size", bytes), await link.stream("first", {}, { input: [bytes] }).response()];
      }, [target, 3 * MIB]);
      assert.deepEqual(sizes, [3 * MIB, 3 * MIB]);
    });
  });
}
