// Starts `nacp-cli`, from where NACP_CLI says or where `cargo build` puts it.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

export const cli = process.env.NACP_CLI ?? fileURLToPath(new URL("../../target/debug/nacp-cli", import.meta.url));

const running = new Set();

/** Starts a command that tells first where it is. */
export async function start(...args) {
  const child = spawn(cli, args, { stdio: ["ignore", "pipe", "ignore"] });
  running.add(child);
  const line = await new Promise((resolve, reject) => {
    createInterface(child.stdout).once("line", resolve);
    child.once("close", (code) => reject(new Error(`\`nacp-cli ${args.join(" ")}\` exited with code ${code}`)));
  });
  return { child, line };
}

/** Resolves when the process has exited, and so closed its listener. */
export function kill(child) {
  return Promise.all([once(child, "exit"), child.kill("SIGKILL")]);
}

export function killAll() {
  for (const child of running) child.kill("SIGKILL");
}
