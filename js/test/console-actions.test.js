// The console does what was asked, once and to the job that was meant, and says only what is true.

import assert from "node:assert/strict";
import { test } from "node:test";

import { stripEscapes } from "../../nacp-cli/console/format.mjs";
import { never } from "./apps.js";
import { lists, press, row, shows, visitConsole } from "./browser.js";
import { abort, focusOf, hubWithUsers } from "./console-users.js";
import { eventually, member } from "./network.js";
import { range } from "./scenario.js";

const numbered = (count, prefix = "k") => range(count).map((n) => ({ key: `${prefix}${n}`, argument: n }));
const stagesAt = async (link) => (await Array.fromAsync(link.history())).map(({ key, stage }) => `${key} ${stage}`);
const showsTabs = (page, labels) => lists(page, "#jobs .tabs button:visible", labels);
const UNCOUNTED = ["All", "Queued", "Running", "Paused", "Failed", "Aborted", "Succeeded"];

async function setUp(t, count, user = "operator") {
  const hub = await hubWithUsers(t);
  const ann = await hub.login("ann");
  await ann.add("train", numbered(count));
  return { hub, ann, page: await hub.open(user) };
}

/** Opens the console of a JavaScript app, which is subscribed to its events when this resolves. */
async function consoleOf(t, options) {
  const app = await member(t, undefined, "app", options);
  const page = await visitConsole(t, await app.listen("127.0.0.1:0"));
  await eventually(() => (app.emit("a:b:c:ready"), page.getByText("a:b:c:ready").first().isVisible()), 50);
  return { app, page };
}

/** A double click whose second click comes when the page has reacted to the first. */
async function doubleClick(button, reaction) {
  const { mouse } = button.page();
  await button.click();
  await reaction();
  await mouse.down({ clickCount: 2 });
  await mouse.up({ clickCount: 2 });
}

test("a double click on Pause, Retry, Abort or Pause queue is one click, on the job that was clicked", async (t) => {
  const { ann, page } = await setUp(t, 4);
  const button = (key, name) => row(page, key).getByRole("button", { name, exact: true });
  for (const key of ["k0", "k1"]) await ann.controlJob({ key }, "abort");
  await press(page, "Queued 2");
  await lists(page, "#jobs .key", ["k3", "k2"]);
  await doubleClick(button("k3", "Pause"), () => shows(page.locator("#jobs .tabs"), "Paused 1"));
  await button("k2", "Abort").dblclick();
  await press(page, "Aborted 2");
  await lists(page, "#jobs .key", ["k1", "k0"]);
  await doubleClick(button("k1", "Retry"), () => shows(page.locator("#jobs .tabs"), "Aborted 1"));
  const [exports, trainings] = ["export", "train"].map((name) => page.locator("#workers li", { hasText: name }));
  await doubleClick(trainings.getByRole("button"), () => shows(trainings, "Resume queue"));
  // The hub handles this after all that the clicks have sent.
  await press(exports, "Pause queue");
  await lists(page, "#workers button:not([aria-disabled])", ["Resume queue", "Resume queue"]);
  assert.deepEqual(await stagesAt(ann), ["k3 paused", "k2 queued", "k1 queued", "k0 aborted"]);
});

test("a double click or a held Enter key runs a job once, and a repeated Subscribe shows each event once", async (t) => {
  const started = [];
  const { app, page } = await consoleOf(t, { jobs: { train: (argument) => void started.push(argument) } });
  await page.locator("#offers summary").click();
  const argument = page.getByLabel("Argument, as JSON");
  await argument.fill("1");
  await page.getByRole("button", { name: "Run", exact: true }).dblclick();
  await argument.fill("2");
  await page.getByRole("button", { name: "Run", exact: true }).focus();
  for (const action of ["down", "down", "up"]) await page.keyboard[action]("Enter");
  await argument.fill("3");
  await press(page, "Run");
  await eventually(() => started.includes(3));
  assert.deepEqual(started, [1, 2, 3]);

  await page.getByLabel("Pattern").fill("*");
  await page.getByRole("button", { name: "Subscribe" }).evaluate((button) => [button.click(), button.click()]);
  await eventually(() => (app.emit("subscribed"), page.getByText("subscribed", { exact: true }).first().isVisible()), 50);
  for (const name of ["once", "last"]) app.emit(name);
  await shows(page.locator("#events .name"), "last");
  assert.equal(await page.getByText("once", { exact: true }).count(), 1);
});

