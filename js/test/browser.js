// One Chromium for all tests of a process.

import assert from "node:assert/strict";
import { after } from "node:test";

import { launch } from "./chromium.js";
import { start } from "./cli.js";
import { eventually } from "./network.js";

export const browser = await launch();
after(() => browser.close());

/** Runs in a page. The console polls once a second, and tests would spend most of their time waiting for that. */
function quickenIntervals() {
  const { setInterval } = globalThis;
  globalThis.setInterval = (callback, delay) => setInterval(callback, delay / 5);
}

/** Opens a page that fails the test on an uncaught error. */
export async function openPage(url) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 860 }, colorScheme: "light", timezoneId: "UTC" });
  page.on("pageerror", (error) => assert.fail(error));
  if (!process.env.NACP_SCREENSHOTS) await page.addInitScript(quickenIntervals);
  await page.goto(url);
  return page;
}

/** Like `openPage`, and closes the page with the test. */
export async function visit(t, url) {
  const page = await openPage(url);
  t.after(() => page.close());
  return page;
}

export async function visitConsole(t, target, ...options) {
  const { child, line } = await start("console", target, "--no-open", ...options);
  t.after(() => child.kill("SIGKILL"));
  return visit(t, line);
}

/** Waits until an element that the locator matches contains the text. */
export const shows = (locator, text) => locator.filter({ hasText: text }).first().waitFor();

export const row = (page, key) => page.locator("#jobs li", { has: page.getByText(key, { exact: true }) });
export const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
export const lists = (page, selector, texts) => eventually(async () => String(await page.locator(selector).allTextContents()) === String(texts), 50);
