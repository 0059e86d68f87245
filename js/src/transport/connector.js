// @ts-check
/// <reference types="node" />
// Makes a TCP connection to one of a host's addresses, under Node (RFC 8305). Node's own selection abandons an address when it starts
// the next, so it cannot reach a distant host, and it does not remember failures.

import dns from "node:dns";
import net from "node:net";
import { platform } from "node:process";

/** Milliseconds until the next address starts beside those that are still connecting, as the RFC recommends. */
const ATTEMPT_DELAY = 250;
/** The same before an address that has failed. A frozen host nearby would otherwise overtake a distant one every time. */
const FAILED_DELAY = 2000;
/** The part of the timeout for which silent addresses are awaited once another has refused. Its server may be starting, and only a new dial finds out. */
const REFUSED_SHARE = 1 / 5;
const MAX_FAILED = 1024;

/** One dial. */
export class Connector {
  /** @type {string[]} */
  #waiting = [];
  /** @type {Map<net.Socket, string>} The sockets that are connecting, in order, or the one that has connected. */
  #sockets = new Map();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  /** @type {(() => void) | undefined} Set once an address has refused. */
  #giveUp;
  #port = 0;
  #signal;
  #failed;
  #refusedWait;

  /**
   * @param {AbortSignal} signal Destroys the connection and counts it as failed, also after `connect` has resolved. With the reason
   *   `obsolete` it does not count.
   * @param {object} [options]
   * @param {Set<string>} [options.failed] The endpoints that have failed, least recent first. An app's dials share it.
   * @param {number} [options.timeout] Milliseconds that the caller allows for opening a socket.
   */
  constructor(signal, { failed = new Set(), timeout = 10_000 } = {}) {
    this.#signal = signal;
    this.#failed = failed;
    this.#refusedWait = REFUSED_SHARE * timeout;
  }

  /**
   * Resolves with the first socket that connects. Rejects with the error of the address that the resolver prefers.
   * @param {string} host
   * @param {number} port
   * @returns {Promise<net.Socket>}
   */
  async connect(host, port) {
    const addresses = net.isIP(host) ? [host] : await lookUp(host);
    this.#signal.throwIfAborted();
    this.#port = port;
    const failed = [...this.#failed];
    this.#waiting = [...addresses].sort((one, other) => failed.indexOf(this.#endpoint(one)) - failed.indexOf(this.#endpoint(other)));
    return new Promise((resolve, reject) => {
      this.#signal.addEventListener("abort", () => {
        if (this.#signal.reason !== "obsolete") this.demote();
        this.#closeOthers();
        reject(this.#signal.reason);
      });
      const errors = new Map();
      this.#startNext(resolve, (address, error) => {
        if (error.code === "ECONNREFUSED") {
          this.#giveUp = () => {
            this.demote();
            this.#closeOthers();
            reject(error);
          };
        }
        if (errors.set(address, error).size === addresses.length) reject(errors.get(addresses[0]));
      });
    });
  }

  /** Makes later dials try the address of this connection last. */
  demote = () => {
    for (const address of this.#sockets.values()) this.#recordFailure(address);
  };

  /**
   * @param {(socket: net.Socket) => void} onconnected
   * @param {(address: string, error: NodeJS.ErrnoException) => void} onfailed
   */
  #startNext(onconnected, onfailed) {
    clearTimeout(this.#timer);
    const address = this.#waiting.shift();
    if (address === undefined) return this.#awaitRest();
    const startNext = () => this.#startNext(onconnected, onfailed);
    const socket = net.connect({ host: address, port: this.#port, noDelay: true });
    this.#sockets.set(socket, address);
    /** @param {Error} error */
    const fail = (error) => {
      this.#sockets.delete(socket);
      this.#recordFailure(address);
      onfailed(address, error);
      startNext();
    };
    socket.on("error", () => {}).once("error", fail).once("connect", () => {
      socket.off("error", fail);
      if (isSelfConnected(socket)) return fail(reset(socket));
      this.#failed.delete(this.#endpoint(address));
      this.#choose(socket);
      onconnected(socket);
    });
    const [next] = this.#waiting;
    if (next) this.#timer = setTimeout(startNext, this.#failed.has(this.#endpoint(next)) ? FAILED_DELAY : ATTEMPT_DELAY);
    else this.#awaitRest();
  }

  #awaitRest() {
    if (this.#giveUp && this.#sockets.size > 0) this.#timer = setTimeout(this.#giveUp, this.#refusedWait);
  }

  /** @param {net.Socket} winner The addresses that it has overtaken count as failed. */
  #choose(winner) {
    for (const [socket, address] of this.#sockets) {
      if (socket === winner) break;
      this.#recordFailure(address);
    }
    this.#closeOthers(winner);
  }

  /** @param {net.Socket} [kept] */
  #closeOthers(kept) {
    clearTimeout(this.#timer);
    this.#waiting = [];
    for (const socket of this.#sockets.keys()) if (socket !== kept) this.#sockets.delete(socket.destroy());
  }

  /** @param {string} address */
  #recordFailure(address) {
    recordFailure(this.#failed, this.#endpoint(address));
  }

  /** @param {string} address */
  #endpoint(address) {
    return `${address} ${this.#port}`;
  }
}

/**
 * Makes an entry the most recent of an app's failures.
 * @param {Set<string>} failed
 * @param {string} entry
 */
export function recordFailure(failed, entry) {
  failed.delete(entry);
  const [oldest] = failed.add(entry);
  if (failed.size > MAX_FAILED) failed.delete(oldest);
}

/**
 * Resolves a name with the options of `net.connect`, and alternates the address families.
 * @param {string} host
 */
async function lookUp(host) {
  /** @type {dns.LookupAddress[]} */
  const found = await new Promise((resolve, reject) => {
    dns.lookup(host, { all: true, hints: platform === "win32" ? 0 : dns.ADDRCONFIG }, (error, all) => (error ? reject(error) : resolve(all)));
  });
  const addresses = [...new Set(found.map(({ address }) => address))];
  const preferred = addresses.filter((address) => net.isIP(address) === found[0].family);
  const others = addresses.filter((address) => net.isIP(address) !== found[0].family);
  return addresses.flatMap((_, at) => [preferred[at], others[at]]).filter(Boolean);
}

/**
 * A dial to a free local port can be given that port as its own, and then keeps the server from binding it.
 * @param {net.Socket} socket
 */
function isSelfConnected({ localAddress, localPort, remoteAddress, remotePort }) {
  return localPort !== undefined && localPort === remotePort && localAddress === remoteAddress;
}

/**
 * Frees the port of a self-connected socket, which closing would leave in TIME_WAIT. Returns the error of a port without a listener.
 * @param {net.Socket} socket
 */
function reset(socket) {
  socket.resetAndDestroy();
  return Object.assign(new Error("connect ECONNREFUSED: the socket connected to itself"), { code: "ECONNREFUSED" });
}
