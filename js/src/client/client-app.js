// @ts-check
// The app behind a `Connection`: it has one link, which exists before the server has told its name.

import { NO_HANDLERS, NO_ROUTER } from "./absent.js";
import { parseTarget } from "../transport/address.js";
import { Core } from "../app/core.js";
import { OtherApp } from "../routing/dialler.js";
import { RequestError } from "../base/error.js";
import { Link } from "../link/link.js";
import { leaveAppId, watchPageEnd } from "../transport/page.js";

/** @typedef {import("../../client.js").ConnectionState} ConnectionState */

/** Stands for the server's app id until that is known. No app can have it. */
const UNNAMED = "*";

export class ClientApp extends Core {
  /** Whether the first dial is under way, or the first after a reauthentication or a departure. */
  #isConnecting = true;
  /** @type {Set<string> | undefined} For an address that names no app: those that have answered in place of the server since it was online. */
  #others;
  /** @type {Promise<void> | undefined} */
  #closed;
  /** @type {(() => void) | undefined} */
  #unwatchPageEnd;

  isIdGenerated = true;
  leavesDraining = true;
  server = super.link(UNNAMED);
  /** @type {string | undefined} The tag of the last admission, unless a refusal has followed it. */
  user;
  /** @type {Error | undefined} Why the latest dial failed, until the link is online. */
  error;
  /** @type {(() => void) | undefined} Called whenever `state` may have changed. */
  onchange;

  /**
   * @param {import("../../nacp.js").Options} options
   * @param {string} [app] The id that was generated for the tab's previous page.
   */
  constructor(options, app) {
    super(app, options, () => ({ handlers: NO_HANDLERS, router: NO_ROUTER, Link: /** @type {any} */ (Link) }));
  }

  /** @returns {ConnectionState} */
  get state() {
    if (this.isClosed) return "closed";
    if (this.server.state === "online") return "online";
    if (this.server.barredBy === "unauthorized") return "unauthorized";
    return this.#isConnecting ? "connecting" : "offline";
  }

  /**
   * Dials until the app is closed. An error that no retry can fix closes it, as does the end of the page.
   * @param {string} target
   * @param {import("../../nacp.js").ConnectOptions["httpHeaders"]} [httpHeaders]
   */
  start(target, httpHeaders) {
    if (parseTarget(target).app === undefined) this.#others = new Set();
    this.#unwatchPageEnd = watchPageEnd(() => {
      // The page may be offline, and Firefox closes its sockets before this event. The next page then ends the link, by taking its id.
      if (!this.server.channel?.isOpen) leaveAppId(target, this.app);
      this.close();
    });
    this.connect(target, { forever: true, httpHeaders }).catch((error) => {
      if (this.isClosed) return;
      this.error = error;
      this.warn({ name: "nacp:internal:register:error", reason: error.reason ?? "unreachable", error }, `cannot connect: ${error.message}`);
      this.close();
    });
  }

  /** Fails all requests instead of dialling, for an address that means nothing without a page. */
  stayIdle() {
    this.server.bar("no-origin");
    this.server.giveUp("no-origin");
  }

  reauthenticate() {
    if (this.isClosed || this.server.finalReason) return;
    this.server.bar(undefined);
    super.reauthenticate();
    this.#isConnecting = true;
    this.onchange?.();
  }

  close() {
    this.#unwatchPageEnd?.();
    this.#closed ??= super.close();
    this.server.bar("terminated");
    this.onchange?.();
    return this.#closed;
  }

  // The dialler and the link call the following methods.

  /** @param {string} app */
  link(app) {
    this.links.delete(this.server.app);
    this.server.app = app;
    this.links.set(app, this.server);
    return this.server;
  }

  keeps() {
    return !this.isClosed;
  }

  waitsFor() {
    return !this.isClosed;
  }

  connectionError() {
    return this.error;
  }

  /** @param {import("../app/core.js").Link} link */
  changed(link) {
    if (link.state === "online") {
      this.user = this.logins.knownAs(link.app)?.knownAs;
      [this.#isConnecting, this.error] = [false, undefined];
      this.#others?.clear();
    }
    super.changed(link);
    this.onchange?.();
  }

  handleDeparture() {
    this.#isConnecting = true;
  }

  /** @param {Error} error */
  handleDialFailure(error) {
    [this.#isConnecting, this.error] = [false, error];
    if (error instanceof RequestError && error.reason === "unauthorized") {
      this.user = undefined;
      this.server.bar("unauthorized");
      this.server.drop("unauthorized");
      // Keyed jobs wait for a change of the link, which may have been dropped already.
      super.changed(this.server);
    }
    if (error instanceof OtherApp) this.#handleOtherApp(error.app);
    this.onchange?.();
  }

  /**
   * Takes an app for the server once it has answered twice. Before that, a round-robin proxy may still lead back to the session.
   * @param {string} app
   */
  #handleOtherApp(app) {
    if (!this.#others?.has(app)) return void this.#others?.add(app);
    this.#others.clear();
    // The messages in the outbox are addressed to the previous app. Those that were not transmitted are held, and encoded again.
    this.server.drop("peer-gone");
    this.logins.rename(this.server.app, app);
    this.dialler.rename(this.server, app);
    this.link(app);
  }

  /**
   * A visitor who has not logged in is no cause for a line in the console.
   * @param {import("../../nacp.js").Warning} warning
   * @param {string} [text]
   */
  warn(warning, text) {
    super.warn(warning, warning.reason === "unauthorized" ? undefined : text);
  }
}
