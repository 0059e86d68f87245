// @ts-check
// Lets `resume` set the options of the download that its function creates. That sends its request before the function returns.

/** @typedef {import("../../nacp.js").StreamOptions & { isNeverHeld?: boolean, login?: number }} Options */

/**
 * Returns the options that replace those of a new stream, or throws to prevent its request.
 * @typedef {(stream: any, link: any, options: Options) => Options} Interceptor
 */

/** @type {Interceptor | undefined} */
let current;

/**
 * Calls `create`, and passes each stream that it creates synchronously to the interceptor.
 * @template T
 * @param {Interceptor} interceptor
 * @param {() => T} create
 */
export function intercepting(interceptor, create) {
  const outer = current;
  current = interceptor;
  try {
    return create();
  } finally {
    current = outer;
  }
}

/**
 * Returns the options for a new stream. That of a watch is never intercepted.
 * @template {Options} T
 * @param {object} stream
 * @param {object} link
 * @param {T} options
 * @returns {T}
 */
export function intercept(stream, link, options) {
  return current && !options.isNeverHeld ? { ...options, ...current(stream, link, options) } : options;
}
