// What a seed chooses for watches: the route, when they open and close, the changes of the value, and the faults.

import * as fc from "fast-check";

const { constantFrom: oneOf, record } = fc;

const wait = fc.oneof(record({ time: oneOf(0, 0, 1, 20, 300, 3000) }), record({ packets: fc.integer({ min: 1, max: 6 }) }));
const step = (weight, kind, fields) => ({ weight, arbitrary: record({ wait, kind: fc.constant(kind), ...fields }) });

const steps = fc.oneof(
  step(4, "open", { isRead: fc.boolean(), hasHeaderFunction: fc.boolean() }),
  step(2, "close", { index: fc.nat(7) }),
  step(5, "change"),
  step(2, "restart", { how: oneOf("drain", "close", "kill"), gap: oneOf(0, 30, 2000, 40_000) }),
  step(2, "cut", { app: oneOf("client", "server"), how: oneOf("noticed", "one-sided", "silent") }),
);

export const watchPlans = record({
  entropy: fc.noShrink(fc.integer({ min: 1 })),
  maxLatency: oneOf(1, 30, 200),
  gateway: fc.option(record({ loss: oneOf(0, 0, 0.05), disorder: oneOf(0, 0.1) }), { freq: 2 }),
  forever: fc.boolean(),
  steps: fc.array(steps, { maxLength: 30, size: "max" }),
});
