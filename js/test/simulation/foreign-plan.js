// What a seed chooses for an app that calls a NASDK app: its timeouts, its calls, and what happens to the peer.

import * as fc from "fast-check";

const { constantFrom: oneOf, record } = fc;

const wait = fc.oneof(record({ time: oneOf(0, 20, 900, 9990, 10_020, 25_000) }), record({ packets: fc.integer({ min: 1, max: 6 }) }));
const step = (weight, kind, fields) => ({ weight, arbitrary: record({ wait, kind: fc.constant(kind), ...fields }) });

/** What works between two NASDK apps without a new connection. */
const ordinary = [
  step(6, "call", { block: oneOf(0, 0, 3000, 12_000, 35_000), isDeep: oneOf(false, false, true) }),
  step(2, "burst", { count: oneOf(40, 100), idempotent: fc.boolean() }),
  step(2, "subscribe", { pattern: oneOf("tick", "*:*:*", "*:*:*:*") }),
  step(2, "suspend", { time: oneOf(900, 10_020, 25_000) }),
];
const faults = [step(1, "cut"), step(1, "mute"), step(1, "timeOut")];

export const foreignPlans = record({
  entropy: fc.noShrink(fc.integer({ min: 1 })),
  maxLatency: oneOf(1, 30, 400),
  heartbeatInterval: oneOf(60_000, 5000),
  steps: fc.oneof(...[ordinary, [...ordinary, ...faults]].map((steps) => fc.array(fc.oneof(...steps), { maxLength: 15, size: "max" }))),
});
