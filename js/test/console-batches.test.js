// The console's batches, bulk actions, job values, queues and schedules.

import assert from "node:assert/strict";
import { test } from "node:test";

import { print } from "../../nacp-cli/console/json.mjs";
import { never } from "./apps.js";
import { lists, press, row, shows, visit, visitConsole } from "./browser.js";
import { configuredHub, eventually, hub, member } from "./network.js";
import { range } from "./scenario.js";

const MARKUP = '<img src="x"> & #?=%+';

const numbered = (count, prefix = "k") => range(count).map((n) => ({ key: `${prefix}${n}`, argument: n }));
const open = (page, key) => row(page, key).getByText("Argument and result").click();

async function setUp(t, starting = hub(t, "--job", "train")) {
  const { target } = await starting;
  const link = await (await member(t, undefined, "caller")).connect(target);
  const work = async (handler, atMost) => (await member(t, target, "worker")).job("train", handler, { atMost });
  return { target, link, work };
}

/** Confirms a bulk action whose dry run has found `count`. */
async function applyToAll(page, verb, count) {
  await press(page, `${verb} all…`);
  await press(page.getByRole("dialog", { name: `${verb} ${count}?` }), verb);
}

test("printing stops at the length limit", () => {
  const unreachable = { get value() { return assert.fail("visited"); } };
  assert.equal(print([[1234, 5678], unreachable], 0, 8), "[[1234,5");
});

test("running jobs come first, and paging lists every job once", async (t) => {
  const { target, link, work } = await setUp(t);
  await link.add("train", numbered(30));
  await work(never, 2);
  const page = await visitConsole(t, target);
  await lists(page, "#jobs .key", [1, 0, ...range(18).map((n) => 29 - n)].map((n) => `k${n}`));
  await press(page, "Next");
  await lists(page, "#jobs .key", range(10).map((n) => `k${11 - n}`));
});

test("a job shows its options, argument and result as text, and cuts off a large value", async (t) => {
  const { target, link, work } = await setUp(t);
  await link.enqueue("train", MARKUP, { key: MARKUP, batch: MARKUP, concurrencyKey: MARKUP, priority: -3, startAt: Date.UTC(2020, 5, 15, 12) });
  await link.enqueue("train", "x".repeat(50_000), { key: "large" });
  await link.enqueue("train", null, { key: "bad" });
  const page = await visitConsole(t, target);
  await open(page, MARKUP);
  await shows(row(page, MARKUP), "There is no result yet.");
  await work((value) => value ?? Promise.reject(new Error(MARKUP)));
  await shows(row(page, MARKUP).getByLabel("Result"), JSON.stringify(MARKUP));
  await shows(row(page, MARKUP).getByLabel("Argument"), JSON.stringify(MARKUP));
  const tags = await row(page, MARKUP).locator(".tags > *").allTextContents();
  assert.deepEqual(tags, [`batch ${MARKUP}`, "priority -3", "start 15 Jun 2020, 12:00:00 UTC", `concurrency key ${MARKUP}`]);
  await open(page, "large");
  await shows(row(page, "large"), /has not kept the argument.*Cut off after 10,000 characters/);
  assert.equal(await row(page, "large").getByLabel("Result").locator("pre").textContent(), `"${"x".repeat(9999)}`);
  await open(page, "bad");
  await shows(row(page, "bad").getByLabel("Error"), JSON.stringify(MARKUP));
  await page.locator("#batches").getByRole("link", { name: MARKUP }).click();
  await lists(page, "#jobs .key", [MARKUP]);
  await press(page, "Delete all…");
  await shows(page.getByRole("dialog", { name: "Delete 1 job?" }), MARKUP);
  assert.equal(await page.locator("img").count(), 0);
});

test("bulk actions apply to the filter, after a confirmation with their count", async (t) => {
  const { target, link, work } = await setUp(t);
  await link.add("train", numbered(6), { batch: "june" });
  await link.add("train", numbered(2, "other"), { batch: "july" });
  await link.add("train", numbered(1100, "later"), { batch: "june", delay: 3_600_000 });
  await work((n, { attempt }) => (n % 2 && attempt === 1 ? Promise.reject(new Error("odd")) : n));
  const page = await visitConsole(t, target);
  const [june, outcome] = [page.locator("#batches li", { hasText: "june" }), page.locator("#jobs .outcome")];
  await shows(june, /6 of 1,106 finished.*3 succeeded.*3 failed.*1,100 delayed/);
  await june.getByRole("link", { name: "3 failed" }).click();
  await lists(page, "#jobs .key", ["k5", "k3", "k1"]);
  await lists(page, "#jobs .bulk button:visible", ["Retry all…", "Delete all…"]);
  await press(page, "Delete all…");
  await press(page.getByRole("dialog", { name: "Delete 3 jobs?" }), "Cancel");
  await applyToAll(page, "Retry", "3 jobs");
  await shows(outcome, /^Retried 3 jobs\.$/);
  await shows(june, "6 succeeded");
  await press(page, "All 1,106");
  await applyToAll(page, "Abort", "1,100 jobs");
  await shows(outcome, /^Aborted 1,100 jobs\.$/);
  await applyToAll(page, "Delete", "1,106 jobs");
  await shows(outcome, /^Deleted 1,106 jobs\.$/);
  assert.deepEqual((await link.batches()).map(({ name, succeeded, failed }) => [name, succeeded, failed]), [["july", 1, 1]]);
});

