// @ts-check
// The accepting side of a register (specification, section 4.2).

import { isLocal } from "../transport/address.js";
import { DecodeBudget } from "../wire/budget.js";
import { ofLargestSource } from "../base/collections.js";
import { MAX_FIRST } from "../wire/frames.js";
import { covers } from "../base/names.js";
import { bind, buffer, parse, read, write } from "./registering.js";
import { Deadline } from "../base/timer.js";
import { admittedUser, hasChosenId, tagOfUser, userOfApp } from "../link/user.js";
import { parsePeer } from "../wire/validation.js";

/** @typedef {import("../link/userlink.js").UserLink} Link */
/** @typedef {import("../link/user.js").User} User */
/** @typedef {{ user: User, refusal?: undefined } | { user?: undefined, refusal: string }} Verdict */
/** @typedef {any} Channel `channel.js` describes it. */
/** @typedef {{ id: string, from: string, to: string, v?: { major: number }, payload: any, size: number, peer?: { link?: string }, refusal?: string }} Register */

/**
 * What accepting needs of its app, beyond what other modules do.
 * @typedef {object} Host
 * @property {Set<Channel>} handshakes
 * @property {{ handshakeTimeout: number, takeoverProbe: number }} options
 * @property {(link: Link) => object} describe
 * @property {(app: string) => boolean} isDialling
 * @property {{ isTurnedAway(app: string): boolean }} dialler
 */

/** @typedef {import("../../internal.js").App & Host} App */

/** Estimated memory that a register may take when decoded, beyond what its declaration may, and the entries of a map in it. */
const [REGISTER_MEMORY, REGISTER_ENTRIES] = [4 << 20, 1024];

/**
 * Takes a connection, whose peer must register soon.
 * @param {App} napp
 * @param {Channel} channel
 */
export function accept(napp, channel) {
  if (napp.isClosed) return channel.close();
  const timer = new Deadline(() => channel.close("handshake-timeout"), napp.options.handshakeTimeout);
  napp.handshakes.add(channel);
  channel.onclose = () => {
    napp.handshakes.delete(channel);
    timer.cancel();
  };
  channel.limit = channel.allowance = MAX_FIRST;
  read(channel, (/** @type {Uint8Array} */ bytes) => {
    const register = parse(napp, bytes, new DecodeBudget(REGISTER_MEMORY + 32 * napp.limits.maxDeclBytes, REGISTER_ENTRIES));
    if (register.type !== "register") return;
    timer.cancel();
    Object.assign(register, { peer: undefined, refusal: undefined }, parsePeer(register.payload, napp.limits.maxDeclBytes));
    /** @type {Uint8Array[]} */
    const early = [];
    read(channel, buffer(early, 4 * MAX_FIRST));
    decide(napp, channel, register, (verdict) => napp.handshakes.delete(channel) && answer(napp, channel, register, early, verdict));
  });
}

/**
 * Calls `answer` with the verdict, in the same turn in which it was decided.
 * @param {App} napp
 * @param {Channel} channel
 * @param {Register} register
 * @param {(verdict: Verdict) => void} answer
 */
async function decide(napp, channel, register, answer) {
  const { from, payload } = register;
  const verdict = await judge(napp, channel, register);
  if (!verdict.user) return answer(verdict);
  const inUse = { refusal: "appId-in-use" };
  for (;;) {
    if (napp.isReserved(from) && hasChosenId(verdict.user)) return answer({ refusal: "unauthorized" });
    // Two apps that admit everybody and dial each other would otherwise both wait for their own dial.
    if (napp.isReserved(from) && verdict.user.role === "stranger" && !napp.dialler.isTurnedAway(from)) return answer(inUse);
    // Both dial each other, and one of the two connections is enough.
    if (payload.link && napp.isDialling(from) && napp.app < from) return answer(inUse);
    const link = napp.links.get(from);
    if (!link?.isDirect) return answer(verdict);
    const { takeoverProbe } = napp.options;
    // A foreign app moves to a connection when it dials it, so its response to an earlier heartbeat proves nothing.
    if (takeoverProbe > 0 && !link.isNative && link.awaitsHeartbeat && !(await link.isAlive(takeoverProbe))) continue;
    if (!link.isDirect) continue;
    if (takeoverProbe === 0 || (await link.isAlive(takeoverProbe))) return answer(inUse);
  }
}

