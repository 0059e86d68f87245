// The app of `docs/guide/frameworks.md`, built for production and opened in Chromium. `.ci/release next` installs what it needs.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";

import { connect } from "nacp/client";

import { launch } from "../../js/test/chromium.js";
import { reservedAddress } from "../../js/test/port.js";

const PROGRAM = process.env.NOTES_PROGRAM ?? "../../target/debug/examples/next_server";
const NEXT = "node_modules/next/dist/bin/next";
const TSC = "node_modules/@typescript/native/bin/tsc";

const site = new URL(`http://${await reservedAddress()}`);
/** @type {import("node:child_process").ChildProcess[]} */
const children = [];
/** @type {import("playwright-core").Browser} */
let browser;
let service = "";

/**
 * Starts a server, and returns the first line of its output that matches.
 * @param {string} program
 * @param {string[]} args
 * @param {RegExp} ready
 */
async function start(program, args, ready) {
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"] });
  children.push(child);
  for await (const line of createInterface(child.stdout)) if (ready.test(line)) return line;
  throw new Error(`${program} has exited`);
}

before(async () => {
  writeFileSync("app/notes.ts", execFileSync(PROGRAM, ["typescript"]));
  service = await start(PROGRAM, [site.origin], /^http:/);
  Object.assign(process.env, { NOTES_URL: service, NEXT_TELEMETRY_DISABLED: "1" });
  execFileSync(process.execPath, [NEXT, "build"], { stdio: "inherit" });
  // The build generates types, but checks them with the package `typescript`, which is the linter's version 6.
  execFileSync(process.execPath, [TSC], { stdio: "inherit" });
  await start(process.execPath, [NEXT, "start", "--hostname", site.hostname, "--port", site.port], /Ready/);
  browser = await launch();
});

after(async () => {
  await browser?.close();
  for (const child of children) child.kill("SIGKILL");
});

/**
 * @param {string} user
 * @param {string} text
 */
async function addNote(user, text) {
  const connection = connect(`notes@${service}/nacp`, { httpHeaders: { cookie: `session=${user}` } });
  await connection.request("Notes.add", { text }).finally(() => connection.close());
}

/**
 * @param {import("playwright-core").Page} page
 * @param {string} user
 */
const logIn = (page, user) => page.context().addCookies([{ name: "session", value: user, url: site.href }]);

/**
 * Opens the page in a new profile. An uncaught error, such as a failed hydration, fails the test.
 * @param {import("node:test").TestContext} t
 * @param {string} user
 */
async function open(t, user) {
  const page = await browser.newPage();
  /** @type {Error[]} */
  const errors = [];
  page.on("pageerror", (error) => errors.push(error));
  t.after(async () => {
    await page.close();
    assert.deepEqual(errors, []);
  });
  await logIn(page, user);
  await page.goto(site.href);
  return page;
}

/**
 * Waits until the elements have exactly these texts.
 * @param {import("playwright-core").Page} page
 * @param {string} selector
 * @param {string[]} texts
 */
function shows(page, selector, texts) {
  return page.waitForFunction(
    ({ selector, wanted }) => JSON.stringify(Array.from(document.querySelectorAll(selector), (it) => it.textContent)) === wanted,
    { selector, wanted: JSON.stringify(texts) },
  );
}

test("each block of the guide is a whole file of this app", () => {
  const guide = readFileSync("../../docs/guide/frameworks.md", "utf8");
  const blocks = [...guide.matchAll(/\(\.\.\/\.\.\/tests\/nextjs\/(\S+)\):\n\n```tsx?\n(.*?)^```$/gms)];
  assert.deepEqual([blocks.length, guide.match(/^```$/gm)?.length], [6, 6]);
  for (const [, file, code] of blocks) assert.equal(code, readFileSync(file, "utf8"));
});

test("a client component shows each value of its watch, and opens it once", async (t) => {
  const opens = async () => Number(await (await fetch(`${service}/opens`)).text());
  const earlier = await opens();
  const page = await open(t, "watcher");
  await shows(page, "output", ["0"]);
  for (const count of ["1", "2", "3"]) {
    await addNote("watcher", "tick");
    await shows(page, "output", [count]);
  }
  assert.equal((await opens()) - earlier, 1);
});

test("concurrent renders each call as their own visitor, and one without a session is asked to log in", async () => {
  for (const user of ["ann", "bob"]) await addNote(user, `note of ${user}`);
  /** @param {string} cookie */
  const render = async (cookie) => /<h1>(.*?)<\/h1>/.exec(await (await fetch(site, { headers: { cookie } })).text())?.[1];
  const headings = await Promise.all(["session=ann", "session=bob", "", "theme=dark", "session=ann", "session=new"].map(render));
  assert.deepEqual(headings, ["note of ann", "note of bob", "Please log in", "Please log in", "note of ann", "No notes"]);
});

test("a mutation refreshes its query, and shows the method's own error", async (t) => {
  await addNote("writer", "first");
  const page = await open(t, "writer");
  await shows(page, "li", ["first"]);
  const input = page.getByLabel("New note");
  await input.fill("second");
  await input.press("Enter");
  await shows(page, "li", ["first", "second"]);
  await input.fill("x".repeat(21));
  await input.press("Enter");
  await shows(page, "form [role=alert]", ["At most 20 bytes"]);
});

test("the next user starts with an empty cache, and gets a new render", async (t) => {
  for (const user of ["early", "late"]) await addNote(user, `note of ${user}`);
  const page = await open(t, "early");
  await shows(page, "li", ["note of early"]);
  // A cache that outlived its user would show the old list in the new form until the answer arrives.
  const firstList = await page.evaluateHandle(() => {
    const old = document.querySelector("form");
    const { promise, resolve } = Promise.withResolvers();
    new MutationObserver(() => {
      const form = document.querySelector("form");
      if (form && form !== old) resolve(form.textContent);
    }).observe(document, { subtree: true, childList: true });
    return { promise };
  });
  await logIn(page, "late");
  await page.getByRole("button", { name: "Reauthenticate" }).click();
  await shows(page, "h1, li", ["note of late", "note of late"]);
  assert.equal(await firstList.evaluate(({ promise }) => promise), "");
});
