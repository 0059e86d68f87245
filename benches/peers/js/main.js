// Compares the JavaScript package with Socket.IO, NASDK and Rust, over WebSocket on loopback. See ../README.md.

import { execFileSync, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { parseArgs } from "node:util";

import { build } from "esbuild";
import { chromium } from "playwright-core";

import { CELLS } from "./cells.js";

/** @typedef {{ address: string, name: string, seconds: number }} Run */
/** @typedef {{ operations: number, seconds: number }} Result */
/** @typedef {{ measure(run: Run): Promise<Result | undefined>, cpu(): Promise<number> }} Runner `cpu` is in seconds since the start. */
/** @typedef {{ rate: number, cpu: number }} Sample Operations per second, and microseconds of CPU time for each at both ends. */

const { values: options } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "1" },
    rust: { type: "string" },
    cells: { type: "string", default: "" },
    runtimes: { type: "string", default: "node,chromium" },
    systems: { type: "string", default: process.env.NASDK ? "nacp,socketio,nasdk" : "nacp,socketio" },
  },
});
const systems = options.systems.split(",");
await using cleanup = new AsyncDisposableStack();

/** @type {Record<string, (system: string) => Promise<Runner>>} */
const RUNTIMES = { node: startNodeClient, chromium: startPage };

const servers = await Promise.all(systems.map(startServer));
const rust = options.rust === undefined ? undefined : await startRust(options.rust);
const ratios = systems.slice(1).flatMap((peer) => [`rate × ${peer}`, `per CPU × ${peer}`]);
printRow(["cell", "client", `${systems[0]}, per second`, "CPU, µs", ...ratios, "rate × Rust"]);
printRow(["---", "---", ...systems.flatMap(() => ["--:", "--:"]), "--:"]);
for (const runtime of options.runtimes.split(",")) {
  const clients = await Promise.all(systems.map(RUNTIMES[runtime]));
  for (const name of Object.keys(CELLS).filter((each) => new RegExp(options.cells).test(each))) {
    // The first round warms up the compilers.
    await runRound(name, clients, 0);
    const rounds = [];
    const timesRust = [];
    for (let round = 0; round < Number(options.rounds); round++) {
      const samples = await runRound(name, clients, round);
      const { work, width = 1 } = CELLS[name];
      rounds.push(samples);
      if (rust && work && samples[0]) timesRust.push(samples[0].rate / rust(work, width));
    }
    printRow([name, runtime, ...summarize(rounds), spread(timesRust, 2)]);
  }
}

/**
 * Runs a cell on each system, starting with another one in each round.
 * @param {string} name
 * @param {Runner[]} clients
 * @param {number} round
 */
async function runRound(name, clients, round) {
  /** @type {(Sample | undefined)[]} */
  const samples = [];
  for (const index of systems.map((_, turn) => (round + turn) % systems.length)) {
    const [server, client] = [servers[index], clients[index]];
    const cpu = async () => (await server.cpu()) + (await client.cpu());
    const before = await cpu();
    const result = await client.measure({ address: server.address, name, seconds: Number(options.seconds) });
    samples[index] = result && { rate: result.operations / result.seconds, cpu: (1e6 * ((await cpu()) - before)) / result.operations };
  }
  return samples;
}

/**
 * Returns the first system's figures, and then its ratios to each other system within a round. A ratio above 1 is a win.
 * @param {(Sample | undefined)[][]} rounds
 */
function summarize(rounds) {
  return systems.flatMap((_, index) => {
    const pairs = rounds.flatMap(({ 0: own, [index]: peer }) => (own && peer ? [{ own, peer }] : []));
    if (index === 0) return [spread(pairs.map(({ own }) => own.rate), 3), spread(pairs.map(({ own }) => own.cpu), 3)];
    return [spread(pairs.map(({ own, peer }) => own.rate / peer.rate), 2), spread(pairs.map(({ own, peer }) => peer.cpu / own.cpu), 2)];
  });
}

