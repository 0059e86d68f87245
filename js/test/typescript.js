// TypeScript's parser and compiler, for the tests.

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

import { API } from "typescript/sync";

const TSC = fileURLToPath(new URL("bin/tsc", import.meta.resolve("typescript/package.json")));

/** @type {API | undefined} It runs in a child process, which starts on first use and ends with this one. */
let api;

/**
 * @param {string} name Its extension selects the syntax.
 * @param {string} text
 * @returns {import("typescript/ast").SourceFile}
 */
export const parseFile = (name, text) => (api ??= new API()).createSourceFile(name, text).sourceFile;

/**
 * Runs `tsc` as a user does, and throws its report if it fails.
 * @param {string} folder It has a `tsconfig.json`.
 */
export function checkTypes(folder) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [TSC, "--pretty"], { cwd: folder, encoding: "utf8" });
  if (status !== 0) throw new Error(`tsc has failed:\n${stdout}${stderr}`);
}
