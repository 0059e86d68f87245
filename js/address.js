// @ts-check
// Parses the addresses that `connect` and `listen` take.

const SCHEME = /^[a-z]+:\/\//i;

/**
 * Puts the scheme in lower case, and reduces a TCP address to `HOST:PORT`.
 * @param {string} text
 */
export function normalizeAddress(text) {
  const address = text.trim().replace(SCHEME, (scheme) => scheme.toLowerCase()).replace(/^tcp:\/\//, "");
  return SCHEME.test(address) ? address : address.replace(/\/$/, "");
}

/**
 * Splits `[APP@]ADDRESS`. The scheme may also come first: `wss://APP@HOST` must not be dialled in plain text.
 * @param {string} target
 * @returns {{ app?: string, address: string }}
 */
export function parseTarget(target) {
  const at = target.lastIndexOf("@");
  if (at < 0) return { address: normalizeAddress(target) };
  const [app, address] = [target.slice(0, at), target.slice(at + 1)];
  const [scheme] = SCHEME.exec(app.trimStart()) ?? [];
  if (!scheme || SCHEME.test(address)) return { app, address: normalizeAddress(address) };
  return { app: app.trimStart().slice(scheme.length), address: normalizeAddress(scheme + address) };
}
