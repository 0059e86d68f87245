// Real `nacp-cli` processes and JavaScript apps on loopback, which end with their test.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { NApp } from "../nacp.js";
import { cli, kill, start } from "./cli.js";
import { reservedAddress } from "./port.js";

/** Runs a command to its end, and returns its standard output. */
export async function run(...args) {
  return (await promisify(execFile)(cli, args)).stdout;
}

export async function tempFolder(t) {
  const folder = await mkdtemp(join(tmpdir(), "nacp-"));
  t.after(() => rm(folder, { recursive: true }));
  return folder;
}

/** Creates a CA and the certificates of these apps. `tls(stem)` returns the option `tls` for one of them. */
export async function authority(t, ...apps) {
  const folder = await tempFolder(t);
  await run("keys", "--dir", folder);
  await run("keys", "--dir", folder, ...apps);
  const read = (file) => readFileSync(join(folder, file));
  return { folder, tls: (stem) => ({ ca: read("ca.pem"), cert: read(`${stem}.pem`), key: read(`${stem}.key`) }) };
}

/** Makes one of Node's servers listen, and returns its `HOST:PORT`. */
export async function listening(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `127.0.0.1:${server.address().port}`;
}

/** Starts the server whose arguments `command(address)` returns. `restart` starts it again at the address that it bound. */
export async function server(t, command, scheme = "ws://") {
  const first = await start(...(await command(scheme + (await reservedAddress()))));
  const address = first.line.split("@").at(-1);
  let { child } = first;
  t.after(() => child.kill("SIGKILL"));
  return {
    address,
    target: first.line,
    kill: () => kill(child),
    freeze: () => child.kill("SIGSTOP"),
    restart: async () => ({ child } = await start(...(await command(address)))),
  };
}

export async function gateway(t, name = "gateway", scheme = undefined) {
  const file = join(await tempFolder(t), "gateway.toml");
  const command = async (address) => {
    await writeFile(file, `name = "${name}"\nlisten = ["${address}"]\neverybody = true\n`);
    return ["gateway", file];
  };
  return server(t, command, scheme);
}

/** Stops an app's networking without notifying its peers. */
export function crash(app) {
  app.isClosed = true;
  const links = [...app.links.values()];
  for (const link of links) link.giveUp("terminated");
  for (const link of links) link.drop("terminated");
  return app.terminate();
}

/** Starts an app that is connected to `target`. */
export async function member(t, target, name, options) {
  const app = new NApp(name, options);
  t.after(() => crash(app));
  if (target) await app.connect(target);
  return app;
}

/** Polls until `check` resolves with a truthy value, and returns that. */
export async function eventually(check, interval = 5) {
  for (const deadline = Date.now() + 30_000; Date.now() < deadline; ) {
    const value = await check();
    if (value) return value;
    await new Promise((resolve) => setTimeout(resolve, interval));
  }
  throw new Error(`timed out waiting for ${check}`);
}

/** Starts a hub with a new store. */
export async function hub(t, ...options) {
  const store = join(await tempFolder(t), "jobs.redb");
  return server(t, (address) => ["hub", "--listen", address, "--store", store, ...options]);
}

/** Like `hub`, with further tables for its configuration file. */
export async function configuredHub(t, tables) {
  const folder = await tempFolder(t);
  const file = join(folder, "hub.toml");
  await writeFile(file, `everybody = true\n${tables}`);
  return server(t, (address) => ["hub", file, "--listen", address, "--store", join(folder, "jobs.redb")]);
}
