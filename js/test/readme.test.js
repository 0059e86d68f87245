// What README.md tells people to write runs as it stands there.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, realpath, mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { killAll, start } from "./cli.js";
import { gateway, hub, tempFolder } from "./network.js";
import { visit } from "./page.js";

const root = new URL("../", import.meta.url);
const readme = await readFile(new URL("README.md", root), "utf8");
let address;

/** The examples in a language, with the app that runs here in the place of theirs. */
function examples(language) {
  const found = [...readme.matchAll(new RegExp("```" + language + "\\n(.*?)```", "gs"))];
  return found.map(([, text]) => text.replaceAll("ws://127.0.0.1:7420", address));
}

before(async () => {
  const { line } = await start("serve", "ws://127.0.0.1:0");
  address = line.split("@").at(-1);
});

after(killAll);

const shell = (command, cwd) => promisify(execFile)("sh", ["-c", command], { cwd, env: { ...process.env, npm_config_offline: "true" } });

/** Returns a new folder in which the package is installed. */
async function installed(t) {
  const [folder, [, install]] = [await realpath(await tempFolder(t)), examples("sh")];
  await shell(install.replace("path/to/the/checkout/js", fileURLToPath(root)), folder);
  return folder;
}

async function run(text) {
  const program = text.replace('"nacp"', JSON.stringify(new URL("nacp.js", root)));
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { timeout: 20_000 });
  return stdout;
}

test("the gateway and hub programs run", async (t) => {
  const [relayed, durable] = examples("js").slice(3);
  assert.equal(await run(relayed.replaceAll(address, (await gateway(t)).address)), "42 via gateway\n");
  const { target } = await hub(t, "--job", "train");
  assert.equal(await run(durable.replace("127.0.0.1:7420", target)), "queued\nmodel.bin\nrun-7 succeeded\n");
});

test("the batch program runs", async (t) => {
  const { target } = await hub(t, "--job", "square");
  assert.equal(await run(examples("js")[5].replace("127.0.0.1:7420", target)), "3 created\n1 1\n2 4\n3 9\n3 deleted\n");
});

test("the stream program runs", async () => {
  assert.equal(await run(examples("js")[6]), "6\nONE\nTWO\n");
});

test("the program with users runs", async () => {
  assert.equal(await run(examples("js").at(-1)), "the statement of user:ann\nthe statement of user:bob\n");
});

test("the programs run", async () => {
  const [client, server, input] = examples("js");
  assert.match(await run(client), /^3\n5\n4\n3\n2\n1\n0\n\{ counted: 5 \}\nclock:tick \d+\n$/);
  assert.match(await run(`import { NApp } from "nacp";\n${server}\nawait app.close();`), /^ws:.*\n$/);
  const film = "{ title: 'Metropolis', scenes: [ 'the city' ] }";
  assert.equal(await run(input), `${film} ${film}\n`);
});

test("the package stays in its folder when another is installed, and the page shows a job's progress", async (t) => {
  const [cwd, [html], [, , serve]] = [await installed(t), examples("html"), examples("sh")];
  await mkdir(join(cwd, "other"));
  await writeFile(join(cwd, "other/package.json"), '{"name": "other", "version": "1.0.0"}');
  await shell("npm install ./other", cwd);
  assert.equal(await realpath(join(cwd, "node_modules/nacp")), join(cwd, "node_modules/nacp"));
  await writeFile(join(cwd, "index.html"), html.replace("ms: 100", "ms: 1"));
  const command = `exec env PYTHONUNBUFFERED=1 ${serve.replace("8000", "0")}`;
  const server = spawn("sh", ["-c", command], { cwd, stdio: ["ignore", "pipe", "ignore"] });
  t.after(() => server.kill());
  const [line] = await once(createInterface(server.stdout), "line");
  await visit(`http://localhost:${/port (\d+)/.exec(line)[1]}/`, async (page) => {
    await page.waitForFunction(() => document.querySelector("progress").value > 50);
    await page.getByText('{"counted":100}').waitFor();
  });
});
