// A mistyped option is a `TypeError`, since ignoring it would change what the call does.

import assert from "node:assert/strict";
import { test } from "node:test";

import { connect as connectPage } from "../client.js";
import { NApp } from "../nacp.js";
import { request, responseTo, scenario } from "./scenario.js";

const TYPO = { timeot: 1 };
const UNKNOWN = { name: "TypeError", message: /^unknown [a-zA-Z ]+ `timeot`: expected one of / };
const JOB = { id: "1", name: "train", key: "k" };
const handler = () => {};

const CALLS = {
  "new NApp": () => new NApp("app", TYPO),
  "new NApp, in `tls`": () => new NApp("app", { tls: TYPO }),
  job: ({ app }) => app.job("train", handler, TYPO),
  "stream of an app": ({ app }) => app.stream("train", handler, TYPO),
  connect: ({ app }) => app.connect("peer@127.0.0.1:1", TYPO),
  reach: ({ app }) => app.reach("peer", TYPO),
  drain: ({ app }) => app.drain(TYPO),
  request: ({ link }) => link.request("add", {}, TYPO),
  run: ({ link }) => link.run("train", {}, TYPO),
  stream: ({ link }) => link.stream("train", {}, TYPO),
  watch: ({ link }) => link.watch("level", {}, TYPO),
  join: ({ link }) => link.join("train", "k", TYPO),
  subscribe: ({ link }) => link.subscribe("clock:*", TYPO),
  introduce: ({ link }) => link.introduce(TYPO),
  members: ({ link }) => link.members(TYPO),
  jobs: ({ link }) => link.jobs(TYPO),
  status: ({ link }) => link.status("train", "k", TYPO),
  steer: ({ link }) => link.steer(JOB, "pause", TYPO),
  controlJob: ({ link }) => link.controlJob(JOB, "pause", TYPO),
  enqueue: ({ link }) => link.enqueue("train", {}, { key: "k", ...TYPO }),
  history: ({ link }) => link.history({}, TYPO).next(),
  "history, in the query": ({ link }) => link.history(TYPO).next(),
  log: ({ link }) => link.log(JOB, TYPO),
  retry: ({ link }) => link.retry(JOB, TYPO),
  queues: ({ link }) => link.queues(TYPO),
};

for (const [name, call] of Object.entries(CALLS)) {
  test(`an unknown option is refused before anything is sent: ${name}`, { timeout: 30_000 }, async (t) => {
    const { app, connect } = scenario(t);
    const wire = await connect();
    wire.heard.length = 0;
    await assert.rejects(async () => call({ app, link: app.links.get("peer") }), UNKNOWN);
    assert.deepEqual([wire.heard, app.decl.events, app.isClosed], [[], [], false]);
  });
}

test("an ability takes a description, and no options", (t) => {
  const { app } = scenario(t);
  const expected = new TypeError("the description of an ability must be a string: only jobs take options");
  assert.throws(() => app.ability("add", handler, { atMost: 2 }), expected);
  app.ability("add", handler);
  app.ability("sub", handler, "subtracts");
  assert.deepEqual(app.decl.abilities, [{ name: "add", description: "add" }, { name: "sub", description: "subtracts" }]);
});

test("a page's connection takes every time that it declares, and its `join` refuses an unknown option", async () => {
  const times = { grace: 1, ackTimeout: 1, heartbeatInterval: 1, connectTimeout: 1, responseTimeout: 1, maxReconnectDelay: 1 };
  const connection = connectPage("/nacp", times);
  await assert.rejects(connection.join("train", "k", { timeout: 1 }).response(), { reason: "no-origin" });
  assert.throws(() => connection.join("train", "k", TYPO), UNKNOWN);
  await connection.close();
});

for (const [option, values] of [["timeout", ["5000", NaN]], ["key", ["", 0, 7]], ["idempotent", ["false"]]]) {
  test(`a \`${option}\` that would be ignored or misread is refused before anything is sent`, async (t) => {
    const { app, connect } = scenario(t);
    const wire = await connect();
    wire.heard.length = 0;
    for (const value of values) {
      assert.throws(() => app.links.get("peer").run("train", {}, { [option]: value }), { name: "TypeError", message: new RegExp(`^\`${option}\` must be`) });
    }
    assert.deepEqual(wire.heard, []);
  });
}

test("an error whose message ends inside a character still reaches the caller", async (t) => {
  const wire = await scenario(t, { abilities: { fail: () => Promise.reject("a😀".slice(0, 2)) } }).connect();
  assert.equal((await responseTo(wire, request(wire, "fail"))).payload.error, "a\ufffd");
});
