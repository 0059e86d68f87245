// `nacp/client` in Chromium, at a relative address.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { eventually, member } from "./network.js";
import { open } from "./page.js";

test("a page ends its handlers when it is reloaded, but not when it enters the back/forward cache", async (t) => {
  const signals = [];
  const server = await member(t, undefined, "chat", { abilities: { echo: (value) => value } });
  server.job("hang", (_, { signal }) => (signals.push(signal), once(signal, "abort")));
  const address = await server.listen("ws://127.0.0.1:0");
  // The base makes the relative address name the server, which has a port of its own.
  await open(`<!doctype html><base href="${address.replace("ws", "http")}">`, async (page) => {
    const results = await page.evaluate(async () => {
      const { connect } = await import(`${globalThis.location.origin}/node_modules/nacp/client.js`);
      const connection = connect("/nacp");
      connection.run("hang");
      await connection.request("echo");
      globalThis.dispatchEvent(new globalThis.PageTransitionEvent("pagehide", { persisted: true }));
      return [await connection.request("echo", new Date(0)), connection.state];
    });
    assert.deepEqual([results, signals[0].aborted], [["1970-01-01T00:00:00.000Z", "online"], false]);
    await page.reload();
    await eventually(() => signals[0].aborted && server.links.size === 0);
  });
});
