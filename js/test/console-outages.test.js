// The console while it is not connected, and in several tabs.

import assert from "node:assert/strict";
import { test } from "node:test";

import { never } from "./apps.js";
import { lists, press, row, shows, visit, visitConsole } from "./browser.js";
import { kill, start } from "./cli.js";
import { hubWithUsers } from "./console-users.js";
import { crash, eventually, gateway, member } from "./network.js";
import { reservedAddress } from "./port.js";

const STALE = /stale, as of \d+ \w+ \d{4}, \d\d:\d\d:\d\d UTC$/;

const colourOf = (locator) => locator.evaluate((element) => globalThis.getComputedStyle(element).color);
const isCurrent = (page) => page.locator('#jobs[data-content="current"]').waitFor();

/** A hub at which `running` runs, `queued` waits, and `aborted` can be retried. */
async function busyHub(t) {
  const hub = await hubWithUsers(t);
  const ann = await hub.login("ann");
  for (const key of ["running", "queued", "aborted"]) await ann.enqueue("train", {}, { key });
  await ann.controlJob({ key: "aborted" }, "abort");
  const advance = await new Promise((resolve) => hub.work((_, { progress }) => (resolve((done) => progress({ done, total: 9 })), never()), 1));
  return { hub, ann, advance };
}

test("while the hub is down, each panel is marked as stale with its time, and shows no ETA and nothing as online", async (t) => {
  const { hub, advance } = await busyHub(t);
  const page = await hub.open("operator");
  const [eta, worker] = [row(page, "running").getByText(/ETA/), page.locator("#links").getByText("worker", { exact: true })];
  advance(1);
  await shows(row(page, "running"), '"done":1');
  advance(2);
  await eta.waitFor();
  const green = await colourOf(worker);
  await hub.kill();
  for (const id of ["jobs", "workers", "links", "offers", "events", "reported"]) await shows(page.locator(`#${id} h2`), STALE);
  await shows(page.locator("header"), /offline for .* reconnecting.*refused/s);
  assert.deepEqual(await page.locator("#jobs .key").allTextContents(), ["running", "aborted", "queued"]);
  assert.equal(await eta.isVisible(), false);
  assert.notEqual(await colourOf(worker), green);
  await hub.restart();
  await lists(page, ".stale:not(:empty)", []);
});

test("while the hub is down, its controls are disabled, and a click that it has missed does not run after its restart", async (t) => {
  const { hub, ann } = await busyHub(t);
  const page = await hub.open("operator");
  await press(page, "Delete all…");
  await page.getByRole("dialog", { name: "Delete 1 job?" }).waitFor();
  hub.freeze();
  // The page does not know yet that the hub has stopped.
  await page.locator("#workers li", { hasText: "train" }).locator("button").dispatchEvent("click");
  await row(page, "aborted").getByText("Retry").dispatchEvent("click");
  await hub.kill();
  await lists(page, "dialog button:enabled", ["Cancel"]);
  await press(page, "Cancel");
  await lists(page, "main :is(.rows, .bulk) button:enabled", []);
  await lists(page, "main [role=alert]:not(:empty)", Array(2).fill("the connection was lost; the request may have run"));
  await hub.restart();
  // The hub handles this after anything that the page has replayed.
  await press(row(page, "queued"), "Pause");
  await shows(row(page, "queued"), "paused");
  await ann.online();
  assert.equal((await ann.status("train", "aborted")).stage, "aborted");
  assert.deepEqual(await page.locator("#workers button").allTextContents(), ["Pause queue", "Pause queue"]);
});

test("a tab says that its console has stopped, and that it has been restarted", async (t) => {
  const { target } = await gateway(t);
  const command = ["console", target, "--no-open", "--port", (await reservedAddress()).split(":")[1]];
  const first = await start(...command);
  let { child } = first;
  t.after(() => child.kill("SIGKILL"));
  const page = await visit(t, first.line);
  await shows(page.locator("#state"), "online");
  await kill(child);
  await shows(page.locator("header"), "nacp-cli console has stopped");
  ({ child } = await start(...command));
  await shows(page.locator("header"), "nacp-cli console has been restarted. Open the URL that it has printed.");
  assert.match(await page.locator("#state").textContent(), /^offline for \d+ s$/);
});

test("a console that is not admitted says so, and nothing about the app", async (t) => {
  const hub = await hubWithUsers(t);
  const page = await visitConsole(t, hub.target, ...hub.credentials("ann").with(1, "operator"));
  await shows(page.locator("header"), "did not admit");
  assert.deepEqual(await page.locator(".empty:visible").allTextContents(), []);
});

test("at a gateway, the jobs of the last worker stay as stale when it is lost", async (t) => {
  const { target } = await gateway(t);
  const worker = await member(t, target, "worker", { jobs: { train: never }, operators: ["*"] });
  (await (await member(t, target, "caller")).reach("worker")).run("train", {}, { key: "k" });
  const page = await visitConsole(t, target);
  await shows(row(page, "k"), "running");
  await crash(worker);
  await shows(page.locator("#jobs h2"), STALE);
  assert.equal(await row(page, "k").getByRole("button", { name: "Abort" }).isDisabled(), true);
  assert.equal(await page.locator("#links .stale").textContent(), "");
});

test("with a prefix, each tab has its own id and the same view", async (t) => {
  const { hub } = await busyHub(t);
  const first = await hub.open("admin/*");
  await isCurrent(first);
  const tabs = [first, await visit(t, first.url())];
  await press(row(tabs[1], "queued"), "Pause");
  for (const tab of tabs) await lists(tab, "#jobs .head [data-state]", ["running", "aborted", "paused"]);
  const ids = await Promise.all(tabs.map((tab) => tab.locator("#links li", { hasText: "this page" }).locator(".name").textContent()));
  for (const id of ids) assert.match(id, /^admin\/[0-9a-f]{12}$/);
  assert.notEqual(ids[0], ids[1]);
});

test("with a fixed id, the tab that is used has the view, unless that would end a call of another", async (t) => {
  const { hub, ann } = await busyHub(t);
  const first = await hub.open("operator");
  await isCurrent(first);
  // This tab shares the browser's locks with the first.
  const [second] = await Promise.all([first.waitForEvent("popup"), first.evaluate(() => void globalThis.open(globalThis.location.href))]);
  await press(row(second, "queued"), "Pause");
  await shows(row(second, "queued"), "paused");
  await shows(first.locator("#jobs h2"), STALE);
  await shows(first.locator("header"), "Only one tab at a time can be connected as operator.");

  await first.locator("html").dispatchEvent("focus", { bubbles: true });
  await lists(first, "#jobs .head [data-state]", ["running", "aborted", "paused"]);
  await first.locator("#offers summary", { hasText: "export" }).click();
  await press(first.locator("#offers [open]"), "Run");
  await shows(first.locator("#jobs li"), /export.*from operator/);
  await second.reload();
  await shows(second.locator("header"), "Only one tab");
  await ann.controlJob({ key: "queued" }, "resume");
  await lists(first, "#jobs .head [data-state]", ["running", "queued", "aborted", "queued"]);

  await press(second, "Use this tab");
  await isCurrent(second);
  await eventually(() => first.getByRole("button", { name: "Use this tab" }).isVisible(), 50);
});
