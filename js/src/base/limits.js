// @ts-check
// The table of limits. `test/conformance.js` checks the shared ones against this package and against the Rust implementation.

/** Limits that the protocol fixes. Lengths are in bytes of UTF-8, or of CBOR for headers. */
export const PROTOCOL = Object.freeze({
  maxNameBytes: 255,
  maxIdBytes: 255,
  maxKeyBytes: 256,
  maxHeaderBytes: 8 << 10,
  maxDepth: 128,
  maxUnfinishedMessages: 64,
  maxUnregisteredBytes: 1 << 20,
  maxJoinedEvents: 1024,
  maxLocatedKeys: 256,
  maxAbandonedIds: 256,
  /** Message ids that a link remembers to detect duplicates. */
  dedupWindow: 4096,
  /** Unacknowledged messages towards a native app. */
  sendWindow: 1024,
  /** How far `queueMaxCount` can raise that on a direct link (specification, section 6.1). */
  maxSendWindow: 3072,
});

/** Defaults of the `limits` option, which `nacp.d.ts` documents. */
export const DEFAULT_LIMITS = Object.freeze({
  queueMaxCount: 1024,
  queueMaxBytes: 4 * 2 ** 30,
  foreignWindow: 32,
  chunkSize: 100 << 20,
  memoryMax: 2 * 2 ** 30,
  maxMessageBytes: 2 ** 30,
  maxDeclBytes: 64 << 10,
  maxPatternBytes: 1024,
  maxSubscriptions: 4096,
  maxRequests: 16_384,
  maxUnregisteredPeers: 256,
  maxLinks: 20_000,
  maxJobs: 65_536,
  maxJobsPerCaller: 16_384,
  maxResults: 65_536,
  maxResultBytes: 256 << 20,
  streamWindow: 8 << 20,
});

/** @typedef {Record<keyof typeof DEFAULT_LIMITS, number>} Limits */

/**
 * Returns the defaults with `overrides` applied. Throws for an unknown name or an invalid value.
 * @param {Partial<Limits>} overrides
 * @returns {Limits}
 */
export function resolveLimits(overrides = {}) {
  const given = Object.entries(overrides).filter(([, value]) => value !== undefined);
  for (const [name, value] of given) {
    if (!Object.hasOwn(DEFAULT_LIMITS, name)) {
      throw new TypeError(`unknown limit \`${name}\`: expected one of ${Object.keys(DEFAULT_LIMITS).join(", ")}`);
    }
    if (value !== Infinity && !(Number.isInteger(value) && value > 0)) {
      throw new RangeError(`limit \`${name}\` must be a positive integer or Infinity`);
    }
  }
  const limits = { ...DEFAULT_LIMITS, ...Object.fromEntries(given) };
  // A frame is a header of 32 bytes and at least one more.
  if (limits.chunkSize < 33) throw new RangeError("limit `chunkSize` must be at least 33");
  // Peers are told this size, so it must fit a frame header and the memory budget.
  return { ...limits, maxMessageBytes: Math.min(limits.maxMessageBytes, Math.ceil(limits.memoryMax / 2), 2 ** 32 - 1) };
}

/** A peer exceeded a limit in a way that ends its connection. */
export class LimitError extends RangeError {
  reason = "limit-reached";

  /** @param {string} limit The name of the limit. */
  constructor(limit) {
    super(`the message exceeds the limit \`${limit}\``);
    this.limit = limit;
  }
}
