// Streams over a long path, in virtual time (specification, sections 17.3 to 17.5).

import assert from "node:assert/strict";
import { test } from "node:test";

import { Distance } from "./simulation/distance.js";
import { resume } from "../nacp.js";

const [KIB, MIB] = [1 << 10, 1 << 20];
const CHUNK = 32 * KIB;
const ROUND_TRIP = 100;

const itemsOf = ({ count, size }) => Array(count).fill(new Uint8Array(size)).values();

function serve(worker) {
  worker.ability("ping", () => null);
  worker.stream("download", itemsOf);
  worker.stream("upload", async (_, { input }) => {
    while (!(await input.next()).done);
  }, { takesInput: true });
}

/** Runs `use` with a link. It also gets a function that returns the round trips of a task. */
function over(path, use) {
  const roundTripsOf = async (task) => {
    const startedAt = performance.now();
    await task();
    return (performance.now() - startedAt) / ROUND_TRIP;
  };
  return new Distance({ roundTrip: ROUND_TRIP, ...path }).run(serve, (link) => use(link, roundTripsOf));
}

async function download(link, count, size, onitem = () => {}) {
  let bytes = 0;
  for await (const item of link.stream("download", { count, size })) {
    bytes += item.length;
    onitem();
  }
  assert.equal(bytes, count * size);
}

const upload = (link, count, size) => link.stream("upload", {}, { input: itemsOf({ count, size }) }).response();

test("17.5.2: 200 rows are read to their end in one round trip", async () => {
  assert.equal(await over({}, (link, roundTripsOf) => roundTripsOf(() => download(link, 200, 100))), 1);
});

test("17.3.2: 1 MiB takes two round trips on a new link, and one after the link has carried 16 MiB", async () => {
  const mebibyte = (link, roundTripsOf) => roundTripsOf(() => download(link, MIB / CHUNK, CHUNK));
  const onUsedLink = (link, roundTripsOf) => download(link, (16 * MIB) / CHUNK, CHUNK).then(() => mebibyte(link, roundTripsOf));
  assert.deepEqual([await over({}, mebibyte), await over({}, onUsedLink)], [2, 1]);
});

test("17.3.2: after two rounds, each round trip carries the window, less 1/32", async () => {
  const window = 2 * MIB;
  const rounds = await over({ limits: { streamWindow: window } }, async (link) => {
    const [startedAt, items] = [performance.now(), Array(7).fill(0)];
    await download(link, (9 * MIB) / CHUNK, CHUNK, () => (items[(performance.now() - startedAt) / ROUND_TRIP - 1] += 1));
    return items;
  });
  assert.deepEqual(rounds.slice(0, 6), [1, 31, 63, 62, 62, 62]);
});

for (const transfer of [download, upload]) {
  test(`17.4.3: a call beside a saturating ${transfer.name} at 10 Mbit/s takes at most three round trips`, async () => {
    const [rate, count] = [1250, 128];
    const { calls, duration } = await over({ rate }, async (link, roundTripsOf) => {
      const outcome = { calls: [] };
      const transferring = roundTripsOf(() => transfer(link, count, CHUNK)).then((duration) => (outcome.duration = duration));
      const isPending = async () => (await Promise.race([transferring, "pending"])) === "pending";
      while (await isPending()) outcome.calls.push(await roundTripsOf(() => link.request("ping")));
      return outcome;
    });
    assert.ok(Math.max(...calls) <= 3, `the calls took ${calls} round trips`);
    const idle = duration - (count * CHUNK) / rate / ROUND_TRIP;
    assert.ok(idle <= 4, `the path was idle for ${idle} round trips`);
  });
}

test("17.10: a resumed download of 10,000 small items takes as long as a plain one", async () => {
  const serve = (worker) => worker.stream("tokens", () => Array.from({ length: 10_000 }, (_, cursor) => ({ cursor, text: "word" })).values());
  const measure = (open) => new Distance({ roundTrip: ROUND_TRIP }).run(serve, async (link) => {
    const startedAt = performance.now();
    let count = 0;
    for await (const { cursor } of open(link)) assert.equal(cursor, count++);
    return [count, performance.now() - startedAt];
  });
  const plain = await measure((link) => link.stream("tokens"));
  assert.deepEqual([plain, await measure((link) => resume(() => link.stream("tokens")))], Array(2).fill([10_000, 2 * ROUND_TRIP]));
});
