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

test("the page of the guide steers a job, and shows its end", async () => {
  const studio = spawn(program, ["ws://127.0.0.1:0"], { stdio: ["ignore", "pipe", "inherit"] });
  const [line] = await once(createInterface(studio.stdout), "line");
  const address = line.split(" ").at(-1);
  await open(html.replace("ws://127.0.0.1:7420", address), async (page) => {
    const isBeyond = (done) => page.waitForFunction((done) => document.querySelector("progress").value > done, done);
    await isBeyond(0);
    await page.reload();
    await isBeyond(0);
    await page.getByText("Abort").click();
    await page.getByText("Failed: ").waitFor();
  });
  studio.kill();
});
