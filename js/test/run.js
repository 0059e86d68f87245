// `npm test`. Arguments go to `node --test`. Each test file also runs by itself.

import { spawnSync } from "node:child_process";

import { withoutBrowser } from "./files.js";

const files = ["browser-suite.js", ...withoutBrowser].map((name) => `test/${name}`);
const flags = ["--test", "--test-concurrency=3", "--test-reporter=tap", ...process.argv.slice(2)];
// Every process would parse these certificates at start-up, and no test needs them.
const env = { ...process.env, NODE_EXTRA_CA_CERTS: undefined };
process.exitCode = spawnSync(process.execPath, [...flags, ...files], { cwd: new URL("..", import.meta.url), env, stdio: "inherit" }).status ?? 1;
