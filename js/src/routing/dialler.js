// @ts-check
// Dials the apps that `connect` has named, and dials them again whenever they are lost.

import { isLocal, parseTarget } from "../transport/address.js";
import { HandshakeRefusal, ProxyDenial, RequestError, declarationError } from "../base/error.js";
import { Failures } from "./failures.js";
import { checkFields } from "../base/fields.js";
import { USUAL_DIAL, bind, register, stepTimeout } from "./registering.js";
import { checkAddress, checkHeadersOption } from "../transport/sockets.js";
import { Sleeper, extendedBy } from "../base/timer.js";
import { parsePeer } from "../wire/validation.js";

/** The refusals that end reconnecting, if they concern the dialled app itself (specification, rule 4.1.7). */
const FINAL = new Set(["version-mismatch", "unauthorized", "dual-gateway"]);
/** Reasons that point to a mistake in the configuration: `connect` fails at once, and a reconnect warns. */
const MISCONFIGURED = new Set([...FINAL, "expect-mismatch", "exposed", "malformed", "no-route", "terminated"]);
/** The part of `stepTimeout` that an address gets if another remains to be tried. */
const FALLBACK_SHARE = 2 / 5;
/** Milliseconds before a lost app is dialled again: at most this, doubling up to `maxReconnectDelay`. */
const FIRST_WAIT = 100;
/** The default of that option. A user who raises it wants fewer dials, so the two shorter limits below then do not apply. */
export const LONGEST_WAIT = 4000;
/** Under a longer backoff, dials are costly, and a connection that ends within so many milliseconds counts as a failed one. */
const WORTHWHILE = 10_000;
/** The longest wait of an app with jobs or outcomes. It leaves 1 s of a dispatcher's default failover delay to register. */
const WORKER_WAIT = 2000;
/** The longest wait while somebody waits for the first connection. */
const IMPATIENT_WAIT = 1000;

/** @typedef {import("../link/userlink.js").UserLink} Link */
/** @typedef {import("./credentials.js").Credentials} Credentials */
/** @typedef {{ addresses: string[] } & Credentials} Place */
/** @typedef {(address: string, share: Share) => Promise<boolean>} Attempt */
/** @typedef {Map<string, RequestError>} Denials The addresses for which a proxy has rejected the credentials during one `connect`. */

/**
 * The time for one address. That of a credential function does not count (specification, rule 4.1.9).
 * @typedef {object} Share
 * @property {number} limit Milliseconds for the dial and the register.
 * @property {number} [dialledAt] Set by `register` once it has the credentials.
 */

/**
 * An app that is to be online.
 * @typedef {object} Wish
 * @property {Link} link
 * @property {Place} [place] Set once the app has been online, or is wanted for ever.
 * @property {number} calls How many calls of `connect` are getting it online.
 * @property {Sleeper} sleeper Closed once the app is no longer wanted.
 * @property {number} wait The most milliseconds before the next redial.
 * @property {boolean} [isUrgent] Whether the credentials have changed since the last dial.
 * @property {boolean} [isTurnedAway] Whether an address has answered `appId-in-use` in this round of the addresses or the last. Two apps
 *   that retry in step would otherwise refuse each other until they give up.
 * @property {Failures} [failures]
 * @property {{ denials: Denials }} [forever]
 * @property {boolean} [isGateway] Unknown until the app has been online.
 */

/**
 * An unfinished register.
 * @typedef {object} Pending
 * @property {() => boolean} isObsolete
 * @property {AbortController} controller
 * @property {string} [sentTo] The app, once the register is on its way.
 */

