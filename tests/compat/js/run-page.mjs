// Runs `page.ts` with a release's generated client and any copy of the package: `node run-page.mjs RELEASE PACKAGE FOLDER URL USER`
//
// It installs them in the empty folder, and prints the URL. Then it reads one command per line, and replies with one line.

import fs from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

const [release, source, folder, url, user] = process.argv.slice(2);
// A release's tree has no `node_modules`, so esbuild and `ws` are those of the checkout.
const require = createRequire(new URL("../../../js/", import.meta.url));
const { transformSync } = require("esbuild");

/** Copies what npm would publish. Through a link, the package would look for `ws` beside its source. */
function install() {
  const { files } = JSON.parse(fs.readFileSync(path.join(source, "package.json"), "utf8"));
  for (const name of ["package.json", ...files.filter((name) => !name.startsWith("LICENSE"))]) {
    fs.cpSync(path.join(source, name), path.join(folder, "node_modules/nacp", name), { recursive: true });
  }
  fs.symlinkSync(path.dirname(require.resolve("ws/package.json")), path.join(folder, "node_modules/ws"), "junction");
  fs.writeFileSync(path.join(folder, "package.json"), '{ "type": "module" }');
}

function transpile(file) {
  const output = path.join(folder, `${path.basename(file, ".ts")}.js`);
  fs.writeFileSync(output, transformSync(fs.readFileSync(new URL(file, import.meta.url), "utf8"), { loader: "ts" }).code);
  return pathToFileURL(output);
}

install();
transpile(`${release}/notes.ts`);
const { open } = await import(transpile("page.ts"));
const commands = open(url, user);
console.log(url);
for await (const line of createInterface(process.stdin)) {
  const [command, ...words] = line.split(" ");
  console.log(await commands[command](words.join(" ")).catch((error) => `error: ${error.message}`));
}
// The connection would keep dialling.
process.exit();
