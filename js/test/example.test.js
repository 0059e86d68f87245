// The example in `examples/reports`, with the Rust hub and Chromium.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { shows, visit } from "./browser.js";
import { hub, member } from "./network.js";

function launch(t, file, args, flags = []) {
  const path = fileURLToPath(new URL(`../examples/reports/${file}`, import.meta.url));
  const child = spawn(process.execPath, [...flags, path, ...args], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  return child;
}

const sleepless = (query = "") => [`--import=${new URL(`sleepless.js${query}`, import.meta.url)}`];

test("the example's README quotes the backend verbatim", async () => {
  const read = (path) => readFile(new URL(path, import.meta.url), "utf8");
  const [, excerpt] = /```js\n(.*?)```/s.exec(await read("../examples/reports/README.md"));
  assert.ok((await read("../examples/reports/backend.js")).includes(excerpt));
});

test("a page follows only its own user's job, across a reload and a change of worker", async (t) => {
  const { target } = await hub(t, "--job", "report");
  const lines = createInterface(launch(t, "backend.js", [target, "alice", "bob"]).stdout)[Symbol.asyncIterator]();
  const [aliceUrl, bobUrl] = [(await lines.next()).value, (await lines.next()).value];
  const alice = await visit(t, aliceUrl);
  const first = launch(t, "worker.js", [target], sleepless("?sleeps=1"));
  await shows(alice.getByRole("status"), "Page 1 of 50");
  first.kill("SIGTERM");
  await alice.reload();
  await shows(alice.getByRole("status"), /Page \d+ of 50/);

  const bob = await visit(t, bobUrl);
  await shows((await visit(t, bobUrl.replace("bob", "alice"))).getByRole("status"), "did not admit this app");
  const token = new URLSearchParams(new URL(bobUrl).hash.slice(1)).get("token");
  const [backendTarget] = /backend@[^"]+/.exec(await bob.content());
  const asBob = await (await member(t, undefined, "bob/script", { auth: token })).connect(backendTarget);
  assert.deepEqual(await asBob.jobs(), []);
  await assert.rejects(asBob.join("myReport", "alice").response(), { kind: "not-found" });
  launch(t, "worker.js", [target], sleepless());
  assert.equal(await asBob.run("myReport", { user: "alice" }, { key: "alice" }).response(), "50 pages for bob");

  await shows(alice.getByRole("status"), "50 pages for alice");
  await shows(bob.getByRole("status"), "50 pages for bob");
  const history = await Array.fromAsync((await (await member(t)).connect(target)).history());
  assert.deepEqual(history.map(({ key, attempts }) => [key, ...attempts.map(({ end }) => end)]), [["bob", "succeeded"], ["alice", "handed-over", "succeeded"]]);
});
