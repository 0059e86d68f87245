// A page reports a change of network by itself (specification, rule 4.7.7).

import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually, member } from "./network.js";
import { open } from "./page.js";

async function goOnline(page) {
  await page.context().setOffline(true);
  await eventually(() => page.evaluate(() => !globalThis.navigator.onLine));
  await page.context().setOffline(false);
}

/** A headless browser never hides a page. */
const show = (page) => page.evaluate(() => globalThis.document.dispatchEvent(new Event("visibilitychange")));

for (const [what, change] of [["goes online", goOnline], ["becomes visible", show]]) {
  test(`a refused page whose timers never fire dials with a new credential when it ${what}`, { timeout: 60_000 }, async (t) => {
    const server = await member(t, undefined, "server", { admit: (_, token) => token > 1, abilities: { echo: (value) => value } });
    const address = await server.listen("ws://127.0.0.1:0");
    await open("<!doctype html>", async (page) => {
      const refusal = await page.evaluate(async (target) => {
        const { NApp } = await import("/node_modules/nacp/nacp.js");
        globalThis.setTimeout = () => 0;
        let tokens = 0;
        const app = new NApp("page", { auth: async () => ++tokens });
        globalThis.held = (await app.connect(target, { forever: true })).request("echo", 7);
        return new Promise((resolve) => (app.onwarning = ({ reason }) => resolve(reason)));
      }, `server@${address}`);
      await change(page);
      assert.deepEqual([refusal, await page.evaluate(() => globalThis.held)], ["unauthorized", 7]);
    });
  });
}