test("a confirmed deletion spares the jobs that have entered the filter since the count", async (t) => {
  const { target, link } = await setUp(t);
  await link.add("train", numbered(7, "older"), { batch: "older" });
  await link.add("train", numbered(22), { batch: "counted" });
  await link.select({ batch: "counted" }, "abort");
  const page = await visitConsole(t, target);
  await press(page, "Delete all…");
  const dialog = page.getByRole("dialog", { name: "Delete 22 jobs?" });
  await dialog.waitFor();
  await link.add("train", numbered(7, "newer"), { batch: "newer" });
  await link.select({}, "abort");
  await link.select({ key: "k0" }, "retry");
  await press(dialog, "Delete");
  await shows(page.locator("#jobs .outcome"), /^Deleted 21 jobs\. 1 skipped: changed since the count/);
  assert.deepEqual((await link.batches()).map(({ name, queued, aborted }) => [name, queued, aborted]).sort(), [["counted", 1, 0], ["newer", 0, 7], ["older", 0, 7]]);
});

test("deleting a batch leaves its shared jobs to the other batch", async (t) => {
  const { target, link } = await setUp(t);
  await link.add("train", numbered(2), { batch: "june" });
  await link.add("train", numbered(3), { batch: "july" });
  await link.select({}, "abort");
  const page = await visitConsole(t, target);
  await page.locator("#batches").getByRole("link", { name: "july" }).click();
  await lists(page, "#jobs [aria-pressed=true]", ["All 3"]);
  await shows(page.locator("#jobs .bulk button:enabled"), "Delete all…");
  await applyToAll(page, "Delete", "1 job");
  await shows(page.locator("#jobs .outcome"), /^Deleted 1 job\. 2 shared: taken out of this batch, and kept for the others\.$/);
  assert.deepEqual((await link.batches()).map(({ name, aborted }) => [name, aborted]), [["june", 2]]);
});

test("it offers no bulk action at a hub that does not list the jobs that it counts", async (t) => {
  const abilities = {
    "NApp.queues": () => [],
    "NApp.history": () => ({ jobs: [] }),
    "NApp.batches": () => [],
    "NApp.select": () => ({ applied: 22, skipped: 0, denied: 0 }),
  };
  const page = await visitConsole(t, await (await member(t, undefined, "hub", { abilities })).listen("127.0.0.1:0"));
  await press(page, "Delete all…");
  const dialog = page.getByRole("dialog", { name: "Delete 22 jobs?" });
  await shows(dialog, "This hub cannot restrict an action");
  assert.equal(await dialog.getByRole("button", { name: "Delete" }).isDisabled(), true);
});

test("it says what its permissions deny", async (t) => {
  const tables = '[hub.jobs.train]\n[hub.jobs.export]\n[apps."*"]\nrun = []\nwatch = ["*"]\ncontrol = ["export"]\n[apps.caller]\nrun = ["*"]';
  const { target, link } = await setUp(t, configuredHub(t, tables));
  await link.add("train", numbered(3));
  await link.add("export", numbered(2, "export"));
  const page = await visitConsole(t, target);
  await open(page, "k0");
  await shows(row(page, "k0"), "The hub withholds the argument");
  await press(row(page, "k0"), "Priority");
  await press(row(page, "k0"), "Set");
  await shows(row(page, "k0").getByRole("alert"), "not permitted");
  await applyToAll(page, "Abort", "2 jobs");
  await shows(page.locator("#jobs .outcome"), "Aborted 2 jobs. 3 denied");
});

test("it changes a queued job's priority, and pauses and resumes a queue", async (t) => {
  const { target, link } = await setUp(t);
  await link.add("train", numbered(3));
  const page = await visitConsole(t, target);
  await press(row(page, "k2"), "Priority");
  await page.keyboard.type("12\n");
  await shows(row(page, "k2"), /position 1 .*priority 12/);
  await press(page, "Pause queue");
  await page.locator("#workers").getByText("paused").waitFor();
  assert.equal((await link.queues())[0].isPaused, true);
  await press(page, "Resume queue");
  await eventually(async () => !(await link.queues())[0].isPaused);
});

