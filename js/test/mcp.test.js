// `nacp-cli mcp` with the client of another implementation of the Model Context Protocol.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { Client } from "@modelcontextprotocol/client";
import { TasksClientExtension } from "@modelcontextprotocol/client/ext/tasks";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";

import { NApp } from "../nacp.js";
import { cli, kill, killAll, start } from "./cli.js";
import { reservedAddress } from "./port.js";

const app = new NApp("owner");
let studio;
let owner;

before(async () => {
  studio = await start("serve", await reservedAddress(), "--as", "studio");
  owner = await app.connect(studio.line);
});

const assistants = [];

after(async () => {
  await app.close();
  killAll();
  await Promise.all(assistants.map((client) => client.close()));
});

/** An assistant that has just been started. */
async function assistant(extensions = []) {
  const client = new Client({ name: "test", version: "1" }, { extensions });
  const transport = new StdioClientTransport({ command: cli, args: ["mcp", studio.line], stderr: "ignore" });
  await client.connect(transport);
  assistants.push(client);
  return client;
}

const jobs = () => owner.request("NApp.jobs", null);

/** Waits until no job runs. */
async function idle() {
  while ((await jobs()).length > 0) await new Promise((resolve) => setTimeout(resolve, 20));
}

test("what an app offers are tools with its schemas", async () => {
  const client = await assistant();
  const { tools } = await client.listTools();
  const add = tools.find(({ name }) => name === "add");
  assert.equal(add.description, "adds a and b");
  assert.deepEqual(add.inputSchema.required, ["a", "b"]);
  const sum = await client.callTool({ name: "add", arguments: { a: 1, b: 2 } });
  assert.deepEqual(sum.content, [{ type: "text", text: "3" }]);
  const failed = await client.callTool({ name: "fail", arguments: { error: "on purpose" } });
  assert.equal(failed.isError, true);
  assert.match(failed.content[0].text, /on purpose/);
  await assert.rejects(client.callTool({ name: "nothing", arguments: {} }), /nothing/);
  await client.close();
});

test("a job tells its progress, and is aborted when the call is cancelled", async () => {
  const client = await assistant();
  const reports = [];
  const onprogress = ({ message }) => reports.push(JSON.parse(message).left);
  const done = await client.callTool({ name: "countdown", arguments: { from: 3, ms: 10 } }, { onprogress });
  assert.deepEqual(done.structuredContent, { counted: 3 });
  assert.deepEqual(reports, [3, 2, 1, 0]);

  const cancelled = new AbortController();
  const call = client.callTool(
    { name: "countdown", arguments: { from: 10_000, ms: 10 } },
    { signal: cancelled.signal, onprogress: () => cancelled.abort() },
  );
  await assert.rejects(call);
  await idle();
  await client.close();
});

test("to a client that knows tasks a job is one, and survives its restart", async () => {
  let tasks = new TasksClientExtension();
  let client = await assistant([tasks]);
  const { kind, task } = await tasks.callTool({ name: "countdown", arguments: { from: 1e6, ms: 10 } });
  assert.equal(kind, "task");
  await client.close();
  const running = await jobs();
  assert.equal(running.length, 1);

  tasks = new TasksClientExtension();
  client = await assistant([tasks]);
  const reports = new Set();
  let ending;
  const onUpdate = ({ statusMessage }) => {
    if (statusMessage?.includes("left")) reports.add(statusMessage);
    if (reports.size === 3) ending ??= owner.join("countdown", running[0].key).signal(0);
  };
  const done = await tasks.waitFor(task.taskId, { onUpdate, pollIntervalMs: 50 });
  assert.equal(done.status, "completed");
  await ending;
  assert.deepEqual(done.result.structuredContent, await owner.join("countdown", running[0].key).response());

  const { task: other } = await tasks.callTool({ name: "countdown", arguments: { from: 10_000, ms: 10 } });
  await tasks.cancel(other.taskId);
  assert.equal((await tasks.waitFor(other.taskId, { pollIntervalMs: 50 })).status, "cancelled");
  await idle();
  await assert.rejects(tasks.get("nobody knows it"), /no such task/);
  await client.close();
});

test("a task that its app has forgotten is none, and does not start again", async () => {
  const tasks = new TasksClientExtension();
  let client = await assistant([tasks]);
  const { task } = await tasks.callTool({ name: "countdown", arguments: { from: 10_000, ms: 10 } });
  await client.close();
  await kill(studio.child);

  const later = new TasksClientExtension();
  client = await assistant([later]);
  const away = await later.get(task.taskId);
  assert.deepEqual([away.status, away.statusMessage], ["working", "the task's app is unreachable"]);
  studio = await start("serve", studio.line.split("@")[1], "--as", "studio");
  const forgotten = async () => {
    for (;;) await later.get(task.taskId);
  };
  await assert.rejects(forgotten(), /no such task/);
  await owner.online();
  assert.deepEqual(await jobs(), []);
  await client.close();
});
