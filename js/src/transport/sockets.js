// Opens connections and servers with what the platform has. `node.js` is loaded on demand, because a browser cannot load it.

import { isRelative, parseProxy } from "./address.js";
import { WebChannel } from "./channel.js";
import { lastingCause, unreachable, withoutQuery } from "../base/error.js";

const isNode = globalThis.process?.versions?.node !== undefined;

const WEB = /^wss?:\/\//;
const NO_HEADERS = "a browser cannot send HTTP headers with a WebSocket: use `auth` or a cookie";
const FORBIDDEN = "; a server without a policy or `admit` refuses clients behind a proxy or under another host name than loopback's, and "
  + "any server refuses an `Origin` that it does not allow";
const RESERVED_HEADER = /^(connection|content-length|expect|host|transfer-encoding|upgrade|sec-websocket-.*)$/i;
/** Common servers refuse requests at about these sizes. */
const [MAX_HEADERS, MAX_HEADER_BYTES] = [64, 16 << 10];

/**
 * Returns a copy of the HTTP headers for a WebSocket handshake, or `undefined` if there are none. Throws a `TypeError` for invalid
 * ones, which shows neither a value nor an invalid name, because that may be a whole header line.
 * @param {Record<string, string>} [headers]
 * @returns {Record<string, string> | undefined}
 */
export function checkHttpHeaders(headers = {}) {
  // A `Headers` or a `Map` has no properties, so nothing would be sent.
  if (Object.prototype.toString.call(headers) !== "[object Object]") throw new TypeError("`httpHeaders` must be a plain object");
  const entries = Object.entries(headers);
  if (entries.length === 0) return undefined;
  if (!isNode) throw new TypeError(NO_HEADERS);
  const names = new Set();
  for (const [name, value] of entries) {
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw new TypeError("an HTTP header name is invalid: use letters, digits and `-`, without a colon");
    if (RESERVED_HEADER.test(name)) throw new TypeError(`the HTTP header \`${name}\` is reserved for the WebSocket handshake`);
    if (names.has(name.toLowerCase())) throw new TypeError(`the HTTP header \`${name}\` is given twice: join its values`);
    if (typeof value !== "string" || /[^\t -~\x80-\uffff]/.test(value)) {
      throw new TypeError(`the value of the HTTP header \`${name}\` must be a string without line breaks or other control characters`);
    }
    names.add(name.toLowerCase());
  }
  if (entries.length > MAX_HEADERS || new TextEncoder().encode(entries.flat().join("")).length > MAX_HEADER_BYTES) {
    throw new TypeError(`the HTTP headers exceed ${MAX_HEADERS} entries or ${MAX_HEADER_BYTES} bytes`);
  }
  return Object.fromEntries(entries);
}

/**
 * Parses the `proxy` option. Throws a `TypeError` if it is invalid or cannot apply.
 * @param {unknown} option
 * @returns {import("./address.js").HttpProxy | "env" | undefined}
 */
export function checkProxy(option) {
  if (option === undefined || option === null || option === "") return undefined;
  if (!isNode) throw new TypeError("a browser uses its own proxy settings: remove the `proxy` option");
  if (typeof option !== "string") throw new TypeError("the `proxy` option must be a string: `env` or a URL");
  return option.trim().toLowerCase() === "env" ? "env" : parseProxy(option, "the `proxy` option");
}

/**
 * Like `checkHttpHeaders`, for the option, which may be a function that is called before each dial.
 * @param {import("../../nacp.js").ConnectOptions["httpHeaders"]} option
 */
export function checkHeadersOption(option) {
  if (typeof option !== "function") return checkHttpHeaders(option);
  if (!isNode) throw new TypeError(NO_HEADERS);
  return option;
}

/**
 * Throws a `TypeError` for a kind of address that this platform cannot dial.
 * @param {string} address
 */
export function checkAddress(address) {
  const shown = withoutQuery(address);
  if (isRelative(address)) throw new TypeError(`cannot dial \`${shown}\`: a relative address needs a page that was served over HTTP`);
  if (WEB.test(address) || (isNode && (address.startsWith("tls://") || !address.includes("://")))) return;
  throw new TypeError(`\`${shown}\` is not a valid address: expected ${isNode ? "HOST:PORT, tls://HOST:PORT, " : "/PATH, "}ws://… or wss://…`);
}

async function loadNode() {
  const node = await import("./node.js");
  await node.ready;
  return node;
}

/** Connects to `ws://…` or `wss://…`, and under Node also to `HOST:PORT` and `tls://HOST:PORT`. The signal ends that. */
export async function dial(address, signal, security = {}) {
  checkAddress(address);
  if (address.startsWith("tls://")) return (await loadNode()).dialTls(address, signal, security);
  if (!WEB.test(address)) return (await loadNode()).dialTcp(address, signal, security);
  const { socket, demote, reader, failure } = createWebSocket(isNode ? await loadNode() : {}, address, signal, security);
  signal.addEventListener("abort", () => socket.close());
  await new Promise((resolve, reject) => {
    socket.onopen = resolve;
    // A browser does not tell a page which of the two it was.
    const why = isNode ? "" : `: the server is unreachable, or does not allow the origin ${location.origin}`;
    socket.onerror = socket.onclose = (event) => {
      const error = failure?.();
      const message = error?.message || error?.code || event.message;
      const hint = message?.endsWith("response: 403") ? FORBIDDEN : "";
      reject(Object.assign(unreachable(address, message ? `: ${message}${hint}` : why), lastingCause(error ?? event.error)));
    };
  });
  return Object.assign(new WebChannel(socket, reader), { demote });
}

/**
 * Uses `ws` only where it is needed or as a fallback, because it would bypass what the program has set up for the standard WebSocket.
 * @param {Partial<typeof import("./node.js")>} node Empty in a browser, and in a bundle for one.
 * @param {string} address
 * @param {AbortSignal} signal
 * @param {object} security Its `onnote` receives a note on the proxy, for the error if the dial fails.
 */
function createWebSocket(node, address, signal, security) {
  if (signal.aborted) throw unreachable(address, ": the dial was abandoned");
  // The error of a WebSocket would quote the query. Older browsers lack `canParse`.
  if (URL.canParse?.(address) === false) throw new SyntaxError(`\`${withoutQuery(address)}\` is not a valid URL`);
  const needsWs = !globalThis.WebSocket || security.proxy || security.headers || (isNode && security.tls && address.startsWith("wss:"));
  const knowsRoute = needsWs || (node.dialWeb && !node.isStandardConfigured());
  const { proxy, note } = knowsRoute ? node.selectProxy(address, security.proxy) : {};
  security.onnote?.(note);
  if (needsWs) return node.dialWeb(address, signal, security, { proxy });
  const fallback = node.hasWs ? new node.Fallback(address, security.failed) : undefined;
  if (fallback?.prefersWs) return node.dialWeb(address, signal, security, { onrejected: fallback.withdraw });
  signal.addEventListener("abort", () => signal.reason !== "obsolete" && fallback?.engage());
  return { ...(node.dialStandard?.(address) ?? { socket: new WebSocket(address) }), demote: fallback?.engage };
}

/** Listens under Node: `ws://HOST:PORT` or `HOST:PORT`. Port 0 is a free one. */
export async function listen(address, napp) {
  return (await loadNode()).listen(address, napp);
}
