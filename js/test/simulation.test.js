// The link and the dialler in virtual time. `NACP_SIM_SEEDS` sets the number of seeds, and `NACP_SIM_SEED` runs only that one.
// A failure prints its seed, the shrunken plan and the trace.

import assert from "node:assert/strict";
import { test } from "node:test";

import fc from "fast-check";

import { plans } from "./simulation/plan.js";
import { World } from "./simulation/world.js";

const { NACP_SIM_SEED, NACP_SIM_SEEDS = 50 } = process.env;
const seeds = NACP_SIM_SEED ? [Number(NACP_SIM_SEED)] : Array(Number(NACP_SIM_SEEDS)).keys();

test("the link invariants hold for every seed", async () => {
  const property = fc.asyncProperty(plans, (plan) => new World(plan).run());
  for (const seed of seeds) await fc.assert(property, { seed, numRuns: 1, unbiased: true, includeErrorInReport: true });
});

test("a seed gives the same trace each time", async () => {
  for (const plan of fc.sample(plans, { seed: 0, numRuns: 5, unbiased: true })) {
    const [first, second] = [new World(plan), new World(plan)];
    await first.run();
    await second.run();
    assert.deepEqual(second.trace, first.trace);
  }
});
