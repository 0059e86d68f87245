// `nacp-cli mcp` with the client of another implementation of the Model Context Protocol.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { Client } from "@modelcontextprotocol/client";
import { TasksClientExtension } from "@modelcontextprotocol/client/ext/tasks";
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio";

import { NApp } from "../nacp.js";
import { cli, kill, killAll, start } from "./cli.js";
import { eventually, member } from "./network.js";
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
async function assistant(extensions = [], target = studio.line) {
  const client = new Client({ name: "test", version: "1" }, { extensions });
  const transport = new StdioClientTransport({ command: cli, args: ["mcp", target], stderr: "ignore" });
  await client.connect(transport);
  assistants.push(client);
  return client;
}

const jobs = () => owner.request("NApp.jobs", null);

/** Waits until no job runs. */
async function idle() {
  while ((await jobs()).length > 0) await new Promise((resolve) => setTimeout(resolve, 20));
}

/** Starts an app whose job `count` takes its next step only when the test calls `step`. A second run would add to its result. */
async function counter(t) {
  let counted = 0;
  let proceed;
  async function count({ steps }, { progress }) {
    for (const size of steps) {
      progress({ counted });
      await new Promise((resolve) => (proceed = resolve));
      counted += size;
    }
    return { counted };
  }
  const worker = await member(t, undefined, "counter", { jobs: { count } });
  return { target: `counter@${await worker.listen("127.0.0.1:0")}`, step: () => proceed() };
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

test("a job tells its progress", async (t) => {
  // The SDK drops a report that it reads together with the result.
  const { target, step } = await counter(t);
  const client = await assistant([], target);
  const reports = [];
  const onprogress = ({ message }) => {
    reports.push(JSON.parse(message).counted);
    step();
  };
  const done = await client.callTool({ name: "count", arguments: { steps: [1, 1, 1] } }, { onprogress });
  assert.deepEqual([reports, done.structuredContent], [[0, 1, 2], { counted: 3 }]);
  await client.close();
});

test("a job is aborted when the call is cancelled", async () => {
  const client = await assistant();
  const cancelled = new AbortController();
  const call = client.callTool(
    { name: "countdown", arguments: { from: 10_000, ms: 10 } },
    { signal: cancelled.signal, onprogress: () => cancelled.abort() },
  );
  await assert.rejects(call);
  await idle();
  await client.close();
});

test("to a client that knows tasks a job is one, and survives its restart", async (t) => {
  const { target, step } = await counter(t);
  let tasks = new TasksClientExtension();
  let client = await assistant([tasks], target);
  const { kind, task } = await tasks.callTool({ name: "count", arguments: { steps: [10, 20, 30, 40] } });
  assert.equal(kind, "task");
  const reports = (counted) => eventually(async () => (await tasks.get(task.taskId)).statusMessage === JSON.stringify({ counted }));
  await reports(0);
  await client.close();
  step();

  tasks = new TasksClientExtension();
  client = await assistant([tasks], target);
  for (const counted of [10, 30, 60]) {
    await reports(counted);
    step();
  }
  const done = await tasks.waitFor(task.taskId, { pollIntervalMs: 50 });
  assert.deepEqual([done.status, done.result.structuredContent], ["completed", { counted: 100 }]);
  await client.close();
});

test("cancelling a task aborts its job", async () => {
  const tasks = new TasksClientExtension();
  const client = await assistant([tasks]);
  const { task } = await tasks.callTool({ name: "countdown", arguments: { from: 10_000, ms: 10 } });
  await tasks.cancel(task.taskId);
  assert.equal((await tasks.waitFor(task.taskId, { pollIntervalMs: 50 })).status, "cancelled");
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
