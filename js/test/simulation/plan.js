// What a seed chooses: the settings of two apps, and the steps that happen to them.

import * as fc from "fast-check";

const { constantFrom: oneOf, record } = fc;

/** Milliseconds. Several lie just beside a timeout. */
const duration = oneOf(0, 1, 20, 150, 310, 900, 2010, 3020, 5010, 10_020, 25_000);

/** The wait before a step. Counting packets reaches every stage of a handshake, whatever the latency and the backoff are. */
const wait = fc.oneof(record({ time: oneOf(0, 1, 20) }), record({ time: duration }), record({ packets: fc.integer({ min: 1, max: 6 }) }));

const step = (weight, kind, fields) => ({ weight, arbitrary: record({ wait, kind: fc.constant(kind), app: oneOf("a", "b"), ...fields }) });

const steps = fc.oneof(
  step(10, "call", { work: oneOf(0, 0, 100, 2500), timeout: oneOf(undefined, Infinity, 299.5, 3000), idempotent: oneOf(false, false, true) }),
  step(2, "run", { work: oneOf(0, 2500), timeout: oneOf(undefined, 3000) }),
  step(2, "subscribe"),
  step(3, "emit"),
  step(1, "awaitOnline"),
  step(2, "connect", { isNamed: oneOf(true, true, false) }),
  step(1, "disconnect"),
  step(2, "close"),
  step(2, "restart"),
  step(5, "cut", { isNoticedByPeer: fc.boolean() }),
  step(2, "mute"),
  step(3, "obstruct", { fault: oneOf("refuse", "ignore", "stranger", "http"), time: duration }),
  step(4, "suspend", { time: duration }),
  step(2, "setClock", { by: oneOf(-3_600_000, 3_600_000) }),
);

const settings = record({
  grace: oneOf(120_000, 3000, 300),
  heartbeatInterval: oneOf(20_000, 5000),
  ackTimeout: oneOf(10_000, 3000),
  connectTimeout: fc.constant(10_000),
});

/** A dial and its register take two round trips, so a long path needs longer timeouts. */
const DISTANT = { heartbeatInterval: 20_000, ackTimeout: 10_000, connectTimeout: 30_000, handshakeTimeout: 15_000 };

function suitTimeouts(plan) {
  const { a, b } = plan.settings;
  // The first of two addresses gets more than 4 s only if `ackTimeout` is long too (specification, rule 4.1.6).
  const distant = plan.hasWrongFallback ? { ...DISTANT, ackTimeout: DISTANT.connectTimeout } : DISTANT;
  return plan.maxLatency < 1000 ? plan : { ...plan, settings: { a: { ...a, ...distant }, b: { ...b, ...distant } } };
}

export const plans = record({
  entropy: fc.noShrink(fc.integer({ min: 1 })),
  maxLatency: oneOf(1, 30, 150, 400, 3000),
  /** Whether `b` dials too when it starts. */
  isMutual: oneOf(false, false, true),
  /** Whether targets list a second address, at which another app listens. */
  hasWrongFallback: oneOf(false, false, true),
  settings: record({ a: settings, b: settings }),
  steps: fc.array(steps, { maxLength: 40, size: "max" }),
}).map(suitTimeouts);
