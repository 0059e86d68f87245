// A NASDK app for `nasdk.test.js`, which evaluates this file in NASDK's folder, so that the imports resolve there.
// Its argument is JSON: `{ id, listen?, dial?, opt? }`. It prints a line when it is ready, and ends when its input does.

import { setTimeout as sleep } from "node:timers/promises";

import TcpClient from "@nyirusu/nact-tcp-client";
import TcpServer from "@nyirusu/nact-tcp-server";
import WebClient from "@nyirusu/nact-websocket-client";
import WebServer from "@nyirusu/nact-websocket-server";
import { NACAB, NACEB, NApp } from "@nyirusu/nasdk";
import { TERMINAL } from "@nyirusu/nasdk/NACEB";

const { id, listen, dial, opt } = JSON.parse(process.argv.at(-1));

function transport(address) {
  const { hostname: host, port } = new URL(address.startsWith("ws:") ? address : `tcp://${address}`);
  return { type: address.startsWith("ws:") ? "websocket" : "tcp", provider: { host, port: Number(port), url: address } };
}

const app = new NApp({ id, opt, server: listen ? [transport(listen)] : [] });
for (const Provider of [TcpClient, TcpServer, WebClient, WebServer]) app.nact.use(new Provider());

const nested = (depth) => (depth === 0 ? 0 : [nested(depth - 1)]);
const call = (to, target, payload) => app.request(to, { kind: "ability", target, payload }).response.then((it) => it.payload, (error) => error.message);
let blocks = 0;

const abilities = new NACAB();
for (const [name, execute] of Object.entries({
  echo: (value) => value,
  nested,
  zeros: (length) => Buffer.alloc(length),
  /** Blocks the event loop, and returns how often it has. */
  block(time) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, time);
    return ++blocks;
  },
  emit: (count) => Array.from({ length: count }, (_, n) => app.bus.emit("tick", { n })).length,
  /** The others make this app the caller. */
  call: ({ to, name, depth, argument }) => call(to, name, argument ?? nested(depth)),
  async flood({ to, count }) {
    const echoes = await Promise.all(Array.from({ length: count }, (_, n) => call(to, "echo", { n })));
    return echoes.filter((echo, n) => echo.n === n).length;
  },
  async hear({ to, count }) {
    const heard = Promise.withResolvers();
    let left = count;
    await app.subscribe(to, "tick", () => --left === 0 && heard.resolve(count)).response;
    await call(to, "emit", count);
    return heard.promise;
  },
})) abilities.register({ name, execute });
app.bindProcessor("ability", abilities.nacpAdaptor);

/** The job `repeat` reports once, and returns its first signal. */
const pipeline = {
  name: "repeat",
  next(result) {
    if (this.state.isStarted) return { task: TERMINAL, input: result };
    this.state.isStarted = true;
    return { task: "await", input: {} };
  },
  onNormalSIG({ payload }) {
    this.state.signal ??= payload;
  },
};
const task = {
  name: "await",
  async execute() {
    this.processingResultReport("waiting");
    while (!this.pipeline.state.signal) await sleep(5);
    return this.pipeline.state.signal;
  },
};
const eventAlias = [{ eventName: "repeat", pipelineName: "repeat" }];
app.bindProcessor("event", new NACEB({ pipelineHandlers: [pipeline], taskHandlers: [task], eventAlias }).nacpAdaptor);

await app.start();
if (dial) await app.connect(dial.split("@")[0], transport(dial.split("@")[1]));
console.log("ready");
process.stdin.on("end", () => process.exit()).resume();
