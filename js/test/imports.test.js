// The modules of the package import each other in one direction only.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { posix } from "node:path";
import { test } from "node:test";

const PACKAGE = new URL("../", import.meta.url);
/** Matches static imports, re-exports, `import()`, and both forms of type import in JSDoc. */
const IMPORT = /\b(?:from|import)\s*\(?\s*["'](\.\.?\/[^"']+)["']/g;
/** The folders of `src`, from the bottom up. */
const LAYERS = ["base", "wire", "transport", "delivery", "streams", "jobs", "link", "routing", "worker", "app", "client"];

/** Maps each module to those that it imports. A type import resolves to a declaration file if there is one, as in TypeScript. */
function readGraph() {
  const list = (folder) => readdirSync(new URL(folder, PACKAGE)).map((name) => posix.join(folder, name));
  const files = [".", ...list("src")].flatMap(list).filter((name) => /\.(js|d\.ts)$/.test(name));
  const importsOf = (file) => readFileSync(new URL(file, PACKAGE), "utf8").split("\n").flatMap((line) => {
    const isType = file.endsWith(".d.ts") || /^\s*\*|\/\*\*/.test(line);
    return Array.from(line.matchAll(IMPORT), ([, relative]) => {
      const name = posix.join(posix.dirname(file), relative);
      const declarations = name.replace(/\.js$/, ".d.ts");
      return isType && files.includes(declarations) ? declarations : name;
    });
  });
  return new Map(files.map((file) => [file, importsOf(file)]));
}

/** Returns one cycle for each import that closes one. */
function findCycles(graph) {
  const cycles = new Set();
  const visited = new Set();
  const visit = (file, path) => {
    if (path.includes(file)) cycles.add([...path.slice(path.indexOf(file)), file].join(" -> "));
    if (visited.has(file)) return;
    visited.add(file);
    for (const next of graph.get(file) ?? []) visit(next, [...path, file]);
  };
  for (const file of graph.keys()) visit(file, []);
  return [...cycles];
}

test("no module imports itself through others, at run time or for a type", () => {
  const graph = readGraph();
  // A pattern that matched nothing would find no cycle either.
  assert.ok(graph.get("nacp.js").includes("src/app/core.js") && graph.get("src/transport/sockets.js").includes("src/transport/node.js"));
  assert.deepEqual(findCycles(graph), []);
});

test("the client loads no module that only servers, gateways and hubs need", () => {
  const loaded = new Set(["client.js"]);
  for (const file of loaded) {
    const imports = readFileSync(new URL(file, PACKAGE), "utf8").matchAll(/^(?:import|export) .* from "(\..*)";$/gm);
    for (const [, relative] of imports) loaded.add(posix.join(posix.dirname(file), relative));
  }
  assert.ok(loaded.has("src/link/link.js"));
  const unwanted = /\/worker\/|\/(accepting|admission|batches|introduction|node|queries|relay|router|run|streamrun)\.js$/;
  assert.deepEqual([...loaded].filter((file) => unwanted.test(file)), []);
});

test("no folder imports from one above it, at run time or for a type", () => {
  assert.deepEqual(readdirSync(new URL("src", PACKAGE)).sort(), LAYERS.toSorted());
  const layer = (file) => LAYERS.indexOf(file.split("/")[1]);
  const internal = [...readGraph()].filter(([file]) => file.startsWith("src/"));
  const upward = internal.flatMap(([file, imports]) => imports.filter((to) => layer(to) > layer(file)).map((to) => `${file} -> ${to}`));
  assert.deepEqual(upward, []);
});
