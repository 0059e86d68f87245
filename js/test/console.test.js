// The page of `nacp-cli console` in a browser. It takes Chromium, and a built `nacp-cli` (or where NACP_CLI says).

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { NApp } from "../nacp.js";
import { openPage, shows } from "./browser.js";
import { kill, killAll, start } from "./cli.js";
import { abort } from "./console-users.js";
import { FieldApp } from "./field.js";
import { reservedAddress } from "./port.js";

let studio;
let url;
let page;

before(async () => {
  studio = await start("serve", await reservedAddress(), "--as", "studio");
  url = (await start("console", studio.line, "--no-open")).line;
  page = await openPage(url);
  await page.getByRole("heading", { name: "studio" }).waitFor();
});

after(killAll);
after(() => page?.close());

const offer = (name) => page.locator(`#offers details[data-name="${name}"]`);
const job = (name) => page.locator("#jobs li", { hasText: name });

test("only whoever knows its address may open it, and no other page", async () => {
  const asked = (address, headers) => fetch(address, { headers }).then(({ status }) => status);
  assert.equal(await asked(new URL("/", url)), 403);
  assert.equal(await asked(new URL("/00000000000000000000000000000000/about.json", url)), 403);
  assert.equal(await asked(new URL("about.json", url)), 200);
  assert.equal(await asked(new URL("about.json", url), { origin: "https://example.org" }), 403);
});

test("an ability is called by a form, without a mouse", async () => {
  await offer("add").locator("summary").focus();
  for (const key of ["Enter", "Tab", "1", "Tab", "2", "Enter"]) await page.keyboard.press(key);
  await shows(offer("add").getByRole("status"), /^3\n/);
});

test("a job shows its progress, is paused, goes on, and is aborted", async () => {
  await offer("countdown").locator("summary").click();
  await offer("countdown").getByLabel("from").fill("1000000");
  await offer("countdown").getByLabel("ms").fill("20");
  await offer("countdown").getByRole("button", { name: "Run" }).click();
  await shows(job("countdown"), /running/);
  await shows(job("countdown").locator("code"), /left/);
  await page.waitForFunction(() => JSON.parse(document.querySelector("#jobs code").textContent).left < 999_990);
  await job("countdown").getByRole("button", { name: "Pause" }).click();
  await shows(job("countdown"), /paused/);
  await job("countdown").getByRole("button", { name: "Resume" }).click();
  await shows(job("countdown"), /running/);
  assert.equal(await abort(job("countdown")), "Confirm abort");
  await shows(offer("countdown").locator(".error"), "told to end");
  await job("countdown").waitFor({ state: "detached" });
});

test("ten thousand events between two frames cost one render of 100 rows and a gap", async (t) => {
  // The default pattern that shows the ticks also matches the flood.
  await page.locator("#events li", { hasText: "clock:tick" }).first().waitFor();
  const app = new NApp("flooder");
  const flood = (await app.connect(studio.line)).run("flood", { size: 32 });
  t.after(() => flood.abort().finally(() => app.close()));
  // Holds the page's frames back, and counts the rows that it adds before and after their release.
  const frames = await page.evaluateHandle(async () => {
    const { requestAnimationFrame: request } = window;
    const held = [];
    window.requestAnimationFrame = (render) => held.push(render);
    await new Promise((resolve) => request(resolve));
    let before = 0;
    const count = (records) => records.reduce((sum, { addedNodes }) => sum + addedNodes.length, 0);
    const observer = new MutationObserver((records) => (before += count(records)));
    observer.observe(document.querySelector("#events .rows"), { childList: true });
    const release = () => {
      window.requestAnimationFrame = request;
      const added = held.map((render) => (render(), count(observer.takeRecords()))).filter(Boolean);
      observer.disconnect();
      return { before, added };
    };
    return { release };
  });
  // Each batch fits the sender's backlog, so none is missed however slowly the page reads.
  for (let sent = 1000; sent <= 10_000; sent += 1000) {
    await flood.signal(1000);
    await page.waitForFunction((least) => parseInt(document.querySelector("#events .count").textContent) >= least, sent, { polling: 20 });
  }
  assert.deepEqual(await frames.evaluate(({ release }) => release()), { before: 0, added: [101] });
  assert.doesNotMatch(await page.locator("#events .count").textContent(), /missed/);
});

test("a lost app is told, and found again", async () => {
  const address = studio.line.split("@")[1];
  await kill(studio.child);
  await shows(page.locator("#state"), /offline for .* reconnecting/);
  studio = await start("serve", address, "--as", "studio");
  await shows(page.locator("#state"), /online/);
  await offer("echo").locator("summary").click();
  await offer("echo").getByRole("textbox").fill('{"again": true}');
  await offer("echo").getByRole("button", { name: "Call" }).click();
  await shows(offer("echo").getByRole("status"), /"again": true/);
});

test("the number of events that a restart lost is shown as unknown", async () => {
  await shows(page.locator("#events .count"), /unknown number missed/);
});

test("large integers are exact in JSON and in form fields", async () => {
  await offer("echo").getByRole("textbox").fill("[1234567890123456789, -18446744073709551617]");
  await offer("echo").getByRole("button", { name: "Call" }).click();
  await shows(offer("echo").getByRole("status"), /\[\s+1234567890123456789,\s+-18446744073709551617\s+\]/);
  await offer("countdown").getByLabel("from").fill("1234567890123456789");
  await offer("countdown").getByLabel("ms").fill("100000");
  await offer("countdown").getByRole("button", { name: "Run" }).click();
  await shows(offer("countdown").getByRole("status"), /"left":1234567890123456789/);
});

test("the page does not freeze a NASDK app by default, and refuses a typed pattern that could", async (t) => {
  const field = new FieldApp("field");
  const { line } = await start("console", `field@${await field.listen("127.0.0.1:0")}`, "--no-open");
  const other = await openPage(line);
  const emitting = setInterval(() => ["a:b:c", "a:b:c:d", "a:last"].forEach((name) => field.emit(name)), 50);
  t.after(async () => {
    clearInterval(emitting);
    await other.close();
    field.stop();
    await field.close();
  });
  await shows(other.locator("#events .name"), "a:last");
  assert.deepEqual([...new Set(await other.locator("#events .name").allTextContents())], ["a:last"]);
  const listen = async (pattern) => {
    await other.getByLabel("Pattern").fill(pattern);
    await other.getByRole("button", { name: "Subscribe" }).click();
  };
  for (const pattern of ["*:*:*", "*:*:*:*"]) {
    await listen(pattern);
    assert.match(await other.locator("#events").getByRole("status").textContent(), /would freeze/);
  }
  await listen("a:*:*");
  await shows(other.locator("#events .name"), /^a:b:c$/);
  assert.equal(field.isFrozen, false);
});

test("the page narrows its default patterns when a NASDK app replaces a native one", async (t) => {
  const address = await reservedAddress();
  const served = await start("serve", address, "--as", "field");
  const other = await openPage((await start("console", served.line, "--no-open")).line);
  await shows(other.locator("#events .name"), "clock:tick");
  await kill(served.child);
  const field = new FieldApp("field");
  await field.listen(address);
  t.after(async () => {
    await other.close();
    field.stop();
    await field.close();
  });
  await other.getByPlaceholder("names of one or two segments").waitFor();
  const emitting = setInterval(() => ["a:b:c:d", "a:last"].forEach((name) => field.emit(name)), 50);
  await shows(other.locator("#events .name"), "a:last").finally(() => clearInterval(emitting));
  assert.equal(await other.getByText("a:b:c:d").count(), 0);
});
