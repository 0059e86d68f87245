// What a seed chooses for graceful restarts: the route, the requests of a `forever` client, and the deploys of its server.

import * as fc from "fast-check";

const { constantFrom: oneOf, record } = fc;

const wait = fc.oneof(record({ time: oneOf(0, 0, 1, 20, 300, 3000) }), record({ packets: fc.integer({ min: 1, max: 6 }) }));
const step = (weight, kind, fields) => ({ weight, arbitrary: record({ wait, kind: fc.constant(kind), ...fields }) });

const steps = fc.oneof(
  step(12, "send", { form: oneOf("call", "call", "job", "keyed", "stream"), work: oneOf(0, 0, 50, 1500) }),
  step(4, "deploy", { how: oneOf("drain", "drain", "close"), gap: oneOf(0, 30, 2000) }),
  step(1, "cut", { app: oneOf("client", "server"), isNoticedByPeer: fc.boolean() }),
);

export const deployPlans = record({
  entropy: fc.noShrink(fc.integer({ min: 1 })),
  /** Of one hop. Through the gateway, the longest makes a round trip of 6 s. */
  maxLatency: oneOf(1, 30, 200, 1500),
  gateway: fc.option(record({ loss: oneOf(0, 0, 0.05), disorder: oneOf(0, 0.1, 0.3), isWatching: fc.boolean() }), { freq: 3 }),
  /** Milliseconds by which the client precedes the first server. */
  lead: oneOf(0, 500),
  steps: fc.array(steps, { maxLength: 40, size: "max" }),
});