/**
 * What `Dialler` needs of its app, beyond what other modules do.
 * @typedef {object} Host
 * @property {unknown} auth
 * @property {boolean} exposesAuth
 * @property {{ hasWork: boolean }} handlers
 * @property {import("../transport/address.js").HttpProxy | "env"} [httpProxy]
 * @property {{ ackTimeout: number, connectTimeout: number, maxReconnectDelay: number }} options
 * @property {import("./router.js").Router} router
 * @property {Set<(value?: unknown) => void>} waiting
 * @property {(link: Link) => object} describe
 * @property {(link: Link) => void} [handleDial] Called for each `connect`, once its app is known.
 * @property {(link: Link, addresses: string[]) => boolean} [identifyDialled] Returns whether the link was another user's, and is dropped.
 * @property {(error: Error) => void} [handleDialFailure] Called for each failed redial, and each failed dial of a `forever` target.
 * @property {(wish: Wish) => void} keep Calls `Dialler.keep`, unless a subclass does not dial again.
 */

export class Dialler {
  /** @type {Map<string, Wish>} */
  #wishes = new Map();
  /** @type {Map<string, Wish>} Those that have ended with `unauthorized`, and that new credentials revive. */
  #refused = new Map();
  /** @type {Set<Pending>} */
  #pending = new Set();
  /** For the calls of `connect` that do not know their app yet. */
  #sleeper = new Sleeper();
  /** @type {Set<Failures>} Of those among them with `forever`. */
  #unnamed = new Set();
  #napp;

  /** @param {import("../../internal.js").App & Host} napp */
  constructor(napp) {
    this.#napp = napp;
  }

  /** The links that are dialled again whenever they are lost. */
  get links() {
    return Array.from(this.#wishes.values(), ({ link }) => link);
  }

  get #longestTry() {
    return extendedBy(USUAL_DIAL, this.#napp.options.connectTimeout);
  }

  /** The time for an address that is not the last. */
  get #failover() {
    return FALLBACK_SHARE * stepTimeout(this.#napp.options);
  }

  /**
   * Returns the longest wait between dials.
   * @param {number} usual What applies under the default of `maxReconnectDelay`.
   */
  #longestWait(usual) {
    const { maxReconnectDelay } = this.#napp.options;
    return maxReconnectDelay > LONGEST_WAIT ? maxReconnectDelay : Math.max(Math.min(usual, maxReconnectDelay), FIRST_WAIT);
  }

