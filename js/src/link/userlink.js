// @ts-check
// A link that knows its peer's user, and what that user may do (specification, sections 20.1 and 20.2). A client needs neither.

import { RequestError } from "../base/error.js";
import { allows } from "../base/names.js";
import { QueryLink } from "./queries.js";
import { hasPrincipal, isSameUser, subjectOf } from "./user.js";

/** @typedef {import("./user.js").User} User */

/**
 * What `UserLink` needs of its app.
 * @typedef {object} App
 * @property {Pick<import("../../nacp.js").Options, "hubs" | "operators" | "subscribers">} grants
 * @property {boolean} hasPolicy
 * @property {import("./logins.js").Logins} logins
 * @property {(link: UserLink) => boolean} redials
 */

const UNVERIFIED_ID = "any user could take this id: give the app a random one or one under its principal's name, such as `ann/phone`, "
  + "or check it in `admit` and return `isIdVerified: true`";

export class UserLink extends QueryLink {
  #napp;
  /** The requests of earlier logins were meant for another user of this app id. */
  #firstLogin = 0;

  /** @type {User | undefined} Set by the first admission, and cleared when the link is dropped. */
  user;

  /**
   * @param {any} napp
   * @param {string} app
   */
  constructor(napp, app) {
    super(napp, app);
    this.#napp = /** @type {App} */ (napp);
  }

  /**
   * Returns whether the link must be dropped before it can be this user's.
   * @param {User} user
   */
  isOfOtherThan(user) {
    // Without an admission, a link belongs to nobody yet. It may hold requests that only an addressable user must get.
    if (this.user?.role === "none") return this.user.isAddressable && !user.isAddressable;
    return this.user !== undefined && !isSameUser(this.user, user);
  }

  /**
   * Drops the link unless it may continue as this user's. Returns whether it did.
   * @param {User} user
   */
  dropUnlessOf(user) {
    const isOther = this.isOfOtherThan(user);
    if (isOther) this.expel();
    return isOther;
  }

  /** Drops the link, and ends the requests that would wait for the next. Those for an app that is dialled were never this user's. */
  expel() {
    if (!this.#napp.redials(this)) this.#firstLogin = this.#napp.logins.advance();
    this.user = undefined;
    this.reset();
  }

  /**
   * @param {string} reason
   * @param {string[]} [started]
   */
  drop(reason, started) {
    if (this.state !== "dropped") this.user = undefined;
    super.drop(reason, started);
  }

  /** The name under which the link's memory is charged. A principal has any number of app ids. */
  get consumer() {
    return hasPrincipal(this.user) ? `${this.user?.name}` : super.consumer;
  }

  /** Whether the user may list and control every job. */
  get isOperator() {
    return this.#may("operators", false);
  }

  /** Whether the user may start attempts, and so supply the checkpoints that handlers trust. */
  get isHub() {
    return this.#may("hubs", this.#napp.redials(this));
  }

  /** Whether the user must not read the text of an internal error. */
  get isOutsider() {
    const { user } = this;
    return (user?.role === "stranger" || user?.isWeb || hasPrincipal(user)) && !this.isOperator;
  }

  /** Returns why the peer may not subscribe, if so. */
  checkSubscriber() {
    if (this.#may("subscribers", this.#napp.redials(this) || !(this.#napp.hasPolicy || this.isAuthenticated))) return undefined;
    return { reason: "forbidden", error: 'this user may not subscribe: the app allows it with an option such as `subscribers: ["*"]`' };
  }

  /** @param {number} login */
  allows(login) {
    return login >= this.#firstLogin && super.allows(login);
  }

  /**
   * @param {number} login
   * @param {{ kind?: unknown, target?: string }} [meta]
   */
  checkLogin(login, meta) {
    const isBuiltIn = meta?.kind === "ability" && meta.target?.startsWith("NApp.");
    return super.checkLogin(login) ?? (this.user?.isAddressable === false && !isBuiltIn ? "unverified-id" : undefined);
  }

  /** @type {QueryLink["errorOf"]} */
  errorOf(reason, message) {
    return reason === "unverified-id" ? new RequestError(reason, { error: UNVERIFIED_ID }) : super.errorOf(reason, message);
  }

  /**
   * An option that is set replaces its default, which always includes the local user.
   * @param {keyof App["grants"]} grant
   * @param {boolean} isDefault
   */
  #may(grant, isDefault) {
    const [{ user }, names] = [this, this.#napp.grants[grant]];
    if (!user || user.role === "none") return false;
    return names ? allows(names, subjectOf(user)) : isDefault || user.role === "local";
  }
}
