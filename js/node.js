// What Node has and browsers have not: TCP, and servers.

import { createServer as createHttpServer } from "node:http";
import { createServer, connect } from "node:net";
import { sourceOf } from "./admission.js";
import { Cutter, MAX_MESSAGE } from "./frames.js";
import { LONGEST_END, WebChannel, isLocal, unreachable } from "./sockets.js";

const ws = await import("ws").catch(() => undefined);

/** What the package `ws` has, which Node 20 needs to dial, and every version to listen. */
function fromWs(name) {
  if (!ws) throw new Error("WebSocket takes the package `ws` here: npm install ws");
  return ws[name];
}

export function dialWeb(address) {
  return new (fromWs("WebSocket"))(address);
}

/** Host and port of `HOST:PORT`, `[IPv6]:PORT`. */
function parts(address) {
  const [, host, port] = /^(.+):(\d+)\/?$/.exec(address) ?? [];
  if (!host) throw new TypeError(`\`${address}\` is no address: write HOST:PORT, or ws://HOST:PORT`);
  return { host: host.replace(/^\[(.*)\]$/, "$1"), port: Number(port) };
}

export function dialTcp(address, signal) {
  return new Promise((resolve, reject) => {
    const socket = connect({ ...parts(address), noDelay: true, signal });
    socket.once("error", ({ code }) => reject(unreachable(address, `: ${code}`)));
    socket.once("connect", () => resolve(new TcpChannel(socket)));
  });
}

/** Accepts connections for an app. Returns `{ address, isLoopback, close() }`. */
export async function listen(address, napp) {
  const isWeb = address.startsWith("ws://");
  const { host, port } = parts(isWeb ? address.slice(5) : address);
  const accepted = new WeakMap();
  const accept = (channel, stream) => {
    // Bytes count as they come, and not when their message is whole.
    stream.on("data", ({ length }) => {
      channel.allowance -= length;
      if (channel.allowance < 0) stream.destroy();
    });
    napp.accept(Object.assign(channel, accepted.get(stream)));
  };
  const server = isWeb ? createWebServer(napp, accept) : createServer({ noDelay: true }, (socket) => accept(new TcpChannel(socket), socket));
  server.prependListener("connection", (socket) => {
    const source = sourceOf(socket.remoteAddress ?? "");
    const remove = napp.unregistered.add(source, () => socket.destroy());
    socket.once("close", remove);
    accepted.set(socket, { source, onregistered: remove });
  });
  server.listen(port, host);
  await new Promise((resolve, reject) => server.once("listening", resolve).once("error", reject));
  const shown = host.includes(":") ? `[${host}]` : host;
  return {
    address: `${isWeb ? "ws://" : ""}${shown}:${server.address().port}`,
    isLoopback: isLocal(sourceOf(server.address().address)),
    close: () => server.close(),
  };
}

/** Creates an HTTP server that only upgrades to WebSocket, within the handshake timeout. Pages need a local or listed origin. */
function createWebServer({ origins, options }, accept) {
  // A browser lets every page try, at addresses that only its user can reach.
  const verifyClient = ({ origin }) => origin === undefined || isLocal(origin) || origins.includes(origin) || origins.includes("*");
  const upgrader = new (fromWs("WebSocketServer"))({ noServer: true, clientTracking: false, verifyClient });
  const timers = new WeakMap();
  return createHttpServer((_, response) => response.writeHead(426, { upgrade: "websocket", connection: "close" }).end("Upgrade Required"))
    .on("connection", (stream) => {
      timers.set(stream, setTimeout(() => stream.destroy(), options.handshakeTimeout));
      stream.once("close", () => clearTimeout(timers.get(stream)));
    })
    .on("upgrade", (request, stream, head) => upgrader.handleUpgrade(request, stream, head, (socket) => {
      clearTimeout(timers.get(stream));
      const channel = new WebChannel(socket);
      stream.prependListener("data", ({ length }) => channel.onbytes?.(length));
      accept(channel, stream);
    }));
}

export class TcpChannel {
  #socket;
  #cutter = new Cutter();
  limit = MAX_MESSAGE;

  constructor(socket) {
    this.#socket = socket;
    socket.on("error", () => {});
    socket.on("close", () => this.onclose?.("transport-closed"));
    socket.on("data", ({ buffer, byteOffset, length }) => {
      if (!this.onframe) return;
      this.onbytes?.(length);
      try {
        const bytes = new Uint8Array(buffer, byteOffset, length);
        for (const frame of this.#cutter.push(bytes, this.limit)) this.onframe?.(frame);
      } catch (error) {
        this.close(error.reason ?? "decode-failed");
      }
    });
  }

  get unsent() {
    return this.#socket.writableLength;
  }

  /** What is sent in one turn goes out in one write. */
  send(frame) {
    if (this.#socket.writableCorked === 0) {
      this.#socket.cork();
      process.nextTick(() => this.#socket.uncork());
    }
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