/**
 * Returns the median and the range.
 * @param {number[]} values
 * @param {number} digits
 */
function spread(values, digits) {
  const sorted = values.toSorted((one, other) => one - other).map((value) => value.toLocaleString("en", { maximumSignificantDigits: digits }));
  return sorted.length === 0 ? "" : `${sorted[sorted.length >> 1]} (${sorted[0]}–${sorted.at(-1)})`;
}

/** @param {string[]} columns */
function printRow(columns) {
  console.log(`| ${columns.join(" | ")} |`);
}

/**
 * Starts `process.js`, and returns the function that runs one of its commands.
 * @param {string} module
 * @returns {Promise<(command: string, argument?: unknown) => Promise<any>>}
 */
async function startProcess(module) {
  const child = fork(new URL("process.js", import.meta.url), [module]);
  const exited = new AbortController();
  child.once("exit", () => exited.abort(new Error(`${module} has exited`)));
  cleanup.defer(() => void (child.connected && child.disconnect()));
  const reply = async () => (await once(child, "message", { signal: exited.signal }))[0].result;
  await reply();
  return (command, argument) => (child.send([command, argument]), reply());
}

async function freePort() {
  const { server, port } = await listen();
  await server[Symbol.asyncDispose]();
  return port;
}

/**
 * Starts the server of `../wide`, and returns a function that measures a client's operations per second.
 * @param {string} program
 * @returns {Promise<(work: import("./cells.js").Work, width: number) => number>}
 */
async function startRust(program) {
  const address = `ws://127.0.0.1:${await freePort()}`;
  cleanup.use(spawn(program, ["nacp", address], { stdio: "inherit" }));
  return ({ feature, input, operations }, width) =>
    operations * Number(execFileSync(program, ["measure", address, feature, options.seconds, `${width}`], { input: JSON.stringify(input) }));
}

/** @param {string} system */
async function startServer(system) {
  const ask = await startProcess(`${system}-server`);
  const port = await freePort();
  await ask("serve", port);
  return { address: `ws://127.0.0.1:${port}`, cpu: () => ask("cpu") };
}

/**
 * @param {string} system
 * @returns {Promise<Runner>}
 */
async function startNodeClient(system) {
  const ask = await startProcess(`${system}-client`);
  return { measure: (run) => ask("measure", run), cpu: () => ask("cpu") };
}

/**
 * Gives a system a browser of its own, so that the CPU time of all that browser's processes is the system's.
 * @param {string} system
 * @returns {Promise<Runner>}
 */
async function startPage(system) {
  const { server, port } = await listen();
  cleanup.use(server);
  const browser = cleanup.use(await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium-headless-shell" }));
  const [page, session] = await Promise.all([browser.newPage(), browser.newBrowserCDPSession()]);
  await page.goto(`http://127.0.0.1:${port}`);
  await page.addScriptTag({ content: await bundle(system), type: "module" });
  return {
    measure: (run) => page.evaluate((given) => Reflect.get(globalThis, "measure")(given), run),
    cpu: async () => (await session.send("SystemInfo.getProcessInfo")).processInfo.reduce((sum, { cpuTime }) => sum + cpuTime, 0),
  };
}

/** @param {string} system */
async function bundle(system) {
  const contents = `import { measure } from "./cells.js";
    import { connect } from "./systems/${system}-client.js";
    globalThis.measure = (run) => measure(connect, run);`;
  const nodePaths = process.env.NASDK ? [`${process.env.NASDK}/node_modules`] : [];
  const stdin = { contents, resolveDir: import.meta.dirname };
  return (await build({ stdin, nodePaths, bundle: true, minify: true, format: "esm", write: false })).outputFiles[0].text;
}

/** Serves an empty page on a free port. */
async function listen() {
  const server = createServer((_, response) => response.setHeader("content-type", "text/html").end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { server, port: /** @type {import("node:net").AddressInfo} */ (server.address()).port };
}