/**
 * Returns as which user an app is admitted, whether or not it is online already.
 * @param {App} napp
 * @param {Channel} channel
 * @param {Register} register
 * @returns {Promise<Verdict>}
 */
async function judge(napp, channel, register) {
  const [{ admit }, { from, payload }] = [napp, register];
  let refusal = checkRegister(napp, channel, register);
  /** @type {User | undefined} */
  let user;
  if (!refusal && typeof admit === "function") {
    const ask = async () => (user = admittedUser(from, await admit.call(napp, from, payload.auth, {})));
    refusal = await napp.throttle.check(channel.source, from, payload.auth, ask);
  }
  return refusal ? { refusal } : { user: { ...(user ?? userOfApp(roleOf(napp, channel), from)), isWeb: channel.origin !== undefined } };
}

/**
 * Returns why a register is refused before `admit` is asked, if it is.
 * @param {App} napp
 * @param {Channel} channel
 * @param {Register} register
 */
function checkRegister(napp, { certificate }, { from, to, v, refusal }) {
  if (from === "*" || from === napp.app || refusal === "malformed") return "malformed";
  if (to !== napp.app) return "expect-mismatch";
  if (v?.major !== 2 || refusal === "version-mismatch") return "version-mismatch";
  return certificate && !covers(certificate.all, from) ? "unauthorized" : refusal;
}

/**
 * Returns the role of a connection that no policy judges. A page of another site is not this machine's user, although it runs here.
 * @param {App} napp
 * @param {Channel} channel One in memory has no `source`.
 */
function roleOf({ admit }, { certificate, source, origin }) {
  if (certificate) return "verified";
  return !admit && [source, origin].every((place) => place === undefined || isLocal(place)) ? "local" : "stranger";
}

/**
 * Returns whether `app` may have a link. At the limit, evicts a link of the source with the most, or else an offline link.
 * @param {import("../../internal.js").App} napp
 * @param {string} app
 */
export function reserveLink(napp, app) {
  if (napp.links.has(app) || napp.links.size < napp.limits.maxLinks) return true;
  const accepted = [...napp.links.values()].filter((link) => link.state !== "dropped" && !napp.keeps(link));
  const largest = ofLargestSource(accepted);
  const isOffline = (/** @type {Link} */ link) => link.state === "offline";
  const victim = largest.length > 1 ? (largest.find(isOffline) ?? largest[0]) : accepted.find(isOffline);
  victim?.evict("maxLinks");
  return victim !== undefined;
}

/**
 * @param {App} napp
 * @param {Channel} channel
 * @param {Register} register
 * @param {Uint8Array[]} early
 * @param {Verdict} verdict
 */
function answer(napp, channel, register, early, { user, refusal }) {
  if (napp.isClosed) return channel.close();
  const parentId = register.id;
  /** @type {(type: string, meta: object, payload?: unknown) => string} */
  const say = (type, meta, payload) => write(napp, channel, napp.message(type, register.from, meta, payload));
  say("ack", { parentId });
  const known = napp.links.get(register.from);
  if (user && !known?.dropUnlessOf(user)) known?.dropIfDisplaced(register.peer);
  if (!user || !reserveLink(napp, register.from)) {
    say("response", { parentId, isOk: false, whyNotOk: refusal ?? "limit-reached" }, {});
    return channel.close();
  }
  channel.onregistered?.();
  channel.allowance = Infinity;
  const link = napp.link(register.from);
  link.user = user;
  const tag = register.peer?.link && { user: tagOfUser(user) };
  const greet = () => say("response", { parentId, isOk: true }, { ...napp.describe(link), ...tag });
  const isAuthenticated = user.role === "verified";
  return bind(napp, channel, link, { ...register.peer, size: register.size, isAuthenticated }, early, { greet });
}
