// What Node has and browsers have not: TCP, and servers.

import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { Agent, createServer as createHttpServer } from "node:http";
import { createServer, isIP } from "node:net";
import { checkServerIdentity, connect as connectTls, createSecureContext, createServer as createTlsServer } from "node:tls";
import { isLocal } from "./address.js";
import { sourceOf } from "./admission.js";
import { LONGEST_END, WebChannel, joinWrites } from "./channel.js";
import { Connector } from "./connector.js";
import { RequestError, lastingCause, unreachable, withoutQuery } from "../base/error.js";
import { appsOf, covers } from "../base/names.js";
import { Cutter, MAX_MESSAGE } from "../wire/frames.js";
import { openTunnel } from "./proxy.js";
import { watchFrames, watchRecords } from "./reads.js";
import { Deadline } from "../base/timer.js";

export { selectProxy } from "./proxy.js";
export { Fallback, dialStandard, isStandardConfigured } from "./standard.js";

/** Bytes in a TLS record to a `wss://` address. A proxy that ends TLS forwards only whole records, and 16 KiB take 14 s at 1.2 kB/s. */
const MAX_WEB_RECORD = 4096;

/** The HTTP headers by which a reverse proxy shows itself. */
const FORWARDED = /^(forwarded|via|x-forwarded-.+|x-real-ip|(x|true|fastly|fly)-client-ip|cf-connecting-ip)$/;
const REMEDY = 'set the option `admit` to a function, or to "everybody"';

let ws;
let loadError;

export let hasWs = false;

/** Resolves once `ws` is loaded or found missing. A top-level `await` would keep this module out of CommonJS bundles. */
export const ready = loadWs();

async function loadWs() {
  // Bundlers treat an import in a `try` block as optional.
  try {
    ws = await import("ws");
    hasWs = Boolean(ws.WebSocket);
  } catch (error) {
    loadError = error;
  }
}

/** What the package `ws` has, for listening and for the dials that Node's own WebSocket cannot make. */
function fromWs(name) {
  if (hasWs) return ws[name];
  // esbuild's ES module bundles cannot run a CommonJS package that requires Node's modules.
  const remedy = /^Dynamic require/.test(loadError?.message) ? "mark it as external in your bundler" : "run `npm install ws`";
  throw new Error(`WebSocket under Node requires the package \`ws\`: ${remedy}`, { cause: loadError });
}

/** Returns a WebSocket that is connecting, with its channel's `demote` and `reader`. `onrejected` is called if the server fails the handshake. */
export function dialWeb(address, signal, security, { proxy, onrejected }) {
  if (proxy?.credentials() && !security.exposesAuth && !isLocal(isIP(proxy.host) === 6 ? `[${proxy.host}]` : proxy.host)) {
    throw new RequestError("exposed", { error: "refusing to send the proxy's password to another machine in plain text: set `exposeAuth`" });
  }
  // Node writes one byte for each character of a header.
  const headers = Object.entries(security.headers ?? {}).map(([name, value]) => [name, Buffer.from(value).toString("latin1")]);
  const connector = new Connector(signal, security);
  const tls = address.startsWith("wss:") && clientOptions(security);
  let [isConnecting, isConnected] = [false, false];
  const reader = {};
  const createConnection = ({ host, port }, done) => {
    isConnecting = true;
    const connecting = proxy ? openTunnel(connector, proxy, { host, port: Number(port) }) : connector.connect(host, Number(port));
    connecting.then((socket) => {
      isConnected = true;
      if (!tls) return socket;
      const secure = startTls(socket, host, tls);
      watchRecords(socket, secure, reader);
      // Node fails a request whose socket has unread bytes, as if they were a stale response. Here they are a fast server's TLS hello.
      // Waiting for the handshake would not help, since session tickets follow it.
      if (secure._handle) secure._handle.hasPendingRead = () => false;
      return secure.once("secureConnect", () => secure.setMaxSendFragment(MAX_WEB_RECORD));
    }).then((socket) => done(null, socket), done);
  };
  // Before 8.17, `ws` replaces `createConnection`, and would bypass the proxy.
  const agent = proxy && Object.assign(new Agent(), { createConnection, protocol: tls ? "https:" : "http:" });
  // The TLS options also apply if something replaces `createConnection`.
  const socket = new (fromWs("WebSocket"))(address, { ...tls, agent, createConnection, headers: Object.fromEntries(headers) });
  if (proxy && !isConnecting) {
    socket.on("error", () => {}).terminate();
    throw new TypeError("the `proxy` option cannot work here: the runtime or another package makes the connections of `ws`");
  }
  socket.once("error", () => isConnected && !signal.aborted && onrejected?.());
  socket.once("upgrade", (response) => watchFrames(response.socket, reader));
  return { socket, demote: connector.demote, reader };
}

