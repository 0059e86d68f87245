// The console at a gateway and at a hub. NACP_CONSOLE_JOBS sets the length of the long queue, and NACP_SCREENSHOTS names a folder
// for the images in `docs`.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Progress } from "../../nacp-cli/console/progress.mjs";
import { lists, press, row, shows, visitConsole } from "./browser.js";
import { abort } from "./console-users.js";
import { configuredHub, crash, eventually, gateway, hub, member } from "./network.js";
import { range } from "./scenario.js";

async function train({ error, isQuick }, { attempt, log, progress, inputs, signal }) {
  log(`<b>attempt ${attempt}</b>\n`);
  if (error && attempt === 1) throw new Error(error);
  if (isQuick) return;
  progress({ done: 1, total: 4 });
  for await (const line of inputs) log(line);
  throw signal.reason;
}

test("the ETA ignores pauses and earlier attempts", () => {
  const progress = new Progress();
  const etas = [[2, true, 0], [4, true, 10], [4, false, 20], [4, true, 100], [6, true, 110], [0, true, 120], [4, true, 130]]
    .map(([done, isRunning, time]) => progress.observe({ done, total: 8 }, isRunning, time).eta);
  assert.deepEqual(etas, [undefined, 20, undefined, undefined, 10, undefined, 10]);
  assert.deepEqual(progress.observe({ done: 0, total: 0 }, true, 140), {});
});

test("at a gateway it shows the workers' jobs, lists workers first, and counts no forwarded message as dropped", async (t) => {
  const { target } = await gateway(t);
  await member(t, target, "worker", { jobs: { train }, operators: ["*"] });
  await member(t, target, "vault", { jobs: { train }, admit: () => false });
  await crash(await member(t, target, "a-closed-page"));
  const link = await (await member(t, target, "caller")).reach("worker");
  const jobs = range(21).map((n) => link.run("train", {}, { key: `run-${n}` }));
  const page = await visitConsole(t, target);
  await shows(row(page, "run-0"), /running.*on worker/);
  await shows(page.locator("#jobs .problems"), /Cannot list the jobs of vault: .*the peer did not admit/);
  await lists(page, '#links .name:not(:has-text("js-"))', ["vault", "worker", "caller", "a-closed-page"]);
  assert.doesNotMatch(await page.locator("#reported").textContent(), /forwarded/);
  await press(page, "Next");
  await lists(page, "#jobs .key", ["run-20"]);
  await abort(row(page, "run-20"));
  await assert.rejects(jobs[20].response(), { kind: "aborted" });
});

test("at a hub it shows each stage, attempts, a live log and workers, and retries a job", async (t) => {
  const { target } = await hub(t, "--job", "train");
  const link = await (await member(t)).connect(target);
  const jobs = { good: { isQuick: true }, bad: { isQuick: true, error: "out of memory" }, long: {}, next: { isQuick: true } };
  for (const [key, argument] of Object.entries(jobs)) await link.enqueue("train", argument, { key });
  const page = await visitConsole(t, target);
  await shows(page.locator("#workers"), /4 queued.*No worker is connected/);
  (await member(t, target, "gpu-1")).job("train", train, { atMost: 1 });
  await lists(page, "#jobs [data-state]", ["running", "queued", "failed", "succeeded"]);
  await shows(page.locator("#workers"), /gpu-1\s*1 of 1 slots/);

  await row(page, "long").getByText("Attempts and log").click();
  await shows(row(page, "long").getByRole("log"), "<b>attempt 1</b>");
  const long = link.join("train", "long");
  await long.signal("second line");
  await shows(row(page, "long").getByRole("log"), /^<b>attempt 1<\/b>\nsecond line$/);
  await long.abort();

  await press(page, "Failed 1");
  await lists(page, "#jobs .key", ["bad"]);
  await press(row(page, "bad"), "Retry");
  await press(page, "Succeeded 3");
  await row(page, "bad").getByText("Attempts and log").click();
  await shows(row(page, "bad").getByLabel("Attempts"), /1\. gpu-1: failed .*out of memory.*\n2\. gpu-1: succeeded/);
});

