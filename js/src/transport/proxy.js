// @ts-check
/// <reference types="node" />
// Selects the HTTP proxy for a WebSocket, and opens a tunnel through it, under Node.

import { BlockList, isIP } from "node:net";
import process from "node:process";
import { parseProxy, withoutBrackets } from "./address.js";
import { ProxyDenial } from "../base/error.js";

/** @typedef {import("./address.js").HttpProxy} HttpProxy */
/** @typedef {import("node:net").Socket} Socket */

/** Bytes in the heads of all responses to one CONNECT. */
const MAX_HEAD = 16 << 10;
/** Exemptions that always apply: to a proxy, these would mean its own machine. */
const LOCAL = ["localhost", "127.0.0.0/8", "::1", "0.0.0.0", "::"];

/**
 * Returns the proxy for a WebSocket address, if any, and a note for the error of a failed dial.
 * @param {string} address
 * @param {HttpProxy | "env" | undefined} option
 * @param {NodeJS.ProcessEnv} env
 * @returns {{ proxy?: HttpProxy, note?: string }}
 */
export function selectProxy(address, option, env = process.env) {
  if (typeof option === "object") return { proxy: option, note: `dialled through the proxy ${authorityOf(option)}` };
  const name = variableFor(address, env);
  if (!name) return {};
  if (!option) return { note: `${name} is set but unused: set the \`proxy\` option to \`env\` to use it` };
  return selectProxy(address, parseProxy(env[name] ?? "", name));
}

/**
 * @param {string} address
 * @param {NodeJS.ProcessEnv} env
 */
function variableFor(address, env) {
  const isSecure = address.startsWith("wss:");
  // Under CGI, a request's `Proxy` header becomes HTTP_PROXY. Windows ignores the case of a variable's name.
  const underCgi = process.platform === "win32" ? [] : ["http_proxy"];
  const plain = env.REQUEST_METHOD === undefined ? ["http_proxy", "HTTP_PROXY"] : underCgi;
  const name = [...(isSecure ? [] : plain), "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"].find((each) => env[each]?.trim());
  if (!name || !URL.canParse(address)) return undefined;
  const url = new URL(address);
  const [host, port] = [normalizeHost(url.hostname), Number(url.port || (isSecure ? 443 : 80))];
  const exemptions = (env.no_proxy?.trim() || env.NO_PROXY || "").toLowerCase().match(/[^\s,]+/g) ?? [];
  return [...LOCAL, ...exemptions].some((entry) => exempts(entry, host, port)) ? undefined : name;
}

/**
 * Whether an entry of `no_proxy` matches. An invalid one matches nothing.
 * @param {string} entry
 * @param {string} host
 * @param {number} port
 */
function exempts(entry, host, port) {
  const [, pattern = entry, onlyPort = port] = (!isIP(entry) && /^(.+):(\d+)$/.exec(entry)) || [];
  if (Number(onlyPort) !== port) return false;
  if (pattern === "*") return true;
  return isIP(host) ? isInRange(host, pattern) : `.${host}`.endsWith(`.${normalizeHost(pattern.replace(/^\*?\./, ""))}`);
}

/**
 * @param {string} address
 * @param {string} range An IP address, with or without a prefix length.
 */
function isInRange(address, range) {
  const [, start = range, length] = /^(.+)\/(\d+)$/.exec(range) ?? [];
  const network = normalizeHost(start);
  const bits = isIP(network) === 4 ? 32 : 128;
  if (!isIP(network) || Number(length) > bits) return false;
  // `BlockList` finds every IPv4 address in `::/0`.
  if (isIP(address) === 4 && bits === 128 && Number(length) < 96) return false;
  const list = new BlockList();
  list.addSubnet(network, Number(length ?? bits), familyOf(network));
  return list.check(address, familyOf(address));
}

/** @param {string} address */
const familyOf = (address) => (isIP(address) === 4 ? "ipv4" : "ipv6");

/** @param {string} host */
const normalizeHost = (host) => withoutBrackets(host).replace(/\.+$/, "");

/** @param {{ host: string, port: number }} endpoint */
const authorityOf = ({ host, port }) => (isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`);

/**
 * Resolves with a socket that leads to `target`, whose name only the proxy resolves. The connector's signal ends it.
 * @param {import("./connector.js").Connector} connector
 * @param {HttpProxy} proxy
 * @param {{ host: string, port: number }} target
 */
export async function openTunnel(connector, proxy, target) {
  const socket = await connector.connect(proxy.host, proxy.port);
  const [authority, credentials] = [authorityOf(target), proxy.credentials()];
  const authorization = credentials ? `Proxy-Authorization: Basic ${credentials}\r\n` : "";
  socket.write(`CONNECT ${authority} HTTP/1.1\r\nHost: ${authority}\r\n${authorization}\r\n`);
  try {
    const status = await readStatus(socket);
    if (status < 300) return socket;
    // The proxy's own text is left out, because it may quote the request.
    const refusal = `the proxy refused with HTTP ${status}`;
    if (status !== 401 && status !== 407) throw new Error(refusal);
    throw new ProxyDenial(`${refusal}: check the user and password in its URL; only Basic authentication is supported`);
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

/**
 * Reads the status of the final response. `node:http` cannot: it takes a 1xx for the final response to a CONNECT. The client speaks
 * first in the tunnel, so no bytes of the target follow the head.
 * @param {Socket} socket
 * @returns {Promise<number>}
 */
function readStatus(socket) {
  return new Promise((resolve, reject) => {
    let received = "";
    const onclose = () => reject(new Error("the proxy closed the connection before it had responded"));
    /** @param {Buffer} bytes */
    const ondata = (bytes) => {
      received += bytes.toString("latin1", 0, MAX_HEAD - received.length);
      const heads = received.split(/\r?\n\r?\n/).slice(0, -1);
      const status = heads.map((head) => Number(/^HTTP\/1\.\d +([1-9]\d\d)(\s|$)/.exec(head)?.[1])).find((code) => !(code < 200));
      if (Number.isNaN(status) || !"HTTP/".startsWith(received.slice(0, 5))) reject(new Error("the proxy's response is not HTTP"));
      else if (status) resolve(status);
      else if (received.length === MAX_HEAD) reject(new Error(`the head of the proxy's response exceeds ${MAX_HEAD} bytes`));
      else return;
      socket.off("data", ondata).off("close", onclose);
    };
    socket.on("data", ondata).on("close", onclose);
  });
}
