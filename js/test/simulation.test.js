// The link, the dialler and streams in virtual time. `NACP_SIM_SEEDS` seeds run, from `NACP_SIM_FIRST` on, or only `NACP_SIM_SEED`.
// A failure prints its seed, the shrunken plan and the trace.

import assert from "node:assert/strict";
import { test } from "node:test";

import * as fc from "fast-check";

import { balancerPlans } from "./simulation/balancer-plan.js";
import { BalancerWorld } from "./simulation/balancer-world.js";
import { crowdPlans } from "./simulation/crowd-plan.js";
import { CrowdWorld } from "./simulation/crowd-world.js";
import { deployPlans } from "./simulation/deploy-plan.js";
import { DeployWorld } from "./simulation/deploy-world.js";
import { foreignPlans } from "./simulation/foreign-plan.js";
import { ForeignWorld } from "./simulation/foreign-world.js";
import { plans } from "./simulation/plan.js";
import { resumePlans } from "./simulation/resume-plan.js";
import { ResumeWorld } from "./simulation/resume-world.js";
import { streamPlans } from "./simulation/stream-plan.js";
import { StreamWorld } from "./simulation/stream-world.js";
import { watchPlans } from "./simulation/watch-plan.js";
import { WatchWorld } from "./simulation/watch-world.js";
import { World } from "./simulation/world.js";

const { NACP_SIM_SEED, NACP_SIM_FIRST = 0, NACP_SIM_SEEDS = 50 } = process.env;
const seeds = NACP_SIM_SEED ? [Number(NACP_SIM_SEED)] : Array.from(Array(Number(NACP_SIM_SEEDS)).keys(), (n) => Number(NACP_SIM_FIRST) + n);
assert.ok(seeds.length > 0 && seeds.every(Number.isInteger), "the variables select no seed");

for (const [subject, arbitrary, Simulation] of [
  ["link", plans, World],
  ["stream", streamPlans, StreamWorld],
  ["crowd", crowdPlans, CrowdWorld],
  ["deploy", deployPlans, DeployWorld],
  ["watch", watchPlans, WatchWorld],
  ["resume", resumePlans, ResumeWorld],
  ["balancer", balancerPlans, BalancerWorld],
  ["foreign", foreignPlans, ForeignWorld],
]) {
  test(`the ${subject} invariants hold for every seed`, async () => {
    const property = fc.property(arbitrary, (plan) => new Simulation(plan).run());
    const plugins = [fc.unbiased(), fc.defaultReporter({ includeErrorInReport: true })];
    for (const seed of seeds) await fc.assert(property, { seed, numRuns: 1, plugins });
  });

  test(`a ${subject} seed gives the same trace each time`, async () => {
    for (const plan of await fc.sample(arbitrary, { seed: 0, numRuns: 5, plugins: [fc.unbiased()] })) {
      const [first, second] = [new Simulation(plan), new Simulation(plan)];
      await first.run();
      await second.run();
      assert.deepEqual(second.trace, first.trace);
    }
  });
}