test("a tab has a true count or none, for each user and each filter", async (t) => {
  const { hub, page } = await setUp(t, 3, "viewer");
  await (await hub.login("bob")).add("export", numbered(2, "export"));
  await lists(page, "#jobs .key", ["k2", "k1", "k0"]);
  await showsTabs(page, UNCOUNTED);

  const trainer = await hub.open("trainer");
  await lists(trainer, "#jobs .key", ["export1", "export0", "k2", "k1", "k0"]);
  await showsTabs(trainer, UNCOUNTED);
  await trainer.getByLabel("Job name").selectOption("train");
  await showsTabs(trainer, ["All 3", "Queued 3", "Running 0", "Paused 0", "Failed 0", "Aborted 0", "Succeeded 0"]);
  await trainer.getByLabel("Find by key").fill("k1");
  await lists(trainer, "#jobs .key", ["k1"]);
  await showsTabs(trainer, UNCOUNTED);
});

test("at a worker, the counts follow the key", async (t) => {
  const app = await member(t, undefined, "worker", { jobs: { train: never } });
  const target = await app.listen("127.0.0.1:0");
  const link = await (await member(t)).connect(target);
  for (const key of ["a", "b"]) link.run("train", {}, { key });
  const page = await visitConsole(t, target);
  await showsTabs(page, ["All 2", "Queued 0", "Running 2", "Paused 0"]);
  await page.getByLabel("Find by key").fill("b");
  await showsTabs(page, ["All 1", "Queued 0", "Running 1", "Paused 0"]);
});

test("a retried job says who has retried it, and no longer who had aborted it", async (t) => {
  const { page } = await setUp(t, 1);
  await abort(row(page, "k0"));
  await shows(row(page, "k0"), "from ann · aborted by operator · finished");
  await press(row(page, "k0"), "Retry");
  await shows(row(page, "k0"), "from ann · retried by operator · submitted");
});

test("frozen events appear afterwards, with a gap for those that did not fit", async (t) => {
  const { app, page } = await consoleOf(t);
  const rows = page.locator("#events li");
  app.emit("first");
  await shows(rows, "first");
  const emitWhileFrozen = async (count) => {
    await press(page, "Freeze");
    const before = await rows.count();
    for (const n of range(count)) app.emit("n", n);
    await shows(page.locator("#events .count"), new RegExp(`^${before + count},`));
    assert.equal(await rows.count(), before);
    await press(page, "Freeze");
  };
  const payloads = (count) => `#events li:nth-child(-n+${count}) .payload`;
  await emitWhileFrozen(5);
  await lists(page, payloads(5), [4, 3, 2, 1, 0]);
  await emitWhileFrozen(130);
  await lists(page, payloads(100), range(100).map((n) => 129 - n));
  assert.equal(await rows.nth(100).textContent(), "30 events not shown");
});

test("each call of a handler has its own input and result, also when another handler is added", async (t) => {
  const slow = Promise.withResolvers();
  const { app, page } = await consoleOf(t, { abilities: { double: async (n) => (n === 1 && (await slow.promise), 2 * n) } });
  await page.locator("#offers summary").click();
  for (const argument of ["1", "5"]) {
    await page.getByLabel("Argument, as JSON").fill(argument);
    await press(page, "Call");
  }
  await shows(page.locator("#offers").getByRole("status"), /^10\n/);
  app.ability("other", () => {});
  await shows(page.locator("#offers summary"), "other");
  slow.resolve();
  await shows(page.locator("#offers").getByRole("status"), /^2\n/);
  const calls = await page.locator("#offers li > *").allTextContents();
  assert.deepEqual(calls.map((text) => text.split("\n")[0]), ["5", "10", "1", "2"]);
});

test("an open job stays in its place until it is closed, and is kept up to date", async (t) => {
  const { hub, ann, page } = await setUp(t, 1);
  const first = Promise.withResolvers();
  await hub.work((n, { key }) => (key === "k0" ? first.promise : never()), 1);
  await shows(row(page, "k0"), "running");
  await row(page, "k0").getByText("Argument and result").click();
  await ann.add("train", numbered(25, "newer"));
  first.resolve("done");
  await shows(page.locator("#jobs .tabs"), "Succeeded 1");
  await shows(page.locator("#jobs li").first(), /k0.*succeeded.*Result"done"/);
  await ann.select({ key: "k0" }, "delete");
  await shows(row(page, "k0"), "no longer listed");
  await row(page, "k0").getByText("Argument and result").click();
  await row(page, "k0").waitFor({ state: "detached" });
});

test("the focus stays with a job that the keyboard pauses, resumes and retries", async (t) => {
  const { ann, page } = await setUp(t, 2);
  await press(page, "Queued 2");
  await page.keyboard.press("Tab");
  await row(page, "k1").getByRole("button", { name: "Pause" }).focus();
  for (const label of ["Resume", "Pause"]) {
    await page.keyboard.press("Enter");
    await shows(row(page, "k1").locator("button:visible:not([aria-disabled])"), label);
    assert.deepEqual(await focusOf(page), ["k1", label]);
  }
  await ann.controlJob({ key: "k1" }, "abort");
  await shows(row(page, "k1"), "aborted by ann");
  assert.deepEqual(await focusOf(page), ["k1", undefined]);
  await page.keyboard.press("Tab");
  assert.deepEqual(await focusOf(page), ["k1", "Retry"]);
  await page.keyboard.press("Enter");
  await shows(row(page, "k1"), "retried by operator");
  assert.deepEqual(await focusOf(page), ["k1", undefined]);
});

