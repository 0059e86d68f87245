// The page of the guide, with the program that the guide starts for it. `cargo build -p nacp-guide` builds that.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { open } from "./page.js";

const program = fileURLToPath(new URL("../../target/debug/studio", import.meta.url));
const html = await readFile(new URL("../../examples/guide/page.html", import.meta.url), "utf8");

test("the page of the guide steers a job, and shows its end", async (t) => {
  const studio = spawn(program, ["ws://127.0.0.1:0"], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => studio.kill());
  const [line] = await once(createInterface(studio.stdout), "line");
  const address = line.split(" ").at(-1);
  // Only the abort ends the job.
  await open(html.replace("ws://127.0.0.1:7420", address).replace("frames: 100", "frames: 1e9"), async (page) => {
    const isBeyond = (done) => page.waitForFunction((done) => document.querySelector("progress").value > done, done);
    await isBeyond(0);
    await page.reload();
    await isBeyond(0);
    await page.getByText("Abort").click();
    await page.getByText("Failed: ").waitFor();
  });
});
