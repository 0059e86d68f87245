// The documented watches, in Chromium and under Node, against the Rust server that `cargo build --example watch_server` builds.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { promisify } from "node:util";

import { cli, kill } from "./cli.js";
import { eventually, member } from "./network.js";
import { open } from "./page.js";
import { reservedAddress } from "./port.js";

async function startServer(t, address, level) {
  const child = spawn(join(dirname(cli), "examples", "watch_server"), [address, `${level}`], { stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  await once(child, "spawn");
  const { value: line } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
  assert.match(line, /^listening on /);
  return child;
}

/** Returns the first code block after a heading, with the address replaced. */
function example(file, heading, address) {
  const [, section] = readFileSync(new URL(file, import.meta.url), "utf8").split(`## ${heading}\n`);
  return /```\w+\n(.*?)```/s.exec(section)[1].replace("ws://127.0.0.1:7420", address);
}

/** Runs in the page. `cut` closes its connection, and fails its dials until `restore`. */
function controlNetwork() {
  let [socket, isCut] = [undefined, false];
  globalThis.WebSocket = class extends globalThis.WebSocket {
    constructor(...values) {
      socket = super(...values);
      if (isCut) socket.close();
    }
  };
  globalThis.cut = () => ((isCut = true), socket.close());
  globalThis.restore = () => (isCut = false);
}

test("17.9: the README's page shows the newest value after a cut, a kill and a graceful restart", async (t) => {
  const address = `ws://${await reservedAddress()}`;
  const first = await startServer(t, address, 1);
  const operator = await (await member(t)).connect(`control@${address}`);
  const html = `${example("../README.md", "Show a live value", address)}<script>(${controlNetwork})()</script>`;
  await open(html, async (page) => {
    const errors = [];
    page.on("pageerror", (error) => errors.push(error));
    const shows = (level, opacity) => page.locator(`output[style="opacity: ${opacity};"]`, { hasText: `${level}` }).waitFor();
    await shows(1, 1);
    await operator.request("Settings.set", { level: 2 });
    await shows(2, 1);

    await page.evaluate("cut()");
    await shows(2, 0.5);
    for (const level of [3, 4]) await operator.request("Settings.set", { level });
    await operator.disconnect();
    await page.evaluate("restore()");
    await shows(4, 1);

    await kill(first);
    await shows(4, 0.5);
    const second = await startServer(t, address, 5);
    await shows(5, 1);

    second.kill("SIGINT");
    assert.deepEqual(await once(second, "exit"), [0, null]);
    await shows(5, 0.5);
    await startServer(t, address, 6);
    await shows(6, 1);
    assert.deepEqual(errors, []);
  });
});

test("17.9: closing a quiet watch ends its job at a Rust server, and the README's program exits", async (t) => {
  const address = `ws://${await reservedAddress()}`;
  await startServer(t, address, 0);
  const link = await (await member(t)).connect(`control@${address}`);
  const watch = link.watch("Settings.level");
  assert.deepEqual([await watch.recv(), (await link.jobs()).length], [0, 1]);
  watch.close();
  await eventually(async () => (await link.jobs()).length === 0);
  const program = example("../README.md", "Watches", address).replace('"nacp"', JSON.stringify(new URL("../nacp.js", import.meta.url)));
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { timeout: 20_000 });
  assert.equal(stdout, "0\n");
});
