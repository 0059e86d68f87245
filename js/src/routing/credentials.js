// @ts-check
// Obtains the credential and the HTTP headers for one dial.

import { unreachable } from "../base/error.js";
import { checkHttpHeaders } from "../transport/sockets.js";

/** @typedef {{ auth?: unknown, headers?: import("../../nacp.js").ConnectOptions["httpHeaders"] }} Credentials Each may be a function. */

/** @param {Credentials} credentials */
export function areFixed({ auth, headers }) {
  return typeof auth !== "function" && typeof headers !== "function";
}

/**
 * Calls the functions. One that throws fails this dial only, and invalid headers are a `TypeError`.
 * @param {Credentials} credentials
 * @param {string} address
 */
export async function obtain({ auth, headers }, address) {
  const values = await Promise.all([valueOf(auth, "auth", address), valueOf(headers, "httpHeaders", address)]);
  return { auth: values[0], headers: checkHttpHeaders(values[1]) };
}

/**
 * @param {unknown} source
 * @param {string} option
 * @param {string} address
 */
async function valueOf(source, option, address) {
  try {
    return typeof source === "function" ? await source() : source;
  } catch (cause) {
    // Messages are logged, and that of the cause may quote a secret.
    throw Object.assign(unreachable(address, `: the \`${option}\` function failed`), { cause });
  }
}