/** A private CA certifies apps, so the certificate of `app` is valid on any host, and that of another app on none. */
function clientOptions({ tls: { ca, cert, key } = {}, app }) {
  const checkApp = (host, certificate) => {
    const apps = appsOf(certificate);
    if (app !== "*" && covers(apps.all, app)) return undefined;
    if (apps.byUri.length === 0) return checkServerIdentity(host, certificate);
    const problem = app === "*" ? "name the expected app, as in APP@ADDRESS" : `expected \`${app}\``;
    return Object.assign(new Error(`the server's certificate is for \`${apps.byUri[0]}\`: ${problem}`), { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
  };
  // An invalid key throws here, before it could be taken for a failure of the network.
  const secureContext = createSecureContext({ ca, cert, key });
  return { ca, cert, key, secureContext, checkServerIdentity: ca ? checkApp : checkServerIdentity };
}

function startTls(socket, host, options) {
  // A server name has no trailing dot (RFC 6066, section 3).
  const name = host.replace(/\.$/, "");
  return connectTls({ socket, host, servername: isIP(name) ? undefined : name, ...options });
}

export async function dialTls(address, signal, security) {
  const { host, port } = parts(address.slice("tls://".length));
  const options = clientOptions(security);
  const connector = new Connector(signal, security);
  try {
    const plain = await connector.connect(host, port);
    const socket = startTls(plain, host, options).on("error", () => {});
    await once(socket, "secureConnect", { signal });
    const channel = Object.assign(new TcpChannel(socket), { demote: connector.demote });
    watchRecords(plain, socket, channel);
    // With TLS 1.3, the server judges this app's certificate only after the handshake has ended here.
    socket.once("error", (error) => {
      const lasting = lastingCause(error);
      if (!lasting) return;
      const text = `${address} has rejected this app's certificate: ${error.reason ?? error.message}`;
      channel.refusal = Object.assign(new RequestError("transport-closed", { error: text }), lasting);
      channel.close("transport-closed");
    });
    return channel;
  } catch (error) {
    throw dialError(address, error, error.message || error.code);
  }
}

/** A port that is out of range is the caller's mistake, and is not retried. */
function dialError(address, error, cause) {
  return error instanceof RangeError ? error : Object.assign(unreachable(address, `: ${cause}`), lastingCause(error));
}

/** Host and port of `HOST:PORT`, `[IPv6]:PORT`. */
function parts(address) {
  const [, host, port] = /^(.+):(\d+)\/?$/.exec(address) ?? [];
  if (!host) throw new TypeError(`\`${withoutQuery(address)}\` is not a valid address: expected HOST:PORT`);
  return { host: host.replace(/^\[(.*)\]$/, "$1"), port: Number(port) };
}

export async function dialTcp(address, signal, security) {
  const { host, port } = parts(address);
  const connector = new Connector(signal, security);
  try {
    return Object.assign(new TcpChannel(await connector.connect(host, port)), { demote: connector.demote });
  } catch (error) {
    throw dialError(address, error, error.code);
  }
}

/** Accepts connections for an app. Returns `{ address, close() }`. */
export async function listen(address, napp) {
  const [scheme = ""] = /^\w+:\/\//.exec(address) ?? [];
  const create = { "": createTcpServer, "tls://": createSecureServer, "ws://": createWebServer }[scheme];
  if (!create) throw new TypeError(`cannot listen on \`${address}\`: expected HOST:PORT, tls://HOST:PORT or ws://HOST:PORT`);
  const { host, port } = parts(address.slice(scheme.length));
  const { address: ip } = await lookup(host);
  if (!napp.admit && !isLocal(sourceOf(ip)) && !(scheme === "tls://" && napp.tls?.ca)) {
    throw new Error(`refusing to listen on \`${address}\` without authentication: bind to loopback, or ${REMEDY}`);
  }
  // Keyed by endpoints, because a TLS socket does not expose the TCP socket that it wraps.
  const accepted = new Map();
  const endpoints = (socket) => `${socket.localAddress} ${socket.remoteAddress} ${socket.remotePort}`;
  const accept = (channel, stream) => {
    const { socket, arrival } = accepted.get(endpoints(stream)) ?? {};
    if (!arrival) return void stream.destroy();
    if (stream.encrypted) watchRecords(socket, stream, channel);
    // Bytes count as they come, and not when their message is whole.
    stream.on("data", ({ length }) => {
      channel.allowance -= length;
      if (channel.allowance < 0) stream.destroy();
    });
    napp.accept(Object.assign(channel, arrival));
  };
  const server = create(napp, accept);
  server.prependListener("connection", (socket) => {
    const source = sourceOf(socket.remoteAddress ?? "");
    const remove = napp.unregistered.add(source, () => socket.destroy());
    const key = endpoints(socket);
    socket.once("close", remove).once("close", () => accepted.delete(key));
    accepted.set(key, { socket, arrival: { source, onregistered: remove } });
  });
  server.listen(port, ip);
  await new Promise((resolve, reject) => server.once("listening", resolve).once("error", reject));
  const shown = host.includes(":") ? `[${host}]` : host;
  return { address: `${scheme}${shown}:${server.address().port}`, close: () => server.close() };
}

function createTcpServer(_, accept) {
  return createServer({ noDelay: true }, (socket) => accept(new TcpChannel(socket), socket));
}

/** With a CA, a client without a valid certificate completes the handshake, so that it can be refused with a reason. */
function createSecureServer({ tls: { ca, cert, key } = {}, options: { handshakeTimeout } }, accept) {
  if (!cert || !key) throw new TypeError("listening on tls:// requires the options `tls.cert` and `tls.key`");
  const settings = { ca, cert, key, handshakeTimeout, noDelay: true, requestCert: Boolean(ca), rejectUnauthorized: false };
  return createTlsServer(settings, (socket) => {
    const certificate = ca && appsOf(socket.authorized ? socket.getPeerCertificate() : {});
    accept(Object.assign(new TcpChannel(socket), { certificate }), socket);
  }).on("tlsClientError", (_, socket) => socket.destroy());
}

/** Creates an HTTP server that only upgrades to WebSocket, within the handshake timeout. Pages need a local or listed origin. */
function createWebServer(napp, accept) {
  const { origins, options } = napp;
  let hasWarned = false;
  const verifyClient = ({ origin, req }, done) => {
    // A browser lets every page try, at addresses that only its user can reach.
    if (origin !== undefined && !isLocal(origin) && !origins.includes(origin) && !origins.includes("*")) return done(false);
    if (napp.admit || isFromThisMachine(req.headers)) return done(true);
    const text = `refusing a client that came through a proxy, or by a host name other than loopback's: ${REMEDY}`;
    // A browser does not show the response to its page.
    if (!hasWarned) console.warn(`nacp: ${text}`);
    hasWarned = true;
    done(false, 403, text, { "Content-Type": "text/plain" });
  };
  const upgrader = new (fromWs("WebSocketServer"))({ noServer: true, clientTracking: false, verifyClient });
  const timers = new WeakMap();
  const refuse = (_, response) => response.writeHead(426, { upgrade: "websocket", connection: "upgrade, close" }).end("Upgrade Required");
  // Node's own timeouts would cap a `handshakeTimeout` of more than a minute.
  return createHttpServer({ headersTimeout: 0, requestTimeout: 0 }, refuse)
    .on("connection", (stream) => {
      timers.set(stream, new Deadline(() => stream.destroy(), options.handshakeTimeout));
      stream.once("close", () => timers.get(stream).cancel());
    })
    .on("upgrade", (request, stream, head) => upgrader.handleUpgrade(request, stream, head, (socket) => {
      timers.get(stream).cancel();
      const reader = {};
      watchFrames(stream, reader);
      accept(Object.assign(new WebChannel(socket, reader), { origin: request.headers.origin }), stream);
    }));
}

/** A connection to loopback may come from a reverse proxy, or from a site whose name has been made to resolve to it. */
function isFromThisMachine(headers) {
  return isLocal(headers.host?.toLowerCase() ?? "") && !Object.keys(headers).some((name) => FORWARDED.test(name));
}

export class TcpChannel {
  #socket;
  #cutter = new Cutter();
  limit = MAX_MESSAGE;
  written = 0;
  /** @type {RequestError | undefined} Set if TLS has closed the connection because of this app's certificate. */
  refusal;

  constructor(socket) {
    this.#socket = socket;
    socket.on("error", () => {});
    socket.on("close", () => this.onclose?.("transport-closed"));
    socket.on("data", ({ buffer, byteOffset, length }) => {
      if (!this.onframe) return;
      this.onbytes?.(length);
      try {
        const bytes = new Uint8Array(buffer, byteOffset, length);
        for (const frame of this.#cutter.push(bytes, this.limit, this.skipsLarger)) this.onframe?.(frame);
      } catch (error) {
        this.close(error.reason ?? "decode-failed");
      }
    });
  }

  get unsent() {
    return this.#socket.writableLength;
  }

  send(frame) {
    joinWrites(this.#socket);
    this.written += frame.length;
    this.#socket.write(frame);
  }

  drained(callback) {
    if (!this.#socket.writableNeedDrain) return setImmediate(callback);
    this.#socket.once("drain", callback);
  }

  close(reason = "closed") {
    const tell = this.onclose;
    this.onframe = this.onclose = null;
    // What was sent last arrives only if the other side ends first.
    this.#socket.end();
    setTimeout(() => this.#socket.destroy(), LONGEST_END).unref();
    tell?.(reason);
  }
}
