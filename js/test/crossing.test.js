// Two apps introduce themselves through two gateways whose delays differ by seconds (specification, section 9.2).
// Each of the four ways keeps its order and loses nothing. The seed decides when a way delivers, and when `admit` decides.

import assert from "node:assert/strict";
import { test } from "node:test";

import { encode } from "../src/wire/cbor.js";
import { frames } from "../src/wire/frames.js";
import { WireApp, native } from "./apps.js";
import { crash } from "./network.js";
import { range, requestsTo, virtualTime } from "./scenario.js";

const SEEDS = 150;

class Pair {
  handled = [];
  sent = 0;
  /** For each app and gateway: the wire, and what the gateway has yet to relay from it. */
  ways = [];
  verdicts = [];

  constructor(advance, hasPolicy, seed) {
    this.seed = seed;
    this.advance = advance;
    const admit = () => new Promise((resolve) => this.verdicts.push(() => resolve(true)));
    this.a = new WireApp("a", {});
    this.b = new WireApp("b", { abilities: { note: (number) => void this.handled.push(number) }, ...(hasPolicy && { admit }) });
  }

  async connect() {
    for (const gateway of ["g", "h"]) for (const app of [this.a, this.b]) await this.#addWay(app, gateway);
    const reaching = this.a.reach("b");
    await this.flow();
    this.links = [await reaching, this.b.links.get("a")];
  }

  async #addWay(app, gateway) {
    const connecting = app.connect(`${gateway}@${gateway}`);
    const [wire, queue] = [await app.dials(), []];
    await wire.admit(native("1", { isGateway: true }));
    await connecting;
    await this.advance(1);
    wire.answer(requestsTo(wire, "NApp.heartbeat")[0]);
    wire.heard.push = (message) => {
      if (message.to !== gateway) queue.push(message);
      else if (message.type === "request") queueMicrotask(() => wire.answer(message));
    };
    this.ways.push({ wire, queue });
  }

  async deliver(way, most = Infinity) {
    for (const message of this.ways[way].queue.splice(0, most)) {
      for (const frame of frames(encode(message), 1 << 20)) this.ways[way ^ 1].wire.onframe(frame);
      await this.advance(0);
    }
  }

  async admit() {
    this.verdicts.shift()?.();
    await this.advance(0);
  }

  async send() {
    this.links[0].request("note", this.sent++).catch(() => {});
    await this.advance(0);
  }

  /** Delivers and admits until nothing is left. */
  async flow() {
    for (let round = 0; this.verdicts.length > 0 || this.ways.some(({ queue }) => queue.length > 0); round++) {
      assert.ok(round < 100, `seed ${this.seed}: introductions never end`);
      await this.admit();
      for (const way of range(4)) await this.deliver(way);
    }
  }
}

async function run(pair) {
  const { seed } = pair;
  let state = Math.imul(seed, 2654435761);
  const roll = (sides) => ((state = Math.imul(state, 1664525) + 1013904223) >>> 10) % sides;
  await pair.connect();
  for (const link of pair.links.slice(roll(4) === 0 ? 1 : 0)) link.lose("disconnected");
  await pair.advance(0);
  const steps = [() => pair.deliver(roll(4)), () => pair.deliver(roll(4), 1), () => pair.send(), () => pair.admit(), () => pair.advance(700)];
  for (let step = 0; step < 30; step++) await steps[roll(steps.length)]();
  await pair.flow();
  const routes = pair.links.filter(({ state }) => state === "online").map(({ via }) => via);
  assert.equal(routes[0], routes.at(-1), `seed ${seed}: the routes differ`);
  await pair.send();
  for (let second = 0; second < 30; second++) {
    await pair.flow();
    await pair.advance(1000);
  }
  assert.deepEqual(pair.handled, range(pair.sent), `seed ${seed}: not handled once and in order`);
}

for (const hasPolicy of [false, true]) {
  test(`9.2: messages keep their order while introductions cross ${hasPolicy ? "under" : "without"} a policy`, async (t) => {
    const advance = virtualTime(t);
    for (const seed of range(SEEDS)) {
      const pair = new Pair(advance, hasPolicy, seed);
      await run(pair).finally(() => [pair.a, pair.b].forEach(crash));
    }
  });
}
