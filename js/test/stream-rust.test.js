// Streams between this package and `nacp-cli`.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { test } from "node:test";

import { cli } from "./cli.js";
import { gateway, member, run, server } from "./network.js";

/** Items below a segment, above one, and above the first window. */
const CHUNKS = Array.from({ length: 60 }, (_, n) => randomBytes([1, 64, 5000, 70_000, 300_000][n % 5]));
const checksum = (chunks) => createHash("sha256").update(Buffer.concat(chunks)).digest("hex");

/** Passes items on, and closes a link's connection after every 1.5 MB. */
async function* cutting(items, link) {
  let bytes = 0;
  for await (const item of items) {
    yield item;
    if ((bytes += item.length) < 1_500_000) continue;
    bytes = 0;
    link.channel?.close();
  }
}

async function rustWorker(t, scheme) {
  const worker = await server(t, (address) => ["serve", address], scheme);
  return { worker, link: await (await member(t)).connect(worker.target) };
}

/** Runs `nacp-cli call --pipe` against a handler. */
async function pipe(t, handler, chunks) {
  const worker = await member(t, undefined, "worker");
  worker.stream("work", handler, { takesInput: true });
  const child = spawn(cli, ["call", `worker@${await worker.listen("127.0.0.1:0")}`, "work", "--pipe"]);
  t.after(() => child.kill("SIGKILL"));
  child.stdin.on("error", () => {}).end(Buffer.concat(chunks));
  const [output, errors, [code]] = await Promise.all([Array.fromAsync(child.stdout), Array.fromAsync(child.stderr), once(child, "close")]);
  return { output, errors: errors.join(""), code };
}

for (const scheme of ["", "ws://"]) {
  test(`a Rust handler returns each item once and in order across cuts of ${scheme || "TCP"}`, async (t) => {
    const { link } = await rustWorker(t, scheme);
    const output = await Array.fromAsync(cutting(link.stream("cat", {}, { input: CHUNKS }), link));
    assert.deepEqual(output.map(({ length }) => length), CHUNKS.map(({ length }) => length));
    assert.deepEqual([checksum(output), link.resumed], [checksum(CHUNKS), true]);
    assert.deepEqual(await Array.fromAsync(link.stream("cat", {}, { input: [] })), []);
  });
}

test("17.1.4: a Rust worker refuses what does not fit its handlers", async (t) => {
  const { link } = await rustWorker(t);
  await assert.rejects(link.stream("countdown").response(), { kind: "unsupported" });
  await assert.rejects(link.run("cat").response(), { kind: "unsupported" });
  await assert.rejects(link.stream("missing").response(), { kind: "not-found" });
});

test("17.5: a reset, a stop, an abort and a restart each end a Rust handler's job", async (t) => {
  const { worker, link } = await rustWorker(t);
  const failing = function* () {
    yield Uint8Array.of(1);
    throw new Error("disk");
  };
  const endless = function* () {
    for (;;) yield CHUNKS[2];
  };
  const started = async (source) => {
    const job = link.stream("cat", {}, { input: source() });
    assert.equal((await job[Symbol.asyncIterator]().next()).done, false);
    return job;
  };
  await assert.rejects(Array.fromAsync(await started(failing)), { message: "disk" });
  const [stopped, aborted, lost] = await Promise.all([endless, endless, endless].map(started));
  await stopped[Symbol.asyncIterator]().return();
  await assert.rejects(stopped.response(), { reason: "processor-failed" });
  await aborted.abort();
  await assert.rejects(aborted.response(), { kind: "aborted" });
  await worker.kill();
  await worker.restart();
  await assert.rejects(Array.fromAsync(lost), { reason: "session-lost" });
});

test("a Rust caller pipes bytes through a handler across cuts", async (t) => {
  const { output, errors, code } = await pipe(t, (_, { input, link }) => cutting(input, link), CHUNKS);
  assert.equal(code, 0, errors);
  assert.equal(checksum(output), checksum(CHUNKS));
});

test("17.5.2: a Rust caller receives a handler's items, and then its failure", async (t) => {
  const { output, errors, code } = await pipe(t, async function* () {
    yield Buffer.from("first");
    throw new Error("on purpose");
  }, CHUNKS);
  assert.deepEqual([output.join(""), code], ["first", 1]);
  assert.match(errors, /on purpose/);
});

test("17.1.6: a plain Rust caller reads the output as parts", async (t) => {
  const worker = await member(t, undefined, "worker");
  worker.stream("rows", function* () {
    yield* [1, 2];
    return 3;
  });
  assert.equal(await run("call", `worker@${await worker.listen("127.0.0.1:0")}`, "rows"), "1\n2\n3\n");
});

test("streams pass a Rust gateway across cuts", async (t) => {
  const { target } = await gateway(t);
  const [worker, caller] = [await member(t, target, "worker"), await member(t, target, "caller")];
  worker.stream("cat", (_, { input }) => input, { takesInput: true });
  const job = (await caller.reach("worker")).stream("cat", {}, { input: CHUNKS });
  assert.equal(checksum(await Array.fromAsync(cutting(job, caller.links.get("gateway")))), checksum(CHUNKS));
});

test("17.9: a watch through a Rust gateway moves to its server's successor", async (t) => {
  const { target } = await gateway(t);
  const serve = async (level) => {
    const app = await member(t, undefined, "control");
    app.stream("level", () => new ReadableStream({ start: (controller) => controller.enqueue(level) }));
    await app.connect(target);
    return app;
  };
  const first = await serve(1);
  const watch = (await (await member(t, target)).reach("control")).watch("level");
  assert.equal(await watch.recv(), 1);
  await first.close();
  await serve(2);
  assert.deepEqual([await watch.recv(), watch.isConnected], [2, true]);
});
