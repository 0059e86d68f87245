// @ts-check
// Who the user of a link is (specification, section 20.1).

import { checkFields } from "../base/fields.js";
import { PROTOCOL } from "../base/limits.js";
import { sha256 } from "../base/sha256.js";
import { fits } from "../wire/validation.js";

/**
 * The form of a sender notice. The role `none` is this package's own, for an app that is online without an admission.
 * @typedef {object} User
 * @property {"local" | "verified" | "stranger" | "none"} role
 * @property {string} name
 * @property {string} [owner] Set if it shares its jobs and keys with others.
 * @property {boolean} isAddressable Whether what is sent to the link's app id is meant for this user.
 * @property {boolean} [isIdVerified] Whether it has a principal, and a policy has verified its app id too.
 * @property {boolean} [isWeb]
 */

const PRINCIPAL = "user:";

/**
 * Returns the user of an app without a principal.
 * @param {User["role"]} role
 * @param {string} app
 * @returns {User}
 */
export function userOfApp(role, app) {
  // No app id may pass for a principal.
  return { role: role === "verified" && app.startsWith(PRINCIPAL) ? "stranger" : role, name: app, isAddressable: true };
}

/**
 * Returns the user that a result of `admit` stands for, or `undefined` for a refusal. Throws for a result that is probably a mistake.
 * @param {string} app
 * @param {any} verdict
 * @returns {User | undefined}
 */
export function admittedUser(app, verdict) {
  if (!verdict) return undefined;
  if (verdict === true) return app.startsWith(PRINCIPAL) ? undefined : userOfApp("verified", app);
  if (typeof verdict !== "object") throw new TypeError("`admit` must return a boolean, `{ principal }` or `{ isStranger: true }`");
  checkFields("field of an admission", verdict, ["principal", "isIdVerified", "isStranger"]);
  const { principal, isIdVerified, isStranger } = verdict;
  if (isStranger === true) return userOfApp("stranger", app);
  // As in `{ principal: sessions.get(token) }`, with an unknown token.
  if (principal === undefined || principal === null || principal === "") return undefined;
  const maxBytes = PROTOCOL.maxNameBytes - PRINCIPAL.length;
  if (!fits(principal, maxBytes)) throw new TypeError(`a principal must be a string of at most ${maxBytes} bytes`);
  const isAddressable = isIdVerified === true || app.replace(/\/[^/]*$/, "") === principal || /[\da-f]{12}$/i.test(app);
  return { role: "verified", name: PRINCIPAL + principal, isAddressable, isIdVerified: isIdVerified === true };
}

/**
 * Returns the user of an app behind a gateway, at an app without a policy.
 * @param {string} app
 * @param {User | undefined} sender The user that the gateway has named.
 * @param {{ user?: User }} gateway
 * @returns {User}
 */
export function relayedUser(app, sender, gateway) {
  if (sender?.role !== "local") return sender ?? userOfApp("stranger", app);
  return gateway.user?.role === "local" ? { ...sender, owner: undefined } : { ...sender, ...userOfApp("verified", app) };
}

/** @param {User | undefined} user */
export function hasPrincipal(user) {
  return user?.role === "verified" && user.name.startsWith(PRINCIPAL);
}

/**
 * Returns whether a user has merely chosen its app id, and so must not have that of a dialled app (specification, rule 20.1.3).
 * @param {User | undefined} user
 */
export function hasChosenId(user) {
  return hasPrincipal(user) && !user?.isIdVerified;
}

/**
 * Returns the name that grants are matched against. An id that is merely claimed must not get a principal's.
 * @param {User} user
 */
export function subjectOf({ role, name }) {
  return role !== "verified" && name.startsWith(PRINCIPAL) ? "*" : name;
}

/**
 * Returns who owns a verified user's jobs.
 * @param {User} user
 */
export function ownerOf({ role, name, owner }) {
  return role === "verified" ? (owner ?? name) : undefined;
}

/**
 * Returns the scope of a user's keys: one for each owner, one for the local user, and one for all strangers.
 * @param {User} user
 */
export function scopeOf(user) {
  return `${user.role} ${ownerOf(user) ?? ""}`;
}

/**
 * Returns the user tag (specification, rule 20.3.1).
 * @param {User | undefined} user
 */
export function tagOfUser(user) {
  return user && user.role !== "none" ? sha256(new TextEncoder().encode(user.name)).slice(0, 32) : undefined;
}

/**
 * @param {User | undefined} one
 * @param {User | undefined} other
 */
export function isSameUser(one, other) {
  const fields = /** @type {const} */ (["role", "name", "owner", "isAddressable"]);
  return fields.every((field) => one?.[field] === other?.[field]) && !one?.isWeb === !other?.isWeb && !one?.isIdVerified === !other?.isIdVerified;
}