test("a long queue is fetched and rendered one page at a time", async (t) => {
  const count = Number(process.env.NACP_CONSOLE_JOBS ?? 1500);
  const { target } = await hub(t, "--job", "train");
  const link = await (await member(t)).connect(target);
  await link.add("train", range(count).map((n) => ({ key: `run-${n}`, argument: {} })));
  const page = await visitConsole(t, target);
  let largest = 0;
  page.on("websocket", (socket) => socket.on("framereceived", ({ payload }) => (largest = Math.max(largest, payload.length))));
  await page.reload();
  await press(page, `Queued ${count.toLocaleString("en")}`);
  await shows(page.locator("#jobs [aria-pressed=true]"), "Queued");
  const startedAt = performance.now();
  await press(page, "Next");
  await lists(page, "#jobs .key", range(20).map((n) => `run-${count - 21 - n}`));
  await page.getByLabel("Find by key").fill("run-0");
  await lists(page, "#jobs .key", ["run-0"]);
  t.diagnostic(`paging and searching ${count} jobs took ${Math.round(performance.now() - startedAt)} ms; largest frame ${largest} bytes`);
  assert.ok(largest > 0 && largest < 16_384, `${largest} bytes`);
});

test("screenshots for the documentation", { skip: !process.env.NACP_SCREENSHOTS }, async (t) => {
  const { target } = await configuredHub(t, `
    [hub.jobs.summarize]
    concurrency-per-key = 8
    [hub.jobs.export]
    [hub.schedules.nightly]
    job = "export"
    cron = "30 2 * * *"
    timezone = "Europe/Berlin"`);
  const link = await (await member(t, undefined, "backend")).connect(target);
  const files = (month, count) => range(count).map((n) => ({ key: `${month}/${n}.csv`, argument: { path: `data/${month}/${n}.csv`, words: 200 } }));
  const lastStarted = Promise.withResolvers();
  async function* summarize({ path }, { log }) {
    const n = Number(/\d+/.exec(path));
    if (n === 1401) lastStarted.resolve();
    if (path.includes("june") && n % 37 === 36) throw new Error(`${path}: invalid UTF-8 in line ${n % 90}`);
    log(`reading ${path}\n`);
    for (let done = 1; n >= 1400 && done <= 100; done++) yield await sleep(100 * (n - 1398), { done, total: 100 });
    return { rows: 3 * n, summary: "Sales rose in all regions." };
  }
  await link.add("summarize", files("may", 150), { batch: "may" });
  await link.add("summarize", files("june", 2000), { batch: "june", concurrencyKey: "acme" });
  await link.enqueue("summarize", { path: "data/board.csv" }, { key: "board.csv", priority: 10, delay: 7_200_000 });
  await link.pauseQueue("export");
  for (const name of ["gpu-1", "gpu-2"]) (await member(t, target, name)).job("summarize", summarize, { atMost: 1 });
  await lastStarted.promise;
  const page = await visitConsole(t, target);
  await row(page, "june/1400.csv").getByText("Argument and result").click();
  await row(page, "june/1400.csv").getByText("Attempts and log").click();
  await eventually(async () => (await link.status("summarize", "june/1400.csv")).progress.done >= 45);
  const capture = (name) => page.screenshot({ path: `${process.env.NACP_SCREENSHOTS}/${name}.png` });
  await page.setViewportSize({ width: 1280, height: 960 });
  await capture("console");
  await page.emulateMedia({ colorScheme: "dark" });
  await page.locator("#batches").getByRole("link", { name: "37 failed" }).click();
  await row(page, "june/1368.csv").getByText("Argument and result").click();
  await press(page, "Retry all…");
  await shows(page.getByRole("dialog"), "Retry 37 jobs?");
  await capture("console-dark");
  await press(page, "Cancel");
  await page.goBack();
  await row(page, "board.csv").waitFor();
  await page.setViewportSize({ width: 390, height: 1200 });
  await capture("console-phone");
});
