// What a seed chooses for a page across deploys: its resumed downloads, watches and calls, and the faults.

import * as fc from "fast-check";

const { constantFrom: oneOf, record } = fc;

const wait = fc.oneof(record({ time: oneOf(0, 0, 1, 20, 300, 3000) }), record({ packets: fc.integer({ min: 1, max: 6 }) }));
const step = (weight, kind, fields) => ({ weight, arbitrary: record({ wait, kind: fc.constant(kind), ...fields }) });

const steps = fc.oneof(
  step(5, "download", { length: oneOf(0, 3, 30), writeTime: oneOf(0, 20, 400), readTime: oneOf(0, 0, 300), isEndless: oneOf(false, false, true) }),
  step(1, "leave", { age: fc.nat(2) }),
  step(1, "watch"),
  step(7, "call", { work: oneOf(0, 50, 1500) }),
  step(3, "deploy", { gap: oneOf(0, 0, 30, 2000, 8000), isListening: fc.boolean() }),
  step(1, "crash", { gap: oneOf(0, 2000, 40_000) }),
  step(2, "cut", { how: oneOf("noticed", "one-sided", "silent") }),
  step(1, "outage", { time: oneOf(2000, 40_000) }),
);

export const resumePlans = record({
  entropy: fc.noShrink(fc.integer({ min: 1 })),
  maxLatency: oneOf(1, 30, 200),
  /** Without them, only deploys happen, and no call may fail. */
  hasFaults: fc.boolean(),
  steps: fc.array(steps, { maxLength: 30, size: "max" }),
});
