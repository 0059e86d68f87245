// Builds the package for a page, as a production build would.

import { readFile } from "node:fs/promises";
import { basename, relative } from "node:path";
import { fileURLToPath } from "node:url";

import { build } from "esbuild";
import * as ts from "typescript/ast";

import { parseFile } from "./typescript.js";

const root = fileURLToPath(new URL("..", import.meta.url));

/** Returns the names of the functions that a statement declares. */
function functionsOf(statement) {
  if (ts.isFunctionDeclaration(statement)) return [statement.name.text];
  const declarations = ts.isVariableStatement(statement) ? statement.declarationList.declarations : [];
  return declarations.filter(({ initializer }) => initializer && ts.isArrowFunction(initializer)).map(({ name }) => name.text);
}

/**
 * Gives a module's function a new identity wherever it is an argument or in an array. The minifier of Next.js has that effect when it
 * moves a function to its use, which esbuild never does.
 */
export function inlineFunctions(source) {
  const file = parseFile("module.js", source);
  const names = new Set(file.statements.flatMap(functionsOf));
  const uses = [];
  (function visit(node) {
    const values = ts.isArrayLiteralExpression(node) ? node.elements : (node.arguments ?? []);
    uses.push(...values.filter((value) => ts.isIdentifier(value) && names.has(value.text)));
    node.forEachChild(visit);
  })(file);
  // A local variable may have the name of such a function.
  const copy = (name) => `(typeof ${name} === "function" ? new Proxy(${name}, {}) : ${name})`;
  const replace = (text, { end, text: name }) => text.slice(0, end - name.length) + copy(name) + text.slice(end);
  return uses.sort((one, other) => other.end - one.end).reduce(replace, source);
}

const inlining = {
  name: "inlining",
  setup: (builder) => builder.onLoad({ filter: /\.js$/ }, async ({ path }) => {
    // Loading `node.js` here would override the field `browser` of `package.json`, which leaves it out.
    if (relative(root, path).startsWith("node_modules") || basename(path) === "node.js") return undefined;
    return { contents: inlineFunctions(await readFile(path, "utf8")) };
  }),
};

/** Returns the minified files by name. Entry points share their modules, so an error's class is the same in each. */
export async function bundle(entryPoints) {
  const options = { bundle: true, splitting: true, minify: true, format: "esm", write: false, outdir: "bundle", entryNames: "[name]" };
  const { outputFiles } = await build({ ...options, entryPoints, absWorkingDir: root, plugins: [inlining] });
  return new Map(outputFiles.map(({ path, text }) => [basename(path), text]));
}
