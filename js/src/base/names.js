// @ts-check
// Matches app ids against the names in certificates and options (specification, section 10).

/**
 * Returns whether `names` has `app` or its name prefix: `worker/*` covers `worker/7`.
 * @param {string[]} names
 * @param {string} app
 */
export function covers(names, app) {
  return names.includes(app) || names.includes(prefixOf(app));
}

/**
 * Returns `worker/*` for `worker/7`, and a name without a prefix as it is.
 * @param {string} app
 */
export function prefixOf(app) {
  return app.replace(/\/[^/]*$/, "/*");
}

/**
 * Like `covers`, for an option, in which `*` stands for every app.
 * @param {string[]} names
 * @param {string} app
 */
export function allows(names, app) {
  return names.includes("*") || covers(names, app);
}

/**
 * Returns the apps that a certificate names: `all` by `nacp:` URI or DNS name, and those `byUri`.
 * @param {{ subjectaltname?: string }} certificate As Node reports it, with commas inside names escaped.
 */
export function appsOf({ subjectaltname = "" }) {
  const names = subjectaltname.split(", ");
  /** @param {string} prefix */
  const withPrefix = (prefix) => names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
  const byUri = withPrefix("URI:nacp:").flatMap(percentDecode);
  return { byUri, all: [...byUri, ...withPrefix("DNS:")] };
}

/** @param {string} name */
function percentDecode(name) {
  try {
    return [decodeURIComponent(name)];
  } catch {
    return [];
  }
}
