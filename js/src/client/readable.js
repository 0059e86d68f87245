// @ts-check
// The options by which a request sends and receives its values in the forms that JSON has.

import { isPlainObject } from "../base/fields.js";
import { CONVERT } from "../link/link.js";
import { toReceived, toSendable } from "./values.js";

/** @typedef {import("../../nacp.js").WatchOptions["headers"]} Headers */

/** Without it, a Rust server of 0.2 responds with 16 bytes for a UUID. */
const READABLE = { "nacp-form": "readable" };

const AS_JSON = { sent: toSendable, received: toReceived };

/**
 * Converts values without asking for a form. That is all for a join, which takes no headers.
 * @template {object} Options
 * @param {Options} [options]
 * @returns {Options}
 */
export function sendable(options = /** @type {Options} */ ({})) {
  if (!isPlainObject(options)) throw new TypeError("the options of a request must be a plain object, such as `{ signal }`");
  return { ...options, [CONVERT]: AS_JSON };
}

/**
 * @template {{ headers?: Headers, timeout?: number }} Options
 * @param {Options} [options]
 * @returns {Options}
 */
export function readable(options) {
  return { ...sendable(options), headers: withForm(options?.headers) };
}

/**
 * Like `readable`, for a watch, whose headers may be a function.
 * @template {{ headers?: Headers, timeout?: number }} Options
 * @param {Options} [options]
 * @returns {Options}
 */
export function readableWatch(options) {
  const compute = options?.headers;
  if (typeof compute !== "function") return readable(options);
  return { .../** @type {Options} */ (options), headers: async () => withForm(await compute()), [CONVERT]: AS_JSON };
}

/** @param {Headers} headers */
function withForm(headers) {
  // Spreading a `Headers`, a `Map` or a function would silently send none.
  if (!isPlainObject(headers ?? {})) throw new TypeError("the headers of a request must be a plain object, such as `{ trace: id }`");
  return { ...READABLE, ...headers };
}
