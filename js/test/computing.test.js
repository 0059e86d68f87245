// Handlers that compute without waiting for anything.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { parseSegment } from "../src/wire/segment.js";
import { made, pair } from "./apps.js";
import { open } from "./page.js";
import { ofType, request, scenario, settled, virtualTime } from "./scenario.js";

/** Computes until it is aborted, or for 2500 steps of 2 ms. It also runs in a page, so it uses nothing from this file. */
async function compute(_, { pausePoint, progress }) {
  let hasTimerFired = false;
  setTimeout(() => (hasTimerFired = true));
  for (let step = 0; step < 2500; step++) {
    await pausePoint();
    if (hasTimerFired) progress("computing");
    for (const stepEnd = performance.now() + 2; performance.now() < stepEnd; );
  }
  return "never interrupted";
}

async function abortAtFirstUpdate(link) {
  const job = link.run("compute");
  assert.equal((await job.next()).value, "computing");
  await job.abort();
  await assert.rejects(job.response(), { kind: "aborted" });
}

test("pause points let timers fire, progress leave and an abort arrive", async () => {
  await abortAtFirstUpdate((await pair({ jobs: { compute } })).link);
});

test("pause points do the same in a browser", async () => {
  const app = made(NApp, "app");
  const linked = new Promise((resolve) => (app.onlink = resolve));
  const script = `import { NApp } from "/node_modules/nacp/nacp.js";
    await new NApp("page", { jobs: { compute: ${compute} } }).connect("app@${await app.listen("ws://127.0.0.1:0")}");`;
  await open(`<script type="module">${script}</script>`, async () => abortAtFirstUpdate(await linked));
});

test("an abort that arrives during the first step stops the job at the next pause point", async () => {
  let steps = 0;
  const step = async (_, { pausePoint }) => {
    while (++steps < 100) {
      if (steps === 1) {
        job.abort();
        // A connection writes at the end of the current tick.
        await new Promise(process.nextTick);
      }
      for (const end = performance.now() + 20; performance.now() < end; );
      await pausePoint();
    }
  };
  const job = (await pair({ jobs: { step } })).link.run("step");
  await assert.rejects(job.response(), { kind: "aborted" });
  assert.equal(steps, 1);
});

test("17.4.4: an item leaves, and timers and I/O get a turn, before its handler computes the next", async (t) => {
  virtualTime(t);
  let [now, hasTurned] = [0, false];
  performance.now.mock.mockImplementation(() => now);
  const { app, connect } = scenario(t);
  const seen = [];
  app.stream("tokens", async function* () {
    for (let n = 0; n < 3; n++) {
      [now, hasTurned] = [now + 20, false];
      setImmediate(() => (hasTurned = true));
      yield n;
      seen.push([parseSegment(ofType(wire, "signal").at(-1).payload).data.at(-1), hasTurned]);
    }
  });
  const wire = await connect();
  request(wire, "NApp.stream", [{ name: "tokens", id: 1, credit: 100 }, {}], { kind: "event" });
  while (seen.length < 3) await settled();
  assert.deepEqual(seen, [[0, true], [1, true], [2, true]]);
});

const loops = {
  "a pause point": (step) => async (_, { pausePoint }) => {
    while (step()) await pausePoint();
  },
  "a generator's yield": (step) => async function* () {
    while (step()) yield null;
  },
};

for (const [name, loop] of Object.entries(loops)) {
  test(`${name} gives way to the event loop once a millisecond, and not more often`, async (t) => {
    virtualTime(t);
    let [steps, hasTurned] = [0, true];
    performance.now.mock.mockImplementation(() => steps / 4);
    const turns = [];
    const step = () => {
      if (hasTurned) {
        turns.push(steps);
        hasTurned = false;
        setImmediate(() => (hasTurned = true));
      }
      return ++steps < 14;
    };
    request(await scenario(t, { jobs: { loop: loop(step) } }).connect(), "loop", {}, { kind: "event" });
    while (steps < 14) await settled();
    assert.deepEqual(turns, [0, 4, 8, 12]);
  });
}
