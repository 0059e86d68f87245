// @ts-check
// Reads the envelope of a foreign app's message whose payload cannot be accepted (specification, section 3.2). Such an app knows none of our
// limits, and would replay the message for ever if its connection were closed.

import { decode, leadingEntries } from "./cbor.js";
import { EDGE } from "./frames.js";
import { hasEnvelope } from "./validation.js";

/** The CBOR of the key `meta`. */
const META = [0x64, 0x6d, 0x65, 0x74, 0x61];

/**
 * Returns the message without its payload, or `undefined` if it cannot be answered.
 * @param {Uint8Array} bytes Only the first and last `EDGE` are read.
 * @returns {Record<string, any> | undefined}
 */
export function salvage(bytes) {
  const message = Object.fromEntries(leadingEntries(bytes.subarray(0, EDGE)));
  if (!hasEnvelope(message)) return undefined;
  return { ...message, meta: message.meta ?? trailingMeta(bytes.subarray(-EDGE)), payload: undefined, size: 0 };
}

/**
 * NASDK writes `meta` last. A payload can imitate it, but only further from the end.
 * @param {Uint8Array} tail
 */
function trailingMeta(tail) {
  for (let at = tail.length - META.length; at >= 0; at--) {
    if (!META.every((byte, index) => tail[at + index] === byte)) continue;
    try {
      const meta = decode(tail.subarray(at + META.length));
      if (meta?.constructor === Object) return meta;
    } catch {
      // These bytes are part of a text.
    }
  }
  return undefined;
}
