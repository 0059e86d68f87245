// What a seed chooses for streams: the route, the limits of two apps, their jobs, and the faults that strike meanwhile.

import * as fc from "fast-check";

const { constantFrom: oneOf, record } = fc;

const app = oneOf("a", "b");
const rarely = (arbitrary) => fc.oneof({ weight: 11, arbitrary: fc.constant(undefined) }, arbitrary);
const position = fc.nat(3);

const stream = record({
  /** An item of 1017 bytes fills the smallest window exactly. */
  sizes: fc.array(oneOf(1, 30, 500, 1017, 2500, 9000), { maxLength: 5, size: "max" }),
  writeDelay: oneOf(0, 0, 7),
  readDelay: oneOf(0, 0, 150),
  /** The number of the item at which the source throws, and after which the reader leaves. */
  failsAt: rarely(position),
  leavesAt: rarely(position),
});

const job = record({
  app,
  /** `parts` is a plain request for a handler with output. */
  form: oneOf("input", "input", "output", "output", "both", "both", "both", "parts"),
  input: stream,
  output: stream,
  /** Whether the handler returns normally after a failed read. */
  ignoresErrors: fc.boolean(),
  timeout: rarely(oneOf(5, 200)),
});

const wait = record({ packets: fc.integer({ min: 1, max: 9 }) });
const step = (weight, kind, fields) => ({ weight, arbitrary: record({ wait, kind: fc.constant(kind), app, ...fields }) });

const steps = fc.oneof(
  step(10, "cut", { isNoticedByPeer: fc.boolean() }),
  step(3, "mute"),
  step(1, "suspend", { time: oneOf(150, 3020) }),
  step(2, "pause", { job: position }),
  step(1, "abort", { job: position }),
  step(1, "restart"),
  step(1, "drop"),
);

const limits = record({
  streamWindow: oneOf(undefined, undefined, 1024, 4096),
  queueMaxCount: oneOf(undefined, undefined, 1, 8),
  queueMaxBytes: oneOf(undefined, undefined, undefined, 100),
  memoryMax: oneOf(undefined, undefined, 512 << 10),
});

export const streamPlans = record({
  entropy: fc.noShrink(fc.integer({ min: 1 })),
  maxLatency: oneOf(1, 30),
  /** A gateway loses this share of the messages, and its size limit divides the segments. */
  gateway: fc.option(record({ loss: oneOf(0, 0.05, 0.2), maxMessageBytes: oneOf(undefined, 3000) }), { freq: 2, nil: undefined }),
  atMost: oneOf(undefined, 1),
  limits: record({ a: limits, b: limits }),
  jobs: fc.array(job, { minLength: 1, maxLength: 3 }),
  steps: fc.array(steps, { maxLength: 5, size: "max" }),
});