test("a schedule shows its next and last tick, and the skipped ones", async (t) => {
  const { target } = await configuredHub(t, '[hub.jobs.train]\n[hub.schedules.often]\njob = "train"\nevery = "1s"');
  const page = await visitConsole(t, target);
  await shows(page.locator("#schedules li"), /^often.*next \d.* UTC, in [01] s.*train · last \d.* UTC · [1-9]\d* skipped$/);
});

test("filters are in the URL's fragment, so that reloading, going back and a link to another console work", async (t) => {
  const { target, link } = await setUp(t);
  await link.add("train", numbered(2), { batch: MARKUP });
  await link.add("train", numbered(1, "other"));
  const page = await visitConsole(t, target);
  const base = page.url();
  await page.getByLabel("Batch", { exact: true }).selectOption(MARKUP);
  await press(page, "Queued 2");
  await page.getByLabel("Find by key").pressSequentially("k0");
  // `page.url()` can lag behind a change of the history.
  const { href, hash } = new URL(await page.evaluate("location.href"));
  assert.equal(href, `${base}#${new URLSearchParams({ stage: "queued", batch: MARKUP, key: "k0" })}`);
  await page.reload();
  for (const each of [page, await visit(t, (await visitConsole(t, target)).url() + hash)]) {
    await lists(each, "#jobs .key", ["k0"]);
    await lists(each, "#jobs [aria-pressed=true]", ["Queued"]);
    assert.deepEqual([await each.getByLabel("Batch", { exact: true }).inputValue(), await each.getByLabel("Find by key").inputValue()], [MARKUP, "k0"]);
  }
  for (const [tab, keys] of [["Queued 2", ["k1", "k0"]], ["All 2", ["k1", "k0"]], ["All 3", ["other0", "k1", "k0"]]]) {
    await page.goBack();
    await lists(page, "#jobs [aria-pressed=true]", [tab]);
    await lists(page, "#jobs .key", keys);
  }
  assert.equal(await page.getByLabel("Find by key").inputValue(), "");
});

test("a job shows why it waits, and links to the batch that it waits for", async (t) => {
  const { target, link } = await setUp(t);
  await link.enqueue("train", 1, { key: "member", batch: MARKUP, delay: 3_600_000 });
  await link.enqueue("train", 2, { key: "merge", after: MARKUP });
  const page = await visitConsole(t, target);
  await lists(page, "#jobs .reason:visible", ["waits for a batch", "waits for its delay to end"]);
  await link.select({ key: "member" }, "start");
  await link.controlJob({ key: "merge" }, "abort");
  await lists(page, "#jobs .reason:visible", ["no worker is available"]);
  await row(page, "merge").getByRole("link", { name: `after batch ${MARKUP}` }).click();
  await lists(page, "#jobs .key", ["member"]);
});

test("it shows an unknown wait reason as it is, rates, unreachable workers, paused schedules and lost outcomes", async (t) => {
  const none = { queued: 0, delayed: 0, paused: 0, running: 0, succeeded: 0, failed: 0, aborted: 0 };
  const workers = [{ app: "gone", running: 2, slots: 0, isUnreachable: true }, { app: "here", running: 1, slots: 4 }];
  const schedules = [{ id: "nightly", recurrence: "every 1d", skipped: 0, isPaused: true }];
  const jobs = [MARKUP, "constructor"].map((waitReason, id) => ({ id: String(id), name: "train", stage: "queued", waitReason, attempts: [] }));
  const abilities = {
    "NApp.queues": () => [{ name: "train", ...none, oldestAgeMs: 0, workers, schedules, rate: "5/s", ratePerKey: "1/min" }],
    "NApp.history": ({ stages }) => ({ jobs: stages.includes("queued") ? jobs : [] }),
    "NApp.batches": () => [
      { name: "june", job: "train", ...none, queued: 2, succeeded: 8, lost: 29, lostUnsuccessful: 3, submittedAt: 1 },
      { name: "june", job: "export", ...none, lost: 1, submittedAt: 0 },
      { name: "may", job: "train", ...none, lost: 1, submittedAt: 0 },
    ],
  };
  const page = await visitConsole(t, await (await member(t, undefined, "hub", { abilities })).listen("127.0.0.1:0"));
  await lists(page, "#jobs .reason", [MARKUP, "constructor"]);
  await shows(page.locator("#workers li"), /none queued · rate 5\/s · rate 1\/min for each key/);
  await lists(page, "#workers .pair > *", ["gone", "unreachable, holds 2 jobs", "here", "1 of 4 slots in use"]);
  await lists(page, "#schedules .problems", ["paused"]);
  await lists(page, "#batches .pair > *", ["june", "38 of 40 finished", "may", "1 of 1 finished"]);
  await lists(page, "#batches .problems", ["30 outcomes no longer kept, 3 unsuccessful", "1 outcome no longer kept, 0 unsuccessful"]);
  assert.equal(await page.locator("#batches li > :last-child").last().textContent(), "train");
});
