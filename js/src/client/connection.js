// @ts-check
// A page's connection to its server. `client.d.ts` documents it.

import { isRelative, parseTarget } from "../transport/address.js";
import { call } from "../base/callback.js";
import { ClientApp } from "./client-app.js";
import { checkFields } from "../base/fields.js";
import { keepUnproxied } from "../base/unproxied.js";
import { takeAppId } from "../transport/page.js";
import { readable, readableWatch, sendable } from "./readable.js";
import { checkAddress, checkHeadersOption } from "../transport/sockets.js";

/** @typedef {import("../../client.js").Connection} Declared */

const TIMES = ["grace", "ackTimeout", "heartbeatInterval", "connectTimeout", "responseTimeout", "maxReconnectDelay"];
const OPTIONS = ["auth", "exposeAuth", "httpHeaders", "singleton", "onwarning", "limits", ...TIMES];

/** @type {Map<string, Connection>} The connections with the option `singleton`, by address. */
const singletons = new Map();

/**
 * @param {string | URL} address
 * @param {import("../../client.js").ConnectionOptions} options
 */
export function connect(address, options = {}) {
  const target = address instanceof URL ? address.href : address;
  if (typeof target !== "string" || target.trim() === "") throw new TypeError("the address must be a path such as `/nacp`, or a URL");
  checkFields("option", options, OPTIONS);
  const { singleton, ...rest } = options;
  if (!singleton) return new Connection(target, rest);
  const known = singletons.get(target);
  const connection = known && known.state !== "closed" ? known : new Connection(target, rest);
  singletons.set(target, connection);
  return connection;
}

class Connection {
  /** @type {Set<(state: Declared["state"]) => void>} */
  #listeners = new Set();
  #reported;
  #app;

  /**
   * @param {string} target
   * @param {import("../../client.js").ConnectionOptions} options
   */
  constructor(target, { httpHeaders, onwarning, ...options }) {
    const { app: name, addresses } = parseTarget(target);
    if (options.auth !== undefined && name === undefined) {
      throw new TypeError("`auth` is sent only to a server that the address names: write it as in `chat@/nacp`");
    }
    const app = (this.#app = new ClientApp(options, takeAppId(target)));
    this.#reported = app.state;
    app.onwarning = onwarning;
    app.onchange = () => queueMicrotask(() => this.#report());
    // A relative address remains only where there is no page, as in server rendering.
    if (addresses.some(isRelative)) {
      app.stayIdle();
      return;
    }
    addresses.forEach(checkAddress);
    checkHeadersOption(httpHeaders);
    app.start(target, httpHeaders);
  }

  get state() {
    return this.#app.state;
  }

  get user() {
    return this.#app.user;
  }

  get error() {
    return this.#app.error;
  }

  /** @type {Declared["onStateChange"]} Bound, so that it can be passed to `useSyncExternalStore` as it is. */
  onStateChange = (listener) => {
    if (typeof listener !== "function") throw new TypeError("the listener must be a function");
    // Each call has its own entry, so that one function can listen twice.
    const entry = (/** @type {Declared["state"]} */ state) => listener(state);
    this.#listeners.add(entry);
    return () => void this.#listeners.delete(entry);
  };

  /** @type {Declared["request"]} */
  async request(name, argument, options) {
    return this.#link.request(name, argument, readable(options));
  }

  /** @type {Declared["run"]} */
  run(name, argument, options) {
    return this.#link.run(name, argument, readable(options));
  }

  /** @type {Declared["stream"]} */
  stream(name, argument, options) {
    return this.#link.stream(name, argument, readable(options));
  }

  /** @type {Declared["watch"]} */
  watch(name, argument, options) {
    return this.#link.watch(name, argument, readableWatch(options));
  }

  /** @type {Declared["join"]} */
  join(name, key, options) {
    return this.#link.join(name, key, sendable(options));
  }

  /** @type {Declared["subscribe"]} */
  subscribe(pattern, options) {
    return this.#link.subscribe(pattern, options);
  }

  reauthenticate() {
    this.#app.reauthenticate();
  }

  close() {
    return this.#app.close();
  }

  /** @returns {any} The inferred types of `link.js` lack the options that have no default. */
  get #link() {
    return this.#app.server;
  }

  #report() {
    const { state } = this;
    if (state === this.#reported) return;
    this.#reported = state;
    // A listener may add another, or remove one.
    for (const listener of [...this.#listeners]) if (this.#listeners.has(listener)) call(listener, state);
  }
}

keepUnproxied(Connection, "Connection");
