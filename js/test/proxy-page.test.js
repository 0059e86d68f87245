// The `proxy` option in Chromium.

import assert from "node:assert/strict";
import { test } from "node:test";

import { open } from "./page.js";

test("a browser refuses the proxy option", () => open("", async (page) => {
  const creating = page.evaluate(() => import("/node_modules/nacp/nacp.js").then(({ NApp }) => void new NApp("a", { proxy: "env" })));
  await assert.rejects(creating, /a browser uses its own proxy settings/);
}));
