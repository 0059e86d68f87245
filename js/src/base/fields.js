// @ts-check
// Checks the names in options and queries, so that a typo cannot change what a call does.

/** The options of a single request. */
export const CALL_OPTIONS = ["timeout", "headers", "signal", "idempotent"];

/**
 * @param {unknown} value
 * @returns {value is object}
 */
export function isPlainObject(value) {
  // Not compared with `Object.prototype`, which each realm has its own of.
  return typeof value === "object" && value !== null && !Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value);
}

/**
 * Throws a `TypeError` unless `given` is a plain object with only known fields.
 * @param {string} what What a field is called in the error.
 * @param {unknown} given
 * @param {string[]} known
 */
export function checkFields(what, given, known) {
  if (!isPlainObject(given)) throw new TypeError(`expected a plain object with any ${what} of ${known.join(", ")}`);
  const name = Object.keys(given).find((each) => !known.includes(each));
  if (name !== undefined) throw new TypeError(`unknown ${what} \`${name}\`: expected one of ${known.join(", ")}`);
}

/**
 * Returns the option `headers` as a new object, since the caller may change its own while the request is held. Throws a `TypeError` for a
 * form whose entries would be lost.
 * @param {any} given
 * @returns {Record<string, string> | undefined}
 */
export function copyHeaders(given) {
  if (!given) return undefined;
  if (typeof given.get === "function" && given[Symbol.iterator]) return Object.fromEntries(given);
  const headers = typeof given.toJSON === "function" ? given.toJSON() : given;
  if (typeof headers === "object" && !headers?.[Symbol.iterator] && typeof headers?.then !== "function") return { ...headers };
  throw new TypeError("the headers of a request must be a plain object, such as `{ trace: id }`: only a watch takes a function that returns one");
}

/**
 * Throws a `TypeError` unless an option is absent or a boolean.
 * @param {string} name
 * @param {unknown} value
 */
export function checkFlag(name, value) {
  if (typeof (value ?? false) !== "boolean") throw new TypeError(`\`${name}\` must be a boolean`);
}

/**
 * Like `checkFields`, for the options of a request. It also refuses the values that would silently count as absent.
 * @param {{ timeout?: unknown, key?: unknown, idempotent?: unknown, signal?: any }} options
 * @param {string[]} known
 */
export function checkRequest(options, known) {
  checkFields("option", options, known);
  const { timeout, key, idempotent, signal } = options;
  if (typeof (timeout ?? 0) !== "number" || Number.isNaN(timeout)) throw new TypeError("`timeout` must be a number of milliseconds");
  if (key === "" || typeof (key ?? "") !== "string") throw new TypeError("`key` must be a string that is not empty: omit it for a job without a key");
  checkFlag("idempotent", idempotent);
  checkSignal(signal);
}

/**
 * Throws a `TypeError` unless the option `signal` is absent or an `AbortSignal`, which may be of another realm.
 * @param {any} signal
 */
export function checkSignal(signal) {
  if (signal && typeof signal.addEventListener !== "function") throw new TypeError("`signal` must be an AbortSignal, such as `controller.signal`");
}
