// Checks a generated client against its server: `node check.js FOLDER URL`, where the folder has `client.ts`.
// It runs `usage.ts`, writes each value that has arrived as a literal of its generated type, and compiles all of that strictly.

import { deepStrictEqual } from "node:assert";
import fs from "node:fs";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

import { transformSync } from "esbuild";

import { checkTypes } from "../typescript.js";

const [folder, url] = process.argv.slice(2);
const here = (name) => fileURLToPath(new URL(name, import.meta.url));
const there = (name) => path.join(folder, name);
const compilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  noUncheckedIndexedAccess: true,
  noUnusedLocals: true,
  noUnusedParameters: true,
  verbatimModuleSyntax: true,
  erasableSyntaxOnly: true,
  target: "es2022",
  module: "nodenext",
  lib: ["es2022", "dom"],
  types: [],
  skipDefaultLibCheck: true,
  noEmit: true,
};

/** Returns an expression that has the same type as the value. */
function literal(value) {
  if (typeof value === "bigint") return `${value}n`;
  if (value instanceof Uint8Array) return "new Uint8Array()";
  if (Array.isArray(value)) return `[${value.map(literal).join(", ")}]`;
  if (value === null || typeof value !== "object") return JSON.stringify(value) ?? "undefined";
  if (Object.getPrototypeOf(value) !== Object.prototype) throw new TypeError(`no generated type stands for a ${value.constructor?.name}`);
  return `{ ${Object.entries(value).map(([key, item]) => `${JSON.stringify(key)}: ${literal(item)}`).join(", ")} }`;
}

fs.mkdirSync(there("node_modules"));
fs.symlinkSync(here("../.."), there("node_modules/nacp"), "junction");
fs.writeFileSync(there("package.json"), '{ "type": "module" }');
fs.copyFileSync(here("usage.ts"), there("usage.ts"));
for (const name of ["client", "usage"]) {
  const source = fs.readFileSync(there(`${name}.ts`), "utf8");
  fs.writeFileSync(there(`${name}.js`), transformSync(source, { loader: "ts" }).code);
}

const { run } = await import(pathToFileURL(there("usage.js")));
const received = [];
await run(url, (type, value, expected) => {
  deepStrictEqual(value, expected);
  received.push(`export const value${received.length}: ${type} = ${literal(value)};`);
});
fs.writeFileSync(there("received.ts"), ['import type { Echoed, Item, Result, Failure } from "./usage.js";', ...received].join("\n"));

fs.writeFileSync(there("tsconfig.json"), JSON.stringify({ compilerOptions, files: ["received.ts"] }));
checkTypes(folder);
console.log(`${received.length} values have their types`);
