// Tests `nacp-cli mcp` with both major versions of the official TypeScript SDK.
// `nacp-cli/tests/typed.rs` starts the worker and runs this file.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import process from "node:process";
import { test } from "node:test";

import { Client } from "@modelcontextprotocol/client";
import { TasksClientExtension } from "@modelcontextprotocol/client/ext/tasks";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";
import { Client as Client1 } from "@modelcontextprotocol/sdk/client/index.js";
import { StdioClientTransport as Transport1 } from "@modelcontextprotocol/sdk/client/stdio.js";
import { ToolListChangedNotificationSchema } from "@modelcontextprotocol/sdk/types.js";
import { AjvJsonSchemaValidator } from "@modelcontextprotocol/sdk/validation/ajv";

const [command, target] = process.argv.slice(2);
const server = { command, args: ["mcp", target] };
const info = { name: "test", version: "1" };
const limit = { timeout: 60_000 };
const host = { ip: "::1", ports: { 80: "http" }, extra: [1] };
const hostResult = { ip: "::1", ports: { 80: "http" }, out: [1] };

async function connect(t, major, extensions = []) {
  const versionNegotiation = { mode: { pin: "2026-07-28" } };
  const client = major === 1 ? new Client1(info) : new Client(info, { extensions, versionNegotiation });
  t.after(() => client.close());
  await client.connect(major === 1 ? new Transport1(server) : new StdioClientTransport(server));
  // The SDKs validate results only against schemas that they have listed.
  return { client, tools: (await client.listTools()).tools };
}

for (const major of [1, 2]) {
  test(`SDK ${major}: arguments that match the input schema are accepted`, limit, async (t) => {
    const { client, tools } = await connect(t, major);
    const tree = { Branch: [{ Branch: [{ Leaf: 1 }] }] };
    for (const [name, args, expected] of [
      ["host", host, hostResult],
      ["tree", { argument: tree }, tree],
      ["unit", {}, null],
      ["untyped", { _argument: 7 }, 7],
    ]) {
      const { inputSchema } = tools.find((tool) => tool.name === name);
      assert.equal(new AjvJsonSchemaValidator().getValidator(inputSchema)(args).errorMessage, undefined);
      const { content } = await client.callTool({ name, arguments: args });
      assert.deepEqual(JSON.parse(content[0].text), expected);
    }
  });

  test(`SDK ${major}: progress has a total`, limit, async (t) => {
    const { client } = await connect(t, major);
    const cancel = new AbortController();
    const options = { signal: cancel.signal, onprogress: (update) => cancel.abort(update) };
    const call = { name: "wait", arguments: {} };
    await assert.rejects(major === 1 ? client.callTool(call, undefined, options) : client.callTool(call, options));
    const { progress, total } = cancel.signal.reason;
    assert.deepEqual([progress, total], [2, 5]);
  });

  test(`SDK ${major}: a new handler is announced`, limit, async (t) => {
    const { client } = await connect(t, major);
    const name = randomUUID();
    let notified;
    const method = major === 1 ? ToolListChangedNotificationSchema : "notifications/tools/list_changed";
    client.setNotificationHandler(method, () => notified?.());
    if (major === 2) await client.listen({ toolsListChanged: true });
    // A round trip lets the notification about the first connection pass.
    await client.listTools();
    const changed = new Promise((resolve) => (notified = resolve));
    await client.callTool({ name: "grow", arguments: { argument: name } });
    await changed;
    assert.ok((await client.listTools()).tools.some((tool) => tool.name === name));
  });
}

test("a task has a finite TTL and a readable result", limit, async (t) => {
  const tasks = new TasksClientExtension();
  await connect(t, 2, [tasks]);
  const { task } = await tasks.callTool({ name: "scan", arguments: host });
  const done = await tasks.waitFor(task.taskId, { pollIntervalMs: 50 });
  assert.deepEqual(done.result.structuredContent, hostResult);
  assert.equal(Date.parse(done.createdAt) + done.ttlMs, Date.parse(done.lastUpdatedAt) + 24 * 3_600_000);
});

test("a cancelled task is still cancelled after a restart of the client", limit, async (t) => {
  const [before, after] = [new TasksClientExtension(), new TasksClientExtension()];
  const { client } = await connect(t, 2, [before]);
  const { task } = await before.callTool({ name: "wait", arguments: {} });
  await before.cancel(task.taskId);
  await client.close();
  await connect(t, 2, [after]);
  assert.equal((await after.waitFor(task.taskId, { pollIntervalMs: 50 })).status, "cancelled");
});
