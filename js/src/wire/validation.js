// @ts-check
// Checks the protocol fields of incoming messages before anything stores or interprets them (specification, section 3).

import { encode } from "./cbor.js";
import { PROTOCOL } from "../base/limits.js";

/** @typedef {Record<string, unknown>} Fields */
/** @typedef {(value: unknown) => boolean} Check */

const encoder = new TextEncoder();

/**
 * Returns whether a value is a string of at most `max` bytes of UTF-8.
 * @param {unknown} value
 * @param {number} max
 * @returns {value is string}
 */
export function fits(value, max) {
  if (typeof value !== "string" || value.length > max) return false;
  // A UTF-16 code unit takes at most three bytes.
  return 3 * value.length <= max || encoder.encode(value).length <= max;
}

/**
 * @param {unknown} value
 * @returns {value is Fields}
 */
function isRecord(value) {
  return typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

/** @type {Check} */
const isString = (value) => typeof value === "string";
/** @type {Check} */
const isBoolean = (value) => typeof value === "boolean";
/** @type {Check} */
const isId = (value) => value !== "" && fits(value, PROTOCOL.maxIdBytes);
/** @type {Check} */
const isIds = (value) => Array.isArray(value) && value.every(isId);
/** @type {Check} */
const isName = (value) => value !== "" && fits(value, PROTOCOL.maxNameBytes);
/** @type {Check} */
const isKey = (value) => fits(value, PROTOCOL.maxKeyBytes);
/** @type {Check} */
const isKeys = (value) => Array.isArray(value) && value.every(isKey);
/** @type {Check} */
const isCount = (value) => Number.isInteger(value) && Number(value) >= 0;
/** @type {Check} */
const isSafeCount = (value) => isCount(value) && Number.isSafeInteger(value);

/** @type {Check} */
function isHeaders(value) {
  return isRecord(value) && Object.values(value).every(isString) && isWithin(value, PROTOCOL.maxHeaderBytes);
}

/** @type {Check} A worker must not ignore a further field, since that would narrow the selection. */
function isKeyQuery(query) {
  if (!isRecord(query)) return false;
  const { key, name = "", stages = [], ...others } = query;
  return isKey(key) && isString(name) && Array.isArray(stages) && Object.keys(others).length === 0;
}

/**
 * @param {Record<string, Check>} required
 * @param {Record<string, Check>} optional
 */
function schema(required, optional = {}) {
  return Object.entries({ ...required, ...optional }).map(([name, check]) => ({ name, check, isRequired: name in required }));
}

/** @type {(...values: unknown[]) => Check} */
const oneOf = (...values) => (value) => values.includes(value);

const META = new Map(Object.entries({
  request: schema({ kind: oneOf("ability", "event") }, {
    target: isString,
    key: isString,
    limit: isCount,
    headers: isHeaders,
    parentId: isId,
  }),
  response: schema({ parentId: isId, isOk: isBoolean }, { whyNotOk: isString, seq: isCount, isJoined: isBoolean }),
  signal: schema({ parentId: isId, kind: oneOf("normal", "pause", "resume", "abort") }),
  notify: schema({ parentId: isId }, { hitSubName: isString, seq: isCount, joined: isCount }),
}));

const PAYLOADS = {
  "NApp.state": schema({}, {
    isAccepted: isBoolean,
    isCreated: isBoolean,
    isStored: isBoolean,
    isAborted: isBoolean,
    isPaused: isBoolean,
    isReadOnly: isBoolean,
    place: isCount,
    nextPart: isCount,
    probeMs: isCount,
  }),
  "NApp.resubmit": schema({ name: isString, mode: oneOf("join", "reattach", "retry", "resume", "abort"), id: isId }, { retry: isCount, ageMs: isCount }),
  "NApp.locate": schema({ name: isString, keys: (keys) => Array.isArray(keys) && keys.length <= PROTOCOL.maxLocatedKeys && keys.every(isKey) }),
  "NApp.attempt": schema({ name: isString, number: isCount }, { key: isString, parts: isCount }),
  "NApp.lease": schema({ leaseMs: isCount }, { release: isKeys, stop: isKeys, list: isBoolean }),
  "NApp.steer": schema({ job: isId, kind: oneOf("normal", "pause", "resume", "abort") }, { reportsEnd: isBoolean }),
  "NApp.select": schema({ action: oneOf("delete"), query: isKeyQuery }, { isDryRun: isBoolean }),
  "NApp.stream": schema({ name: isString, id: isSafeCount, credit: isSafeCount }),
  "NApp.supersede": schema({ name: isString, key: isKey }),
};

const MAX_USER_TAG_BYTES = 64;

/** The wire level that this package announces, and the least of a native app. */
export const NATIVE_WIRE = 2;

const PEER = schema({}, { instance: isId, link: isId, wire: isCount, maxMessageBytes: isCount, decl: isRecord });
/** These are apart, because an invalid one is ignored. */
const GATEWAY = schema({}, { relayWindow: isCount });
const USER = schema({}, { user: (tag) => fits(tag, MAX_USER_TAG_BYTES) });
const SENDER = schema({ role: oneOf("local", "verified", "stranger"), name: isName, isAddressable: isBoolean }, {
  owner: isName,
  isIdVerified: isBoolean,
  isWeb: isBoolean,
});
const UNREGISTER = schema({ link: isId }, { started: isIds });
const OPEN_REQUESTS = schema({ open: isIds, until: Number.isFinite });

/**
 * Copies the known fields, treating null as absent. Returns `undefined` if one is invalid.
 * @param {unknown} fields
 * @param {ReturnType<typeof schema>} known
 * @returns {Fields | undefined}
 */
function pick(fields, known) {
  const given = isRecord(fields) ? fields : {};
  /** @type {Fields} */
  const picked = {};
  for (const { name, check, isRequired } of known) {
    // Rust sends the largest 64-bit integer for "unlimited".
    const value = typeof given[name] === "bigint" ? Number(given[name]) : (given[name] ?? undefined);
    if (value === undefined ? isRequired : !check(value)) return undefined;
    if (value !== undefined) picked[name] = value;
  }
  return picked;
}

/**
 * Returns whether a message has the fields that are needed to acknowledge and answer it.
 * @param {unknown} message
 */
export function hasEnvelope(message) {
  if (!isRecord(message)) return false;
  return isString(message.type) && message.type !== "" && isId(message.id) && isName(message.from) && isName(message.to);
}

/**
 * Returns the validated `meta` of a message, or `undefined` if the message is malformed.
 * @param {{ type: string, meta?: unknown, payload?: unknown }} message
 */
export function parseMeta({ type, meta, payload }) {
  const parsed = pick(meta, META.get(type) ?? []);
  if (parsed?.joined === undefined) return parsed;
  const isBatch = Array.isArray(payload) && payload.length === parsed.joined && payload.length <= PROTOCOL.maxJoinedEvents;
  return isBatch ? parsed : undefined;
}

/**
 * Returns the validated payload of a request to a built-in target, or `undefined` if it is malformed.
 * @param {keyof typeof PAYLOADS} target
 * @param {unknown} payload
 */
export function parsePayload(target, payload) {
  return pick(payload, PAYLOADS[target]);
}

/**
 * Returns the payload of an unregister. One that is unreadable counts as empty.
 * @param {unknown} payload
 * @returns {{ link?: string, started?: string[] }}
 */
export function parseUnregister(payload) {
  return pick(payload, UNREGISTER) ?? {};
}

/**
 * Returns the list of requests in the response to an introduction, if it has a readable one.
 * @param {unknown} payload
 */
export function parseOpenRequests(payload) {
  return /** @type {{ open: string[], until: number } | undefined} */ (pick(payload, OPEN_REQUESTS));
}

/**
 * Returns the user of a sender notice, if it is readable.
 * @param {unknown} user
 */
export function parseSender(user) {
  return pick(user, SENDER);
}

/**
 * Returns whether a payload has any of the keys by which a native app announces its session. A foreign app sends none.
 * @param {any} payload
 */
export function announcesSession(payload) {
  return Boolean(payload?.instance ?? payload?.link ?? payload?.wire);
}

/**
 * Extracts what a link retains from a register or its response. The credential is not part of it.
 * @param {unknown} payload
 * @param {number} maxDeclBytes
 * @returns {{ peer?: Fields, refusal?: "malformed" | "version-mismatch" | "limit-reached" }}
 */
export function parsePeer(payload, maxDeclBytes) {
  const peer = isRecord(payload) && pick(payload, PEER);
  if (!peer) return { refusal: "malformed" };
  const declared = /** @type {Fields} */ (peer.decl ?? {});
  const decl = { abilities: declared.abilities ?? [], events: declared.events ?? [] };
  /** @type {Check} */
  const isEntries = (list) => Array.isArray(list) && list.every((entry) => isRecord(entry) && isString(entry.name));
  if (!Object.values(decl).every(isEntries)) return { refusal: "malformed" };
  // Such an app cannot be treated as foreign: it acts as a native one once it has seen this app's keys.
  if (announcesSession(peer) && !(peer.instance && peer.link && Number(peer.wire) >= NATIVE_WIRE)) return { refusal: "version-mismatch" };
  if (!isWithin(decl, maxDeclBytes)) return { refusal: "limit-reached" };
  // NASDK sends `undefined` for a description that its app has left out.
  for (const entry of /** @type {Fields[]} */ (Object.values(decl).flat())) if ("description" in entry) entry.description ??= "";
  const flags = { isGateway: payload.isGateway === true, generated: payload.generated === true };
  return { peer: { ...peer, ...pick(payload, GATEWAY), ...pick(payload, USER), decl, ...flags } };
}

/**
 * Like `parsePeer`, for an introduction or its response, which has the declaration at the top level.
 * @param {unknown} payload
 * @param {number} maxDeclBytes
 */
export function parseIntroduction(payload, maxDeclBytes) {
  return parsePeer(isRecord(payload) && { ...payload, decl: payload, isGateway: false }, maxDeclBytes);
}

/**
 * @param {unknown} value
 * @param {number} maxBytes
 */
export function isWithin(value, maxBytes) {
  try {
    return encode(value).length <= maxBytes;
  } catch {
    // A value that was just within the decoder's depth limit can exceed the encoder's.
    return false;
  }
}
