// @ts-check
// The wire format of streams (specification, section 17.2).

import { Prefixed } from "./cbor.js";

/** The target of a request that opens streams. */
export const OPEN = "NApp.stream";
/** The parent id of a signal that carries a segment. */
export const SEGMENT = "ffffffff-ffff-8ffc-8000-000000000001";

export const [WORKER, END, RESET, STOP, CANCEL, BLOCKED] = [1, 2, 4, 8, 16, 64];

/** Bytes of the length that precedes each item. */
export const PREFIX = 4;
export const NO_DATA = new Uint8Array(0);

const HEADER = 25;

/** @typedef {{ flags: number, offset: number, data: Uint8Array }} Content The part of a segment that belongs to its sender's stream. */
/** @typedef {Content & { id: number, credit: number }} Segment */

/** @param {Segment} segment */
export function encodeSegment({ flags, id, credit, offset, data }) {
  const header = new Uint8Array(HEADER);
  const view = new DataView(header.buffer);
  header[0] = flags;
  [id, credit, offset].forEach((number, index) => view.setBigUint64(1 + 8 * index, BigInt(number)));
  return new Prefixed(header, data);
}

/**
 * Returns `undefined` for a payload that is not a segment.
 * @param {unknown} payload
 * @returns {Segment | undefined}
 */
export function parseSegment(payload) {
  if (!(payload instanceof Uint8Array) || payload.length < HEADER) return undefined;
  const view = new DataView(payload.buffer, payload.byteOffset);
  const [id, credit, offset] = [1, 9, 17].map((at) => Number(view.getBigUint64(at)));
  if (![id, credit, offset].every(Number.isSafeInteger)) return undefined;
  return { flags: payload[0], id, credit, offset, data: payload.subarray(HEADER) };
}

/** @param {number} length */
export const encodePrefix = (length) => Uint8Array.of(length >>> 24, length >>> 16, length >>> 8, length);

/** @param {Uint8Array} prefix */
export const parsePrefix = (prefix) => prefix.reduce((length, byte) => 256 * length + byte, 0);
