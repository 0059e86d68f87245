// @ts-check
/// <reference types="node" />
// Dials with Node's own WebSocket. That selects its IP address itself, so `ws` takes over where it has failed. It never does if that would
// bypass what the program has set up, such as a mock or a pinned certificate.

import http from "node:http";
import process from "node:process";
import { recordFailure } from "./connector.js";
import { watchFrames } from "./reads.js";

/** @returns {any} */
function globalDispatcher() {
  return Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.2")) ?? Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.1"));
}

const isOtherRuntime = () => ["bun", "deno", "electron"].some((name) => name in process.versions);
const isNodesOwn = () => !isOtherRuntime() && Reflect.get(globalThis, "WebSocket") === Reflect.get(http, "WebSocket");

/**
 * Whether the standard WebSocket may use a proxy by itself: in another runtime, or with a dispatcher such as the
 * one that `NODE_USE_ENV_PROXY` installs. Only Node's own code is recognized by its names, here and below, and no bundler renames that.
 * A minified copy of undici counts as configured, so it is never bypassed.
 */
export function isStandardConfigured() {
  return isOtherRuntime() || (globalDispatcher()?.constructor.name ?? "Agent") !== "Agent";
}

/** Whether the global WebSocket is Node's, with default settings. An agent does not expose those, so unknown internals count as custom. */
function isUntouched() {
  const agent = globalDispatcher();
  if (!agent || isStandardConfigured() || !isNodesOwn()) return false;
  const { options, factory } = Object.fromEntries(Object.getOwnPropertySymbols(agent).map((key) => [key.description, agent[key]]));
  const hasDefaults = Boolean(options) && Object.values(options).every((value) => value === undefined || value === Infinity);
  return hasDefaults && factory?.name === "defaultFactory" && agent.dispatch === agent.constructor.prototype.dispatch;
}

/**
 * Returns a standard WebSocket that is connecting. Node's own hides why a dial fails and how much of a frame has arrived, and waits for
 * ever for a silent peer to answer its close. So this observes its request on the way to the global dispatcher.
 * @param {string} address
 * @returns {{ socket: WebSocket, reader?: import("./reads.js").Reader, failure?: () => Error | undefined }}
 */
export function dialStandard(address) {
  if (!isNodesOwn() || !globalDispatcher()?.compose) return { socket: new WebSocket(address) };
  const reader = {};
  /** @type {Error | undefined} */
  let failure;
  /** @type {import("node:net").Socket | undefined} */
  let upgraded;
  // The words are those of `ws`, by which `lastingCause` knows a refusal.
  const recordStatus = (/** @type {number} */ status) => void (failure = new Error(`Unexpected server response: ${status}`));
  /** @type {Record<string | symbol, (controller: unknown, ...values: any[]) => void>} Each runs before the handler's method of its name. */
  const observers = {
    // A request over HTTP/2 may be repeated over HTTP/1.1.
    onRequestStart: () => (failure = undefined),
    onRequestUpgrade(_, status, _headers, stream) {
      // Over HTTP/2, every response arrives here.
      if (status >= 300) return recordStatus(status);
      upgraded = stream;
      watchFrames(stream, reader);
    },
    onResponseStart: (_, status) => status >= 200 && recordStatus(status),
    onResponseError: (_, error) => (failure ??= error),
  };
  /** @type {ProxyHandler<any>} */
  const observing = {
    get(handler, name) {
      if (typeof handler[name] !== "function") return handler[name];
      return (/** @type {[unknown, ...unknown[]]} */ ...values) => {
        observers[name]?.(...values);
        return handler[name](...values);
      };
    },
  };
  /** @type {(dispatch: Function) => (options: object, handler: object) => unknown} */
  const interceptor = (dispatch) => (options, handler) => dispatch(options, new Proxy(handler, observing));
  const socket = new WebSocket(address, /** @type {any} */ ({ dispatcher: globalDispatcher().compose(interceptor) }));
  return { socket: Object.assign(socket, { terminate: () => upgraded?.destroy() }), reader, failure: () => failure };
}

/** Which implementation dials one host. */
export class Fallback {
  #entry;
  #failed;

  /**
   * @param {string} address
   * @param {Set<string>} failed As for `Connector`.
   */
  constructor(address, failed = new Set()) {
    // The rest of a URL may hold a token.
    this.#entry = `standard ${URL.canParse(address) ? new URL(address).host : ""}`;
    this.#failed = failed;
  }

  get prefersWs() {
    return this.#failed.has(this.#entry) && isUntouched();
  }

  /** Records that the standard WebSocket has failed. */
  engage = () => recordFailure(this.#failed, this.#entry);

  /** Returns to the standard WebSocket. A server that rejects `ws` may accept that, because their handshakes differ. */
  withdraw = () => void this.#failed.delete(this.#entry);
}
