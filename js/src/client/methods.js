// @ts-check
// The methods of a generated service client. `client.d.ts` gives them their types.

import { isBlob } from "../streams/blob.js";
import { RequestError } from "../base/error.js";
import { readable, readableWatch } from "./readable.js";

/** @typedef {import("../../client.js").Caller} Caller */
/** @typedef {(caller: Caller, name: string, traits?: import("../../client.js").MethodTraits) => Function} Factory */

/** @type {Factory} */
export function callMethod(caller, name, traits) {
  return method(caller, name, async (argument, options) => caller.request(name, argument, withTraits(options, traits)));
}

/** @type {Factory} */
export function jobMethod(caller, name, traits) {
  return method(caller, name, (argument, options) => caller.run(name, argument, withTraits(options, traits)));
}

/** @type {Factory} */
export function uploadMethod(caller, name) {
  return method(caller, name, async (...values) => streamWithInput(caller, name, values).response());
}

/** @type {Factory} */
export function downloadMethod(caller, name) {
  return method(caller, name, (argument, options) => caller.stream(name, argument, readable(options)));
}

/** @type {Factory} */
export function duplexMethod(caller, name) {
  return method(caller, name, (...values) => streamWithInput(caller, name, values));
}

/** @type {Factory} */
export function watchMethod(caller, name) {
  return method(caller, name, (argument, options) => caller.watch(name, argument, readableWatch(options)));
}

/**
 * Returns the options of a request, which override what its method declares.
 * @param {import("../../client.js").CallOptions | undefined} options
 * @param {import("../../client.js").MethodTraits} [traits]
 */
function withTraits(options, traits) {
  return { ...readable(options), ...(traits?.idempotent && { idempotent: options?.idempotent ?? true }) };
}

/**
 * @param {Caller} caller
 * @param {string} name
 * @param {(...values: any[]) => unknown} send
 */
function method(caller, name, send) {
  if (typeof caller?.request !== "function") throw new TypeError(`\`${name}\` needs a connection or a link: await \`NApp.connect\` first`);
  /** @param {unknown} error */
  const isError = (error) => error instanceof RequestError && error.target === name && error.value !== undefined;
  return Object.assign(send, { isError });
}

/**
 * @param {Caller} caller
 * @param {string} name
 * @param {any[]} values The argument, which may be omitted, the input and the options.
 */
function streamWithInput(caller, name, values) {
  const [argument, input, options] = isSource(values[0]) && !isSource(values[1]) ? [undefined, ...values] : values;
  if (input === undefined) throw new TypeError(`\`${name}\` reads a stream: pass a Blob, an iterable or a ReadableStream, or \`[]\` for no items`);
  return caller.stream(name, argument, { ...readable(options), input });
}

/** @param {any} value The arguments of a service's method are a plain object, so they are never a source. */
function isSource(value) {
  return isBlob(value) || [Symbol.asyncIterator, Symbol.iterator, "getReader"].some((key) => typeof value?.[key] === "function");
}
