// @ts-check
// The page's link to the app, and the header that says how it is.

import { setText } from "./dom.mjs";
import { age, millis } from "./format.mjs";
import { READ_TIMEOUT, isAnyTabBusy, isRefusal, read } from "./requests.mjs";
import { NApp } from "../../js/nacp.js";

/** @import { Link } from "../../js/nacp.js" */

/** @typedef {{ target: string, app?: string, own?: string, auth?: string, failure?: string, turn: string }} About What `about.json` has. */

const RESTARTED = "nacp-cli console has been restarted. Open the URL that it has printed.";
const STOPPED = "nacp-cli console has stopped, or is unreachable. If you start it again, open the URL that it prints.";

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

export class Connection {
  /** @type {number | undefined} Undefined while the app does not respond. */
  roundTrip;
  #tab = Array.from(crypto.getRandomValues(new Uint8Array(6)), (byte) => byte.toString(16).padStart(2, "0")).join("");
  /** @type {Link | undefined} */
  #link;
  /** @type {number | undefined} */
  #lostAt;
  /** Why the link is not online. */
  #cause = "";
  #isDisplaced = false;
  #isDiagnosing = false;
  /** Whether all tabs have the same app id. An id has one connection at a time, so they take turns. */
  #takesTurns;
  #about;

  /** @param {About} about */
  constructor(about) {
    this.#about = about;
    const own = about.own?.replace(/\/\*$/, `/${this.#tab}`);
    this.#takesTurns = own !== undefined && own === about.own;
    this.app = new NApp(own, { auth: about.auth, heartbeatInterval: 10_000, connectTimeout: READ_TIMEOUT });
    // A peer must know that no later page has this id, and so could find its keys (specification, rule 20.2.5).
    Object.assign(this.app, { isIdGenerated: !this.#takesTurns });
    setText(byId("where"), about.target);
    // Whoever goes says so, and is not waited for.
    addEventListener("pagehide", () => {
      this.app.close();
      // `close` would first wait for the apps behind a gateway, and a closing page cannot wait.
      if (this.#link?.isGateway) this.#link.disconnect();
    });
  }

  /** Resolves with the link when it is first online. */
  async open() {
    if (this.#takesTurns) await this.#takeTurns();
    const address = new URL(this.#takesTurns ? `nacp/${this.#tab}` : "nacp", location.href.replace(/^http/, "ws")).href;
    this.#link = await this.app.connect(this.#about.app ? `${this.#about.app}@${address}` : address, { forever: true });
    return this.#link.online();
  }

  /** Measures the round trip, or finds out why there is none. */
  async check() {
    const link = this.#link;
    const startedAt = performance.now();
    const responds = link && (await read(link, (options) => link.request("NApp.heartbeat", null, options)).then(() => true, isRefusal));
    this.roundTrip = responds ? performance.now() - startedAt : undefined;
    this.#lostAt = responds ? undefined : (this.#lostAt ?? Date.now() - (performance.now() - startedAt));
    if (link?.state === "online") [this.#cause, this.#isDisplaced] = ["", false];
    this.#show();
    if (link?.state !== "online") await this.#diagnose();
  }

  async #takeTurns() {
    const take = async () => {
      // `#diagnose` reports a console that does not respond.
      await fetch(`turn/${this.#tab}`, { method: "POST" }).catch(() => {});
      this.app.networkChanged();
    };
    // The end of a turn would abort a call.
    const offer = async () => document.hidden || this.#link?.state === "online" || (await isAnyTabBusy()) || take();
    byId("take").onclick = take;
    addEventListener("focus", offer);
    document.addEventListener("visibilitychange", offer);
    await offer();
  }

  async #diagnose() {
    if (this.#isDiagnosing || this.#cause === RESTARTED) return;
    this.#isDiagnosing = true;
    const response = await fetch("about.json", { signal: AbortSignal.timeout(READ_TIMEOUT) }).catch(() => undefined);
    /** @type {About | undefined} */
    const about = await response?.json().catch(() => undefined);
    this.#isDiagnosing = false;
    if (this.#link?.state === "online") return;
    this.#isDisplaced = this.#takesTurns && about !== undefined && about.turn !== this.#tab;
    // Each start of the command has another secret.
    if (response?.status === 403) this.#cause = RESTARTED;
    else if (!about) this.#cause = STOPPED;
    else if (this.#isDisplaced) this.#cause = `Only one tab at a time can be connected as ${about.own}. Using this one ends the calls of the other.`;
    else this.#cause = about.failure ?? this.#link?.connectionError?.message ?? "";
    this.#show();
  }

  #show() {
    const state = byId("state");
    state.dataset.state = this.#lostAt === undefined ? "online" : "offline";
    setText(state, this.#describe());
    setText(byId("cause"), this.#cause);
    byId("take").hidden = !this.#isDisplaced;
    if (!this.#link) return;
    setText(byId("app"), this.#link.app);
    document.title = `${this.#link.app} – NACP console`;
  }

  #describe() {
    if (this.#lostAt === undefined) return `online, ${millis(this.roundTrip)}`;
    const time = age(Date.now() - this.#lostAt);
    if (this.#link?.state === "online") return `no response for ${time}`;
    const isWaiting = this.#isDisplaced || [RESTARTED, STOPPED].includes(this.#cause);
    return isWaiting ? `offline for ${time}` : `offline for ${time}, reconnecting`;
  }
}