  /**
   * Gets an app online, and keeps it so.
   * @param {string} target
   * @param {import("../../nacp.js").ConnectOptions} [options]
   */
  async connect(target, options = {}) {
    checkFields("option", options, ["httpHeaders", "forever"]);
    const { httpHeaders, forever } = options;
    const { app: named, addresses } = parseTarget(target);
    if (forever) addresses.forEach(checkAddress);
    const headers = checkHeadersOption(httpHeaders);
    // A query often has a token.
    this.#checkPrivate(addresses.filter((address) => address.startsWith("ws://") && (headers || address.includes("?"))));
    // Whoever answers at an address alone has only said who it is.
    const auth = named === undefined ? undefined : this.#napp.auth;
    if (auth !== undefined) this.#checkPrivate(addresses);
    const until = forever ? Infinity : performance.now() + this.#napp.options.connectTimeout;
    /** @type {Denials} */
    const denials = new Map();
    const failover = this.#failover;
    /** @param {number} limit */
    const ask = (limit) => tryEach(addresses, limit, (address, share) => this.#ask({ address, headers }, share), { failover, denials });
    const app = named ?? (await (forever ? this.#askForever({ addresses, headers }, denials) : this.#try(until, this.#sleeper, ask)));
    if (this.#napp.links.get(app)?.isLeaving) await this.#awaitGoodbye(app, until);
    this.#checkWanted(this.#sleeper);
    const place = { addresses, auth, headers };
    const wish = this.#wishes.get(app) ?? { link: this.#napp.link(app), calls: 0, sleeper: new Sleeper(), wait: FIRST_WAIT };
    this.#wishes.set(app, wish);
    this.#refused.delete(app);
    this.#napp.handleDial?.(wish.link);
    if (forever) return this.#keepForever(wish, place, denials);
    wish.calls += 1;
    try {
      const isThere = await this.#try(until, wish.sleeper, (limit) => this.#attempt(wish, place, limit, denials));
      const isFirst = !wish.place;
      if (!wish.place || isThere || addsCredentials(place, wish.place)) wish.place = place;
      if (isFirst) this.#napp.keep(wish);
      // A gateway that has dialled this app is trusted from now on.
      if (!isThere) this.#napp.router.update(wish.link);
      return wish.link;
    } catch (error) {
      if (wish.calls === 1 && !wish.place && !wish.sleeper.isClosed) this.#stopDialling(wish.link, /** @type {RequestError} */ (error).reason);
      throw error;
    } finally {
      wish.calls -= 1;
    }
  }

  /**
   * @param {Wish} wish
   * @param {Place} place
   * @param {Denials} denials
   */
  #keepForever(wish, place, denials) {
    const { link, place: previous } = wish;
    wish.forever = { denials };
    if (!previous || !addsCredentials(previous, place)) wish.place = place;
    link.revive();
    if (!previous) this.#napp.keep(wish);
    hurry(wish);
    if (link.isDirect) {
      this.update(link);
      this.#napp.router.update(link);
    }
    return link;
  }

  /** @param {Link} link */
  isForever(link) {
    const wish = this.#wishes.get(link.app);
    return wish?.forever !== undefined && wish.link === link;
  }

  /** The links of the `forever` targets that are gateways, or may turn out to be. */
  get foreverGateways() {
    return [...this.#wishes.values()].filter(({ forever, isGateway }) => forever && isGateway !== false).map(({ link }) => link);
  }

  /** Whether any target is a gateway, or may turn out to be. */
  get hasGateway() {
    return [...this.#wishes.values()].some(({ isGateway }) => isGateway !== false);
  }

  /** @param {Link} link */
  lastError(link) {
    return this.#wishes.get(link.app)?.failures?.last;
  }

  /** Ends the waits between dials. */
  skipBackoff() {
    for (const failures of this.#unnamed) failures.endRests();
    this.#sleeper.wake();
    for (const wish of this.#wishes.values()) hurry(wish);
  }

  /** Abandons the attempts that have read earlier credentials, and has each app dialled as soon as its link is offline. */
  reauthenticate() {
    for (const wish of this.#refused.values()) this.#revive(wish);
    this.#refused.clear();
    for (const wish of this.#wishes.values()) wish.isUrgent = !(wish.link.isDirect && wish.link.isAccepted);
    this.#abandonObsolete();
    this.skipBackoff();
  }

  /** @param {Wish} refused */
  #revive({ link, place }) {
    if ((this.#napp.links.get(link.app) ?? link) !== link) return;
    const wish = { link, place, calls: 0, sleeper: new Sleeper(), wait: FIRST_WAIT };
    this.#napp.links.set(link.app, link);
    this.#wishes.set(link.app, wish);
    link.revive();
    this.#napp.keep(wish);
  }

  /** @param {string[]} addresses Where a credential is to be sent. */
  #checkPrivate(addresses) {
    if (this.#napp.exposesAuth) return;
    // With `env`, a loopback address is dialled directly.
    if (typeof this.#napp.httpProxy === "object" && addresses.some((address) => address.startsWith("ws://"))) {
      throw new RequestError("exposed", { error: "refusing to send a credential in plain text through a proxy: use wss://, or set `exposeAuth`" });
    }
    if (!addresses.every(isPrivate)) throw new RequestError("exposed");
  }

  /** @param {Link} link */
  redials(link) {
    return this.#wishes.get(link.app)?.link === link;
  }

  /** @param {string} app */
  isDialling(app) {
    return [...this.#pending].some(({ sentTo }) => sentTo === app);
  }

  /** @param {string} app */
  isTurnedAway(app) {
    return Boolean(this.#wishes.get(app)?.isTurnedAway);
  }

  /** @param {Link} link */
  forget(link) {
    if (this.#refused.get(link.app)?.link === link) this.#refused.delete(link.app);
    if (!this.redials(link)) return;
    this.#wishes.get(link.app)?.sleeper.close();
    this.#wishes.delete(link.app);
    this.#napp.router.reviewHeld();
    this.#abandonObsolete();
  }

  /**
   * Dials another app from now on, for a link that is about to take its id.
   * @param {Link} link
   * @param {string} app
   */
  rename(link, app) {
    const wish = /** @type {Wish} */ (this.#wishes.get(link.app));
    this.#wishes.delete(link.app);
    this.#wishes.set(app, wish);
    hurry(wish);
  }

  /** Ends all dials and the waits between them. */
  close() {
    this.#sleeper.close();
    for (const { sleeper } of this.#wishes.values()) sleeper.close();
    this.#abandonObsolete();
  }

  /**
   * Reacts to a change in the state of a link.
   * @param {Link} link
   */
  update(link) {
    const wish = this.#wishes.get(link.app);
    if (wish && link.isDirect) {
      Object.assign(wish, { failures: undefined, isGateway: link.isGateway, isTurnedAway: false });
      wish.sleeper.wake();
      if (wish.forever) this.#napp.router.reviewHeld();
    }
    this.#abandonObsolete();
  }

  #abandonObsolete() {
    for (const { isObsolete, controller } of this.#pending) if (isObsolete()) controller.abort();
  }

  /**
   * Dials again whenever the app is lost.
   * @param {Wish} wish One that has a `place`.
   */
  async keep(wish) {
    const { link, sleeper } = wish;
    const place = () => /** @type {Place} */ (wish.place);
    while (!sleeper.isClosed) {
      if (link.isDirect) {
        const since = performance.now();
        while (link.isDirect) await new Promise((resolve) => this.#napp.waiting.add(resolve));
        // Departures have a backoff of their own, which is spent online.
        const least = this.#napp.options.maxReconnectDelay > LONGEST_WAIT ? WORTHWHILE : 0;
        if (link.hasDeparted || performance.now() - since > Math.max(wish.wait, least)) wish.wait = FIRST_WAIT;
        // A login stays at the address that has the session.
        if (!wish.isUrgent) rotate(place().addresses);
      }
      const longest = this.#napp.handlers.hasWork ? Math.min(wish.wait, this.#longestWait(WORKER_WAIT)) : wish.wait;
      if (!wish.isUrgent) await sleeper.sleep(wish.failures?.restOf(place().addresses) || Math.random() * longest);
      wish.isUrgent = false;
      wish.wait = Math.min(2 * wish.wait, this.#longestWait(LONGEST_WAIT));
      await this.#attempt(wish, place(), this.#longestTry, wish.forever?.denials)
        .catch((error) => sleeper.isClosed || this.#redialFailed(wish, error));
    }
  }

  /**
   * @param {Wish} wish
   * @param {RequestError} error
   */
  #redialFailed(wish, error) {
    const { link } = wish;
    failuresOf(wish).last = error;
    if (!wish.isUrgent) this.#napp.handleDialFailure?.(error);
    if (canHeal(error) || wish.isUrgent) return;
    this.#warn(wish, error);
    if (!(error instanceof FinalRefusal)) return;
    if (!wish.forever) this.#stopDialling(link, error.reason);
    if (!wish.forever && error.reason === "unauthorized") this.#refused.set(link.app, wish);
    if (link.state !== "online") this.#napp.cancelAttempts(link, error.reason);
  }

  /**
   * @param {Wish} wish
   * @param {RequestError} error
   */
  #warn(wish, error) {
    const { app } = wish.link;
    if (wish.forever) return failuresOf(wish).report(this.#napp, app, error);
    this.#napp.warn({ name: "nacp:internal:register:error", reason: error.reason ?? "unreachable", app, error });
  }

  /**
   * Waits until a link that is disconnecting has been dropped. It is still online, but would fail all calls.
   * @param {string} app
   * @param {number} until
   */
  #awaitGoodbye(app, until) {
    return this.#try(until, this.#sleeper, async () => {
      this.#checkWanted(this.#sleeper);
      if (this.#napp.links.get(app)?.isLeaving) throw new RequestError("response-timeout");
    });
  }

  /**
   * Tries until it succeeds, or cannot, or the time is over.
   * @template T
   * @param {number} until
   * @param {Sleeper} sleeper
   * @param {(limit: number) => Promise<T>} attempt
   * @param {() => number} [rest] The milliseconds for which an attempt would be in vain.
   */
  async #try(until, sleeper, attempt, rest) {
    // A long wait would make a `connect` with a timeout give up early.
    const longest = until === Infinity ? this.#longestWait(IMPATIENT_WAIT) : IMPATIENT_WAIT;
    for (let wait = FIRST_WAIT; ; wait = Math.min(2 * wait, longest)) {
      try {
        return await attempt(Math.min(until - performance.now(), this.#longestTry));
      } catch (error) {
        this.#checkWanted(sleeper);
        if (!canHeal(error) || performance.now() + wait >= until) throw error;
      }
      await sleeper.sleep(rest?.() || wait);
    }
  }

  /** @param {Sleeper} sleeper */
  #checkWanted({ isClosed }) {
    if (isClosed) throw new RequestError(this.#napp.isClosed ? "terminated" : "no-route");
  }

  /**
   * Asks the addresses for a name until one answers. Each rests after a refusal (specification, rule 4.1.8).
   * @param {Pick<Place, "addresses" | "headers">} place
   * @param {Denials} denials
   */
  #askForever({ addresses, headers }, denials) {
    const failures = new Failures();
    /** @type {(address: string, share: Share) => Promise<string>} */
    const ask = async (address, share) => {
      const refusal = failures.refusalAt(address);
      if (refusal) throw refusal;
      return this.#ask({ address, headers }, share).catch((error) => {
        if (!this.#sleeper.isClosed) this.#napp.handleDialFailure?.(error);
        if (canHeal(error) && isRefusal(error)) {
          failures.rest(address, error);
          failures.report(this.#napp, undefined, error);
        }
        throw error;
      });
    };
    this.#unnamed.add(failures);
    const options = { failover: this.#failover, denials };
    const asking = this.#try(Infinity, this.#sleeper, (limit) => tryEach(addresses, limit, ask, options), () => failures.restOf(addresses));
    return asking.finally(() => this.#unnamed.delete(failures));
  }

  /**
   * Repeats an attempt at once if its credentials have become stale, or its link has turned out to be another user's.
   * @template T
   * @param {(isStale: () => boolean) => Promise<T>} attempt
   */
  async #asCurrentUser(attempt) {
    const { logins } = this.#napp;
    for (;;) {
      const { reauthenticated } = logins;
      const isStale = () => logins.reauthenticated !== reauthenticated;
      try {
        return await attempt(isStale);
      } catch (error) {
        if (!isStale() && !(error instanceof OtherUser)) throw error;
      }
    }
  }

  /**
   * Who answers at an address.
   * @param {{ address: string } & Pick<Place, "headers">} where
   * @param {Share} share
   * @returns {Promise<string>}
   */
  async #ask({ address, headers }, share) {
    const payload = { isGateway: false, decl: this.#napp.decl };
    const { answer, channel } = await this.#asCurrentUser((isStale) => {
      this.#checkWanted(this.#sleeper);
      return this.#exchange({ address, credentials: { headers }, to: "*", payload, share }, () => this.#sleeper.isClosed || isStale());
    });
    channel.close();
    return answer.from;
  }

  /**
   * @param {Wish} wish
   * @param {Place} place
   * @param {number} limit
   * @param {Denials} [denials]
   */
  async #attempt(wish, { addresses, auth, headers }, limit, denials) {
    /** @param {RequestError} error */
    const onskipped = (error) => wish.sleeper.isClosed || this.#warn(wish, error);
    let isTurnedAway = false;
    /** @type {Attempt} */
    const attempt = (address, share) =>
      this.#asCurrentUser((isStale) => this.#register(wish, { address, addresses, auth, headers }, share, isStale)).catch((error) => {
        if (error?.reason === "appId-in-use") wish.isTurnedAway = isTurnedAway = true;
        throw error;
      });
    const options = { failover: this.#failover, onskipped, denials };
    try {
      return await tryEach(addresses, limit, wish.forever && addresses === wish.place?.addresses ? this.#withRests(wish, attempt) : attempt, options);
    } catch (error) {
      wish.isTurnedAway = isTurnedAway;
      throw error;
    }
  }

  /**
   * Makes an attempt fail without a dial while its address rests after a refusal.
   * @param {Wish} wish
   * @param {Attempt} attempt
   * @returns {Attempt}
   */
  #withRests(wish, attempt) {
    const { place } = wish;
    return async (address, share) => {
      const refusal = wish.failures?.refusalAt(address);
      if (refusal) throw refusal;
      return attempt(address, share).catch((error) => {
        // A later `connect` or `reauthenticate` may have brought other credentials.
        if (isRefusal(error) && wish.place === place && !wish.isUrgent) {
          failuresOf(wish).rest(address, error);
          this.#warn(wish, error);
        }
        throw error;
      });
    };
  }

  /**
   * Makes a connection, and registers by it. Resolves with whether the app is online by that, and not by another.
   * @param {Wish} wish
   * @param {{ address: string } & Place} where
   * @param {Share} share
   * @param {() => boolean} isStale
   */
  async #register(wish, { address, addresses, auth, headers }, share, isStale) {
    const { link, sleeper } = wish;
    wish.isUrgent = false;
    this.#checkWanted(sleeper);
    if (link.isDirect) return false;
    const { id, app, channel: kept } = link;
    const payload = this.#napp.describe(link);
    // A foreign app that wakes may still accept this register, and then uses its old connection no more.
    const hasOther = () => link.isDirect && link.channel !== kept;
    // The peer would resume a session that the link has dropped, and replay its messages in vain.
    const isObsolete = () => sleeper.isClosed || hasOther() || link.id !== id || isStale();
    try {
      const request = { address, credentials: { auth, headers }, to: app, payload, share };
      const { answer, early, channel, roundTrip } = await this.#exchange(request, isObsolete);
      const { maxDeclBytes } = this.#napp.limits;
      const { peer, refusal } = parsePeer(answer.payload ?? {}, maxDeclBytes);
      const error = refusalOf(answer, app) ?? (refusal === "limit-reached" ? declarationError(app, maxDeclBytes) : refusal && refusalError(refusal));
      if (error?.reason === "appId-in-use") link.handleInUse();
      if (!error && kept && link.channel === kept) link.lose("replaced");
      const dropIfOther = () => link.dropIfOtherUser(peer?.user, { isRegistered: true }) || this.#napp.identifyDialled?.(link, addresses);
      if (!error && !isObsolete() && dropIfOther()) {
        channel.close();
        throw new OtherUser();
      }
      // It may have come by itself meanwhile, or this side has forgotten what it has told there.
      if (!error && !isObsolete() && !link.dropIfDisplaced(peer)) {
        bind(this.#napp, channel, link, { ...peer, size: answer.size, isDialled: true }, early, { roundTrip });
        return true;
      }
      if (error && error.reason !== "appId-in-use") channel.demote?.();
      channel.close();
      throw error ?? new RequestError("session-lost");
    } catch (error) {
      if (link.isDirect && !sleeper.isClosed) return false;
      throw error;
    }
  }

  /**
   * Dials and sends a register, which is abandoned once it is obsolete.
   * @param {{ address: string, credentials: Credentials, to: string, payload: object, share: Share }} request
   * @param {() => boolean} isObsolete
   */
  async #exchange(request, isObsolete) {
    /** @type {Pending} */
    const pending = { isObsolete, controller: new AbortController() };
    this.#pending.add(pending);
    try {
      return await register(this.#napp, { ...request, sent: () => (pending.sentTo = request.to), signal: pending.controller.signal });
    } finally {
      this.#pending.delete(pending);
    }
  }

  /**
   * A link that a gateway carries outlives the failure to connect directly.
   * @param {Link} link
   * @param {string} reason
   */
  #stopDialling(link, reason) {
    if (!link.channel?.gateway && !this.#napp.router.wants(link)) link.giveUp(reason);
    else this.forget(link);
  }
}

/** Its reason alone does not show that the app has sent it: the bytes of another protocol cause `version-mismatch` too. */
class FinalRefusal extends RequestError {}

/** Another app than the expected one has answered a register. */
export class OtherApp extends RequestError {
  /** @param {string} app */
  constructor(app) {
    super("expect-mismatch");
    this.app = app;
  }
}

/** The register has announced the link of the previous user, which is dropped now. */
class OtherUser extends Error {}

/**
 * Returns the error for the response to a register, unless `app` has accepted that.
 * @param {{ from: string, meta: { isOk?: unknown, whyNotOk?: unknown } }} response
 * @param {string} app
 */
function refusalOf({ from, meta: { isOk, whyNotOk } }, app) {
  if (from !== app && (isOk || whyNotOk === "expect-mismatch")) return new OtherApp(from);
  if (isOk) return undefined;
  const reason = typeof whyNotOk === "string" ? whyNotOk : "refused";
  return from === app ? refusalError(reason) : new RequestError(reason);
}

/** @param {string} reason Why the dialled app has refused this one, or this app has refused its response. */
function refusalError(reason) {
  return FINAL.has(reason) ? new FinalRefusal(reason) : new RequestError(reason);
}

/**
 * Tries each address once, dialling for `limit` milliseconds in all. The one that succeeds is left at the front. A failure that can heal is
 * reported in preference, so that one wrong address does not end the retries of the others.
 * @template T
 * @param {string[]} addresses
 * @param {number} limit
 * @param {(address: string, share: Share) => Promise<T>} attempt
 * @param {object} options
 * @param {number} options.failover The most milliseconds for an address that is not the last.
 * @param {Denials} [options.denials] These fail again without a dial, because repeating a password can lock the account.
 * @param {(error: RequestError) => void} [options.onskipped] Receives each failure that cannot heal and is not thrown.
 */
async function tryEach(addresses, limit, attempt, { failover, denials, onskipped }) {
  let time = limit;
  let transient;
  for (let left = addresses.length; ; left--) {
    /** @type {Share} */
    const share = { limit: left > 1 ? Math.min(time / 2, failover) : time };
    const [address] = addresses;
    try {
      if (denials?.has(address)) throw denials.get(address);
      return await attempt(address, share);
    } catch (error) {
      if (share.dialledAt !== undefined) time -= performance.now() - share.dialledAt;
      rotate(addresses);
      if (error instanceof FinalRefusal || !(error instanceof RequestError)) throw error;
      if (error.cause instanceof ProxyDenial) denials?.set(address, error);
      if (canHeal(error)) transient = error;
      else if (left > 1 || transient) onskipped?.(error);
      if (left === 1) throw transient ?? error;
    }
  }
}

/** @param {Wish} wish */
function failuresOf(wish) {
  return (wish.failures ??= new Failures());
}

/**
 * Ends and resets the backoff.
 * @param {Wish} wish
 */
function hurry(wish) {
  wish.wait = FIRST_WAIT;
  wish.failures?.endRests();
  wish.sleeper.wake();
}

/**
 * Whether a failure lasts until somebody changes a credential or a configuration (specification, rule 4.1.8).
 * @param {unknown} error
 */
function isRefusal(error) {
  return !(error instanceof RequestError) || error instanceof FinalRefusal || error.cause instanceof HandshakeRefusal;
}

/** @param {string[]} addresses */
function rotate(addresses) {
  addresses.push(...addresses.splice(0, 1));
}

/** @param {unknown} error */
function canHeal(error) {
  return error instanceof RequestError && !MISCONFIGURED.has(error.reason) && !(error.cause instanceof ProxyDenial);
}

/** @param {string} address */
function isPrivate(address) {
  return /^(wss|tls):\/\//.test(address) || isLocal(address);
}

/**
 * Whether `next` has each kind of credential that `previous` has, and one more.
 * @param {Place} next
 * @param {Place} previous
 */
function addsCredentials(next, previous) {
  /** @type {(place: Place, other: Place) => boolean} */
  const lacks = (place, other) => (place.auth === undefined && other.auth !== undefined) || (!place.headers && Boolean(other.headers));
  return lacks(previous, next) && !lacks(next, previous);
}
