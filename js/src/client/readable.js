// @ts-check
// The options by which a request sends and receives its values in the forms that JSON has.

import { isPlainObject } from "../base/fields.js";
import { CONVERT } from "../link/link.js";
import { toSendable } from "./values.js";

/** @typedef {import("../../nacp.js").WatchOptions["headers"]} Headers */

const READABLE = { "nacp-form": "readable" };

/**
 * @template {{ headers?: Headers, timeout?: number }} Options
 * @param {Options} [options]
 * @returns {Options}
 */
export function readable(options = /** @type {Options} */ ({})) {
  if (!isPlainObject(options)) throw new TypeError("the options of a request must be a plain object, such as `{ signal }`");
  return { ...options, headers: withForm(options.headers), [CONVERT]: toSendable };
}

/** @param {Headers} headers A caller may still choose the form. */
function withForm(headers) {
  return typeof headers === "function" ? async () => ({ ...READABLE, ...(await headers()) }) : { ...READABLE, ...headers };
}
