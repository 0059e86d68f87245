// What a seed chooses for a page behind a load balancer: its requests, when it aborts them, and the faults of two servers.

import * as fc from "fast-check";

const { constantFrom: oneOf, record } = fc;

const wait = fc.oneof(record({ time: oneOf(0, 0, 1, 20, 300, 3000) }), record({ packets: fc.integer({ min: 1, max: 6 }) }));
const step = (weight, kind, fields) => ({ weight, arbitrary: record({ wait, kind: fc.constant(kind), ...fields }) });
const server = oneOf(0, 1);

const steps = fc.oneof(
  step(12, "send", { form: oneOf("call", "call", "job", "keyed", "stream"), work: oneOf(0, 0, 50, 1500), timeout: oneOf(undefined, undefined, 100) }),
  step(3, "abort", { age: fc.nat(2) }),
  step(4, "cut", { isNoticedByPeer: fc.boolean() }),
  step(3, "restart", { server, how: oneOf("crash", "drain") }),
  step(1, "forget", { server }),
  step(1, "logIn", { isValid: fc.boolean() }),
);

export const balancerPlans = record({
  entropy: fc.noShrink(fc.integer({ min: 1 })),
  maxLatency: oneOf(1, 30, 200),
  /** The probability that a connection goes to the other server than the previous one. */
  switching: oneOf(0, 0.3, 1),
  target: oneOf("balancer", "server@balancer"),
  steps: fc.array(steps, { maxLength: 40, size: "max" }),
});
