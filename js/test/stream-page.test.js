// Both ends of streams in Chromium.

import assert from "node:assert/strict";
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { member, tempFolder } from "./network.js";
import { open } from "./page.js";

test("a page uploads a Blob, reads it back across a reconnect, and serves streams itself", async (t) => {
  const worker = await member(t, undefined, "worker");
  worker.stream("cat", async function* (_, { input, link }) {
    yield (await input.next()).value;
    link.channel.close();
    yield* input;
  }, { takesInput: true });
  const address = await worker.listen("ws://127.0.0.1:0");
  await open("<!doctype html>", async (page) => {
    const echoed = await page.evaluate(async (address) => {
      const { NApp } = await import("/node_modules/nacp/nacp.js");
      const app = new NApp("page");
      app.stream("cat", (_, { input }) => input, { takesInput: true });
      globalThis.cancelled = new Promise((resolve) => {
        app.stream("ones", () => new ReadableStream({ pull: (controller) => controller.enqueue(1), cancel: resolve }));
      });
      const link = await app.connect(address);
      const text = Array.from({ length: 300_000 }, (_, n) => n).join();
      const chunks = [];
      for await (const chunk of link.stream("cat", {}, { input: new Blob([text]).stream() })) chunks.push(chunk);
      return { isSame: (await new Blob(chunks).text()) === text, resumed: link.resumed };
    }, address);
    assert.deepEqual(echoed, { isSame: true, resumed: true });
    const link = worker.links.get("page");
    assert.deepEqual(await Array.fromAsync(link.stream("cat", {}, { input: [1, "two"] })), [1, "two"]);
    for await (const item of link.stream("ones")) if (item === 1) break;
    await page.evaluate(() => globalThis.cancelled);
  });
});

test("a page's upload fails if its stream was cancelled or consumed, but not if that is empty", async (t) => {
  const worker = await member(t, undefined, "worker");
  worker.stream("size", async (_, { input }) => Buffer.concat(await Array.fromAsync(input)).length, { takesInput: true });
  const address = await worker.listen("ws://127.0.0.1:0");
  await open("<!doctype html>", async (page) => {
    const outcomes = await page.evaluate(async (address) => {
      const { NApp } = await import("/node_modules/nacp/nacp.js");
      const link = await new NApp("page").connect(address);
      const [whole, cancelled, consumed] = [(await fetch("/")).body, (await fetch("/")).body, new Blob(["a"]).stream()];
      await Promise.all([cancelled.cancel(), consumed.pipeTo(new WritableStream())]);
      const empty = [new Blob([]).stream(), new Response("").body, new ReadableStream({ start: (controller) => controller.close() })];
      return Promise.all([whole, cancelled, consumed, ...empty].map((input) => link.stream("size", {}, { input }).response().catch(({ kind }) => kind)));
    }, address);
    assert.deepEqual(outcomes, [15, "incomplete", "incomplete", 0, 0, 0]);
  });
});

test("a page uploads a chosen file, also one of another frame, and fails if that has been deleted or changed", async (t) => {
  const worker = await member(t, undefined, "worker", { limits: { maxMessageBytes: 20_000 } });
  worker.stream("size", async (_, { input }) => Buffer.concat(await Array.fromAsync(input)).length, { takesInput: true });
  const [address, folder] = [await worker.listen("ws://127.0.0.1:0"), await tempFolder(t)];
  const paths = ["whole", "empty", "deleted", "changed"].map((name) => join(folder, name));
  await Promise.all(paths.map((path) => writeFile(path, new Uint8Array(path === paths[1] ? 0 : 1e6))));
  await open("<!doctype html><input type=file multiple><iframe></iframe>", async (page) => {
    await page.setInputFiles("input", paths);
    await page.evaluate(() => globalThis.document.querySelector("input").files[3].size);
    await Promise.all([rm(paths[2]), writeFile(paths[3], "shorter")]);
    const outcomes = await page.evaluate(async (address) => {
      const { connect, uploadMethod } = await import("/node_modules/nacp/client.js");
      const upload = uploadMethod(connect(`worker@${address}`), "size");
      const files = [...globalThis.document.querySelector("input").files, new globalThis.frames[0].File(["abc"], "framed")];
      return Promise.all(files.map(async (file) => {
        let last = null;
        return [await upload(file, { onuploaded: (count) => (last = count) }).catch(({ name }) => name), last];
      }));
    }, address);
    assert.deepEqual(outcomes, [[1e6, 1e6], [0, null], ["NotFoundError", null], ["NotReadableError", null], [3, 3]]);
  });
});
