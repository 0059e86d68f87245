// The test files, by whether they need Chromium.

import { readFileSync, readdirSync } from "node:fs";

const all = readdirSync(new URL(".", import.meta.url)).filter((name) => name.endsWith(".test.js"));

export const withBrowser = all.filter((name) => /"\.\/(browser|page)\.js"/.test(readFileSync(new URL(name, import.meta.url), "utf8")));
export const withoutBrowser = all.filter((name) => !withBrowser.includes(name));