test("Next shows the top of its page, and an emptied page gives way to the one before it", async (t) => {
  const { ann, page } = await setUp(t, 40);
  await ann.select({}, "abort");
  await press(page, "Aborted 40");
  await shows(page.locator("#jobs [aria-pressed=true]"), "Aborted");
  await press(page, "Next");
  await shows(page.locator("#jobs .key").first(), /^k19$/);
  assert.ok((await row(page, "k19").boundingBox()).y > 0);
  await press(page, "Retry all…");
  await press(page.getByRole("dialog", { name: "Retry 40 jobs?" }), "Retry");
  await shows(page.locator("#jobs .tabs"), "Aborted 0");
  assert.equal(await page.locator("#jobs nav").isVisible(), false);
});

test("a key is found despite stray spaces, a stage in any case, and an unknown filter is named", async (t) => {
  const { ann, page } = await setUp(t, 2);
  await ann.enqueue("train", {}, { key: "k0 " });
  await ann.controlJob({ key: "k1" }, "abort");
  for (const [typed, key] of [["k1 ", "k1"], ["k0 ", "k0 "]]) {
    await page.getByLabel("Find by key").fill(typed);
    await lists(page, "#jobs .key", [key]);
  }
  await page.goto(new URL("#stage=Aborted", page.url()).href);
  await lists(page, "#jobs .key", ["k1"]);
  await page.goto(new URL("#stage=broken&nmae=train", page.url()).href);
  await shows(page.locator("#jobs .problems"), /stage "broken" is ignored.*\n.*filter "nmae" is ignored/);
});

test("a restricted console is refused only once, keeps the focus, and shows an error only in the state of its job", async (t) => {
  const { hub, ann, page } = await setUp(t, 1, "viewer");
  await shows(page.locator("#events"), "Not subscribed");
  assert.equal(await page.locator(":focus").count(), 0);
  await press(row(page, "k0"), "Priority");
  await press(row(page, "k0"), "Set");
  await shows(row(page, "k0").getByRole("alert"), "not permitted");
  await row(page, "k0").locator("button:not([aria-disabled])", { hasText: "Set" }).waitFor();
  await ann.controlJob({ key: "k0" }, "pause");
  await shows(row(page, "k0"), "paused");
  assert.equal(await row(page, "k0").locator("[role=alert]").textContent(), "");
  assert.deepEqual((await (await hub.login("operator")).request("NApp.links", null)).reported, { forbidden: 1 });
  await press(page, "Subscribe");
  await shows(page.locator("#events"), "Cannot subscribe: this app does not have permission");
});

test("escape sequences are removed wherever the output is split", () => {
  const output = "\x1b[1;31mred\x1b[0m \x1b]8;;file:a\x1b\\link\x1b]8;;\x07 \x1b(B[31m\x1b[2K";
  for (const at of range(output.length)) {
    const { text, rest } = stripEscapes(output.slice(0, at));
    assert.equal(text + stripEscapes(rest + output.slice(at)).text, "red link [31m", `split at ${at}`);
  }
});

test("a log and an error have no colour codes", async (t) => {
  const { hub, page } = await setUp(t, 1);
  await hub.work((_, { log }) => (log("\x1b[31mred\x1b[0m\n"), Promise.reject(new Error("\x1b[1mbad\x1b[0m"))));
  await row(page, "k0").getByText("Attempts and log").click();
  await lists(page, "#jobs .log", ["red\n"]);
  await lists(page, "#jobs li > .error:not(:empty)", ["bad"]);
});

test("on a phone, a payload can be read, and each button is 44 px high", async (t) => {
  const { app, page } = await consoleOf(t, { jobs: { train: never } });
  await page.setViewportSize({ width: 390, height: 800 });
  await page.locator("#offers summary").click();
  await press(page, "Run");
  await shows(page.locator("#jobs li"), "running");
  const heights = await page.locator("button:visible").evaluateAll((buttons) => buttons.map(({ offsetHeight }) => offsetHeight));
  assert.deepEqual([...new Set(heights)], [44]);
  app.emit("an-event-with-a-long-name:that-fills-the-line", "x".repeat(300));
  await page.locator("#events summary", { hasText: "xxx" }).click();
  const payload = page.locator("#events [open] pre");
  assert.equal(await payload.textContent(), JSON.stringify("x".repeat(300)));
  assert.equal(await payload.evaluate(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth), 0);
  assert.equal(await page.locator("html").evaluate(({ scrollWidth }) => scrollWidth), 390);
});
