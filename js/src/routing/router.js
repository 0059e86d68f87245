// @ts-check
// Links to apps behind gateways: introductions, routes and presence notices (specification, section 9).

import { ABANDON } from "../jobs/abandon.js";
import { reserveLink } from "./accepting.js";
import { FULL } from "../transport/channel.js";
import { LASTING, NOT_ADMITTED, RequestError } from "../base/error.js";
import { Failures } from "./failures.js";
import { frames } from "../wire/frames.js";
import { RECEIPT, isNativeId, isUnqueuedId, unqueuedId } from "../wire/ids.js";
import { Introduction, pauseOf } from "./introduction.js";
import { PROTOCOL } from "../base/limits.js";
import { Relay, Uplink } from "./relay.js";
import { Deadline } from "../base/timer.js";
import { admittedUser, hasChosenId, hasPrincipal, isSameUser, relayedUser, tagOfUser, userOfApp } from "../link/user.js";
import { announcesSession, fits, isWithin, parseIntroduction, parseSender } from "../wire/validation.js";

/** @typedef {import("../link/userlink.js").UserLink} Link */
/** @typedef {import("../link/user.js").User} User */
/** @typedef {import("./introduction.js").Admission} Admission */
/** @typedef {(refusal: string | undefined, user?: User) => void} Decided Receives the verdict of `admit`. */
/** @typedef {import("./introduction.js").Message} Message */

const INTRODUCE = "NApp.introduce";
/** Limits the list of requests in an introduction. It may wait for a policy, or reach a successor with a lower size limit. */
const MAX_INTRODUCTION_BYTES = 2048;
/** Message types that show that their sender believes it has a link to this app. */
const OPENS_LINK = new Set(["request", "signal", "subscribe"]);
/** The requests that only maintain a link or serve this app's own, and so need no user. */
const NEEDS_NO_USER = new Set([ABANDON, INTRODUCE, "NApp.declare", "NApp.health", "NApp.heartbeat", "NApp.part", "NApp.state"]);
/** The least milliseconds for which a refusal stands, so that a refused app's requests cannot keep its link offline. */
const REFUSAL = 1000;

export class Router {
  /** @type {Map<Link, Uplink>} The online gateways that this app chose. */
  #uplinks = new Map();
  /** @type {Map<Link, Introduction>} Links that use a gateway or are looking for one. */
  #introductions = new Map();
  /** @type {Map<Link, { calls: number, isReached: boolean }>} Links that `reach` keeps online. */
  #wanted = new Map();
  /** @type {Map<string, Link>} Those of them that have ended with `unauthorized`, and that a reauthentication revives. */
  #refused = new Map();
  /** @type {Map<string, { sender?: User, decided: Decided }>} The pending questions to `admit`, each with what follows its verdict. */
  #applicants = new Map();
  /** @type {WeakSet<Link>} The links to the apps that this one has addressed first, or dialled. */
  #addressed = new WeakSet();
  /** @type {WeakSet<Link>} The links that have been uplinks. A dropped link forgets what its peer announced. */
  #gateways = new WeakSet();
  #hasGateway = false;
  /** The date of the latest introduction. */
  #introducedAt = 0;
  #napp;

  /** @param {import("../../internal.js").App} napp */
  constructor(napp) {
    this.#napp = napp;
  }

  /** @param {Link} link */
  isGateway(link) {
    return this.#uplinks.has(link);
  }

  /** @param {Link} link */
  wasGateway(link) {
    return this.#gateways.has(link);
  }

  /** @param {Link} link */
  wants(link) {
    return this.#wanted.has(link);
  }

  /**
   * Resolves when `app` is online, and keeps looking for it whenever it is lost.
   * @param {string} app
   * @param {number} timeout In milliseconds.
   */
  async reach(app, timeout) {
    if (!this.#hasGateway) throw new RequestError("no-route", { error: `cannot reach \`${app}\`: connect to a gateway first` });
    const link = this.#address(app);
    const interest = this.#wanted.get(link) ?? { calls: 0, isReached: false };
    this.#wanted.set(link, interest);
    interest.calls += 1;
    this.endPause(link);
    if (link.state !== "online" && !this.#introductions.get(link)?.isUnanswered) this.#search(link);
    /** @type {Deadline | undefined} */
    let timer;
    const deadline = new Promise((_, reject) => (timer = new Deadline(() => reject(this.#unreachable(link)), timeout)));
    try {
      await Promise.race([link.online(), deadline]);
      interest.isReached = true;
      return link;
    } finally {
      timer?.cancel();
      if (--interest.calls === 0 && !interest.isReached && this.#wanted.delete(link)) this.#abandon(link, "no-route");
    }
  }

  /**
   * Like `reach`, but returns the link at once.
   * @param {string} app
   */
  want(app) {
    const link = this.#address(app);
    this.#wanted.set(link, Object.assign(this.#wanted.get(link) ?? { calls: 0 }, { isReached: true }));
    link.revive();
    this.endPause(link);
    if (this.#isMissing(link) && !this.#introductions.has(link)) this.#search(link);
    return link;
  }

  /** @param {string} app */
  #address(app) {
    const link = this.#napp.link(app);
    if (link.state === "dropped") this.#addressed.add(link);
    return link;
  }

  /** Called when there may be no `forever` gateway any more. */
  reviewHeld() {
    for (const link of this.#wanted.keys()) link.reviewHeld();
  }

  /** Looks again for the apps that have refused this one, unless they have a newer link. */
  reviveRefused() {
    for (const [app, link] of this.#refused) {
      if ((this.#napp.links.get(app) ?? link) !== link) continue;
      this.#napp.links.set(app, link);
      this.want(app);
    }
    this.#refused.clear();
  }

  /** Ends the waits between introductions. */
  skipBackoff() {
    for (const [link, { failures }] of this.#introductions) {
      failures?.endRests();
      if (this.#isMissing(link)) this.#introduce(link);
    }
  }

  /**
   * Introduces at once if the retries wait for a presence notice.
   * @param {Link} link
   */
  endPause(link) {
    if (this.#isPaused(link)) this.#search(link);
  }

  /**
   * Whether every online gateway has said that it will announce the app.
   * @param {Link} link
   */
  #isPaused(link) {
    const watchedBy = this.#introductions.get(link)?.watchedBy;
    return watchedBy !== undefined && this.#uplinks.size > 0 && [...this.#uplinks.values()].every((uplink) => watchedBy.has(uplink));
  }

  /** The links whose retries wait for a presence notice. */
  get #paused() {
    return [...this.#introductions.keys()].filter((link) => this.#isPaused(link));
  }

  /**
   * Returns why the online gateways have not led to an app.
   * @param {Link} link
   */
  lastError(link) {
    return this.#uplinks.size > 0 && this.#introductions.get(link)?.refusal ? this.#unreachable(link) : undefined;
  }

  /** @param {Link} link */
  #unreachable(link) {
    const reason = this.#introductions.get(link)?.refusal ?? "response-timeout";
    const why = new RequestError(reason).message + (NOT_ADMITTED.has(reason) ? ` (${reason})` : "");
    return new RequestError(reason, { error: `cannot reach \`${link.app}\` through a gateway: ${why}` });
  }

  /**
   * Returns the uplink through which an app may be online with a new link that is not online here yet.
   * @param {Link} link
   */
  halfOpenBy(link) {
    const uplink = link.state === "dropped" ? this.#introductions.get(link)?.halfOpenBy : undefined;
    return uplink && this.#uplinks.get(uplink.gateway) === uplink ? uplink : undefined;
  }

  /**
   * Tells such an app that none of its requests has started (specification, rule 4.9.5).
   * @param {Link} link
   */
  leaveHalfOpen(link) {
    const uplink = this.halfOpenBy(link);
    if (!uplink) return;
    const message = this.#napp.message("unregister", link.app, {}, { link: link.id, started: [] });
    this.#send(uplink, { ...message, id: unqueuedId(message.id) });
  }

  /**
   * Stops looking for an app.
   * @param {Link} link
   */
  forget(link) {
    this.#wanted.delete(link);
    if (this.#refused.get(link.app) === link) this.#refused.delete(link.app);
    this.#stop(link);
  }

  /**
   * Reacts to a change in the state of a link.
   * @param {Link} link
   */
  update(link) {
    if (this.#napp.redials(link)) this.#addressed.add(link);
    if (link.isDirect) {
      this.#stop(link);
      if (link.isGateway && this.#napp.redials(link) && !this.isGateway(link)) this.#addGateway(link);
    } else if (this.isGateway(link)) {
      this.#removeGateway(link);
    } else if (this.#isMissing(link)) {
      const introduction = this.#introductionOf(link);
      const { refusal } = introduction;
      this.#search(link);
      // Requests expire with the grace period, before the new introduction is answered.
      if (refusal && NOT_ADMITTED.has(refusal)) introduction.refusal ??= refusal;
    } else if (link.state !== "online") {
      this.#stop(link);
    }
  }

  /** @param {Link} link */
  #isMissing(link) {
    if (!this.#hasGateway || link.state === "online" || link.isGateway) return false;
    // The queued messages of an app that `admit` authenticated must not go to a namesake at the gateway.
    const mayRelay = link.via !== undefined || !link.isAuthenticated;
    return this.wants(link) || (link.state === "offline" && mayRelay);
  }

  /** @param {Link} gateway */
  #addGateway(gateway) {
    const channel = /** @type {import("./relay.js").Channel} */ (gateway.channel);
    const [uplink, paused] = [new Uplink(gateway, channel), new Set(this.#paused)];
    this.#uplinks.set(gateway, uplink);
    this.#gateways.add(gateway);
    this.#hasGateway = true;
    for (const link of this.#napp.links.values()) if (this.#isMissing(link) || paused.has(link)) this.#search(link, uplink);
  }

  /** @param {Link} gateway */
  #removeGateway(gateway) {
    const paused = this.#paused;
    this.#uplinks.delete(gateway);
    for (const link of paused) this.#search(link);
    for (const link of [...this.#napp.links.values()]) if (link.channel?.gateway === gateway) link.lose("disconnected");
  }

  /**
   * Handles a message from the connection of a gateway.
   * @param {Link} gateway
   * @param {Message} message
   */
  receive(gateway, message) {
    const { type, from, meta, payload } = message;
    const uplink = this.#uplinks.get(gateway);
    if (!uplink || from === "*" || from === this.#napp.app) return;
    if (from === gateway.app) {
      const notice = type === "notify" && gateway.isNative && meta?.seq === undefined && meta?.targetSubName;
      if (notice === "NApp.sender") return this.#handleSender(uplink, payload ?? {});
      return notice === "NApp.presence" ? this.#handlePresence(uplink, payload ?? {}) : gateway.receive(message);
    }
    message.sender = uplink.senderOf(from);
    if (type === "request" && meta?.target === INTRODUCE && announcesSession(payload)) return this.#handleIntroduction(uplink, message);
    const link = this.#napp.links.get(from);
    // A gateway continues to send receipts after the app has connected directly.
    if (type === "ack" && meta?.parentId === RECEIPT && link?.channel?.gateway !== gateway) return;
    if (type === "register" || link?.isDirect) return this.#warn("source-mismatch", from);
    if (link && type === "response") {
      const answered = this.#introductions.get(link)?.takeResponse(meta?.parentId);
      if (answered) return this.#handleResponse(uplink, link, message, answered);
      // The gateway responds in the name of an absent app. The message is replayed when the app returns.
      if (meta?.whyNotOk === "no-route" && !link.acceptsNoRoute(meta.parentId, isUnqueuedId(message.id))) return;
    }
    if (type === "ack") return link?.receive(message, link.channel?.gateway === gateway);
    if (link?.state !== "online") return this.#handleEarly(uplink, message);
    if (link.channel?.gateway === gateway) return this.#deliver(uplink, link, message);
    if (!link.isNative && !this.#napp.hasPolicy) return link.isOfOtherThan(relayedUser(from, message.sender, gateway)) || link.receive(message);
    // A foreign app has replaced the native one. Anything else off the route is stale, and will be replayed on it.
    if (isNativeId(message.id)) this.#recordGap(uplink, link);
    else link.lose("reintroduced");
  }

  /**
   * Passes a message to its link, unless it would be handled as a user who has not sent it, or has been refused.
   * @param {Uplink} uplink
   * @param {Link} link
   * @param {Message} message
   */
  #deliver(uplink, link, message) {
    const { type, meta } = message;
    if (type !== "subscribe" && (type !== "request" || NEEDS_NO_USER.has(meta?.target))) return link.receive(message);
    const { isOfPreviousUser, onlineAt } = this.#introductionOf(link);
    if (isOfPreviousUser) return;
    if (link.user?.role !== "none" || performance.now() - onlineAt < link.patience(REFUSAL)) return link.receive(message);
    // That asks `admit` again, and makes the app replay the message.
    link.lose("reintroduced");
    this.#handleEarly(uplink, message);
  }

  /**
   * @param {Uplink} uplink
   * @param {{ app?: any, user?: unknown }} notice
   */
  #handleSender(uplink, { app, user }) {
    if (!fits(app, PROTOCOL.maxNameBytes)) return;
    const sender = /** @type {User | undefined} */ (parseSender(user));
    uplink.addNotice({ app, user: sender });
    const link = this.#napp.links.get(app);
    // What follows would pass for the messages of the previous user.
    if (link?.channel?.gateway === uplink.gateway && !isSameUser(this.#introductionOf(link).sender, sender)) link.lose("reintroduced");
  }

  /**
   * Remembers a message that is dropped while `admit` decides on an introduction through the same gateway.
   * @param {Uplink} uplink
   * @param {Link} link
   */
  #recordGap(uplink, link) {
    if (this.#applicants.has(questionOf(uplink, link.app, "introduction"))) this.#introductionOf(link).hasGap = true;
  }

  /**
   * Handles a message from an app that is not online: it is foreign, or this app has forgotten it.
   * @param {Uplink} uplink
   * @param {Message} message
   */
  #handleEarly(uplink, message) {
    const known = this.#napp.links.get(message.from);
    if (!known || !this.#introductions.has(known)) {
      if (!OPENS_LINK.has(message.type)) return;
      if (this.#napp.hasPolicy || known?.isAuthenticated) return this.#warn("not-registered", message.from);
    }
    // A foreign app does not replay the message for the next link.
    const isForeign = !this.#napp.hasPolicy && OPENS_LINK.has(message.type) && !isNativeId(message.id);
    const admission = isForeign && known?.isForeign && this.#identify(uplink, known.app, message.sender);
    if (admission) known.dropUnlessOf(admission.user);
    const link = this.#open(message.from);
    if (!link) return;
    const introduction = this.#introductionOf(link);
    introduction.handleLife();
    this.#recordGap(uplink, link);
    const isExpected = !this.#needsAdmission(link) || introduction.admittedBy.has(uplink);
    if (isExpected && !introduction.buffer(message, this.#napp.memory)) this.#warn("limit-reached", link.app);
    if (!introduction.isUnanswered) this.#introduce(link, uplink);
  }

  /**
   * @param {Uplink} uplink
   * @param {{ app?: any, isOnline?: unknown, instance?: unknown, isWatched?: unknown }} notice
   */
  #handlePresence(uplink, { app, isOnline, instance, isWatched }) {
    const link = this.#napp.links.get(app);
    if (!link) return;
    if (link.state === "online") {
      if (link.channel?.gateway !== uplink.gateway || (link.isNative && instance === link.peer.instance)) return;
      link.lose("disconnected");
    }
    if (isOnline && this.#introductions.has(link)) this.#search(link, uplink);
    else if (isWatched === true) this.#handleAbsence(uplink, link);
    this.#askNextGateway(link);
  }

  /**
   * A gateway has said that it will send a notice when the app comes online.
   * @param {Uplink} uplink
   * @param {Link} link
   */
  #handleAbsence(uplink, link) {
    const introduction = this.#introductions.get(link);
    if (!introduction || link.state === "online" || introduction.watchedBy.has(uplink)) return;
    introduction.watchedBy.add(uplink);
    if (this.#isPaused(link)) this.#scheduleRetry(link, introduction);
  }

  /**
   * Continues the round of all gateways that follows a pause.
   * @param {Link} link
   */
  #askNextGateway(link) {
    const next = [...this.#uplinks.values()].find((uplink) => this.#introductions.get(link)?.isDueAt(uplink));
    if (next) this.#introduce(link, next);
  }

  /**
   * @param {Uplink} uplink
   * @param {Message} message
   */
  #handleIntroduction(uplink, { id, from, t, payload, sender }) {
    this.#acknowledge(uplink, from, id);
    const { peer, refusal } = parseIntroduction(payload, this.#napp.limits.maxDeclBytes);
    /** @param {string} [whyNotOk] */
    const refuse = (whyNotOk) => this.#respond(uplink, from, { parentId: id, isOk: false, whyNotOk }, {});
    if (!peer) return refuse(refusal);
    const kept = isWithin(payload, MAX_INTRODUCTION_BYTES) ? payload : {};
    const link = this.#napp.links.get(from);
    // On a long route a retry crosses our response, and a replay would send everything twice.
    const wouldReplay = link?.channel?.gateway === uplink.gateway && link.knows(peer) && link.awaitsAck;
    if (wouldReplay && this.#introductions.get(link)?.takeRepeat(id, payload.repeats, link)) return;
    /** @type {Decided} */
    const decided = (reason, admitted) => {
      const known = this.#napp.links.get(from);
      const isExpected = known && !this.#needsAdmission(known) && (this.wants(known) || this.#introductions.get(known)?.isUnanswered);
      const admission = reason && !isExpected ? undefined : this.#identify(uplink, from, sender, admitted);
      if (admission) this.#accept(uplink, { id, from, t, payload: kept }, peer, admission);
      else refuse(reason ?? "unauthorized");
    };
    if (this.#napp.hasPolicy) this.#askPolicy(uplink, from, sender, "introduction", decided);
    else decided(undefined);
  }

  /**
   * Returns the admission of an app behind a gateway, unless its user must not have that id (specification, rules 20.1.3 to 20.1.6).
   * @param {Uplink} uplink
   * @param {string} app
   * @param {User | undefined} sender
   * @param {User} [admitted] Absent if `admit` has refused the app, or there is no policy.
   * @returns {Admission | undefined}
   */
  #identify({ gateway }, app, sender, admitted) {
    const refused = { ...userOfApp("none", app), isAddressable: sender?.isAddressable ?? true };
    let user = this.#napp.hasPolicy ? (admitted ?? refused) : relayedUser(app, sender, gateway);
    // `admit` has seen only the id, which the gateway may have let a principal choose.
    if (admitted && !hasPrincipal(admitted) && sender?.role === "verified") user = sender;
    return hasChosenId(user === refused ? sender : user) && this.#napp.isReserved(app) ? undefined : { user, sender };
  }

  /**
   * Whether a refusal by `admit` keeps the app from coming online through a gateway (specification, rules 10.2 and 10.1.3).
   * @param {Link} link
   */
  #needsAdmission(link) {
    const isGuest = !this.#addressed.has(link) && !this.#napp.redials(link);
    return this.#napp.hasPolicy && (isGuest || link.user?.role === "verified");
  }

  /**
   * Returns the admission of the process that has answered an introduction, if it has one.
   * @param {Uplink} uplink
   * @param {Link} link
   * @param {User | undefined} sender
   */
  #admissionOf(uplink, link, sender) {
    if (!this.#napp.hasPolicy) return this.#identify(uplink, link.app, sender);
    const admission = this.#introductionOf(link).admittedBy.get(uplink);
    return isSameUser(admission?.sender, sender) ? admission : undefined;
  }

  /**
   * Asks `admit` about an app behind a gateway. If the same question is pending, its verdict goes to this `decided` instead.
   * @param {Uplink} uplink
   * @param {string} app
   * @param {User | undefined} sender
   * @param {"introduction" | "response"} occasion
   * @param {Decided} decided
   */
  #askPolicy(uplink, app, sender, occasion, decided) {
    const { admit, limits, relayedThrottle } = this.#napp;
    const key = questionOf(uplink, app, occasion);
    const isPending = this.#applicants.has(key);
    if (!isPending && this.#applicants.size >= limits.maxUnregisteredPeers) return decided("limit-reached");
    this.#applicants.set(key, { sender, decided });
    if (isPending) return;
    /** @type {User | undefined} */
    let user;
    const ask = async () => (user = admittedUser(app, typeof admit === "function" && await admit(app, undefined, { gateway: uplink.gateway.app })));
    relayedThrottle.check(app, app, undefined, ask).then((reason) => {
      const latest = this.#applicants.get(key);
      this.#applicants.delete(key);
      // `admit` is not asked about a dialled app on its own connection either (specification, rule 20.1.5).
      const isVouchedFor = this.#napp.isReserved(app) && latest?.sender?.name === app && latest.sender.role !== "stranger";
      if (reason === "unauthorized" && isVouchedFor) return latest.decided(undefined, admittedUser(app, true));
      if (reason === "unauthorized") this.#revoke(uplink, app);
      latest?.decided(reason, reason ? undefined : user);
    });
  }

  /**
   * The messages of a refused app would pass for those of the process that was admitted on the same route.
   * @param {Uplink} uplink
   * @param {string} app
   */
  #revoke(uplink, app) {
    const link = this.#napp.links.get(app);
    if (!link || !this.#needsAdmission(link)) return;
    this.#introductions.get(link)?.admittedBy.delete(uplink);
    if (link.channel?.gateway === uplink.gateway) link.lose("reintroduced");
  }

  /**
   * Disregards a response, and introduces again once the app is admitted, which makes it replay what it has sent meanwhile.
   * @param {Uplink} uplink
   * @param {Link} link
   * @param {User | undefined} sender
   */
  #admitResponder(uplink, link, sender) {
    const introduction = this.#introductionOf(link);
    // Going offline sends an introduction. Through another gateway, it would move the app there, and need another admission.
    if (link.state === "online") introduction.retryBy = uplink;
    link.lose("reintroduced");
    introduction.isUnanswered = true;
    if (this.#napp.hasPolicy) this.#askPolicy(uplink, link.app, sender, "response", (refusal, admitted) => {
      const isCurrent = this.#introductions.get(link) === introduction && this.#uplinks.get(uplink.gateway) === uplink;
      const admission = refusal && this.#needsAdmission(link) ? undefined : this.#identify(uplink, link.app, sender, admitted);
      if (!admission || !isCurrent) return;
      // If the app's own introduction has brought the link online meanwhile, it was online first, and has replayed nothing since.
      if (link.state !== "online") introduction.admittedBy.set(uplink, admission);
      else if (link.channel?.gateway !== uplink.gateway) return;
      this.#introduce(link, uplink);
    });
  }

  /**
   * An introduction may be stale, so it takes the link online only if it continues the known session, and no other has put that in doubt.
   * @param {Uplink} uplink
   * @param {Pick<Message, "id" | "from" | "t" | "payload">} message
   * @param {Record<string, unknown>} peer
   * @param {Admission} admission
   * @returns {unknown}
   */
  #accept(uplink, message, peer, admission) {
    const { id, from, t, payload } = message;
    if (this.#uplinks.get(uplink.gateway) !== uplink || this.#napp.isClosed) return;
    const link = this.#open(from);
    if (!link) return this.#respond(uplink, from, { parentId: id, isOk: false, whyNotOk: "limit-reached" }, {});
    if (link.isLeaving) return;
    if (link.isDirect) return link.probe();
    if (this.#napp.logins.needsRegister(link.app, peer.user)) return;
    const introduction = this.#introductionOf(link);
    if (introduction.isOutdated(peer.instance, t)) return;
    if (link.isOfOtherThan(admission.user)) {
      if (link.state === "online") return this.#challenge(uplink, link, peer.link);
      introduction.restart();
      link.expel();
      return this.#accept(uplink, message, peer, admission);
    }
    // The app learns its tag from the response, before the link is online here.
    link.user = admission.user;
    introduction.handleLife();
    const hasCrossed = introduction.isCrossedBy(uplink);
    introduction.wasCrossed ||= hasCrossed;
    // An app introduces itself before it has asked its policy again, so only its response names the user after a reauthentication.
    const awaitsTag = this.#napp.logins.isUnconfirmed(from) || (link.awaitsUser && peer.user !== undefined);
    const isKnown = link.knows(peer);
    const resumes = isKnown && !introduction.isInDoubt && !introduction.hasGap && !awaitsTag;
    if (!resumes) this.#doubt(uplink, link, peer.link);
    introduction.admittedBy.set(uplink, admission);
    if (hasCrossed && precedes(this.#napp.app, from)) this.#introduce(link, uplink);
    const maxBytes = Math.min(Number(peer.maxMessageBytes ?? Infinity), uplink.gateway.maxMessageBytes);
    const describe = () => link.describeRequests({ ...this.#napp.decl, ...this.#session(link) }, maxBytes, peer);
    const respond = () => {
      const responseId = this.#respond(uplink, from, { parentId: id, isOk: true }, describe());
      // A known app introduces itself after a fault, which may also cost this response. Its retries must then get another.
      if (responseId && !isKnown) introduction.respondedTo(id);
      return responseId;
    };
    if (resumes) {
      if (link.dropIfOtherUser(peer.user)) return this.#searchAfterDrop(link, uplink);
      introduction.finish(admission.sender);
      link.readCurrent(undefined, payload);
      return link.reroute(this.#relay(uplink, link), respond);
    }
    if (introduction.isUnanswered) introduction.retryBy = uplink;
    else this.#introduce(link, uplink);
    introduction.halfOpenBy = uplink;
    respond();
  }

  /**
   * @param {Uplink} uplink
   * @param {Link} link
   */
  #relay(uplink, link) {
    return new Relay(uplink, { isLeader: precedes(this.#napp.app, link.app) });
  }

  /**
   * Takes the link offline until a response shows which one is current.
   * @param {Uplink} uplink
   * @param {Link} link
   * @param {unknown} claimed
   */
  #doubt(uplink, link, claimed) {
    const introduction = this.#introductionOf(link);
    introduction.doubt(claimed);
    if (link.state !== "online") return;
    link.lose("reintroduced");
    if (introduction.uplink !== uplink) introduction.restart();
  }

  /**
   * Another user's introduction may be stale, so only a response can take the id from an online link (specification, rule 10.1.4).
   * @param {Uplink} uplink
   * @param {Link} link
   * @param {unknown} claimed
   */
  #challenge(uplink, link, claimed) {
    this.#doubt(uplink, link, claimed);
    if (!this.#introductionOf(link).isUnanswered) this.#introduce(link, uplink);
  }

  /**
   * Handles the response to one of this app's introductions.
   * @param {Uplink} uplink
   * @param {Link} link
   * @param {Message} message
   * @param {import("./introduction.js").Sent} answered
   */
  #handleResponse(uplink, link, { id, meta, payload, size, sender }, { claimed, sentAt }) {
    if (meta.whyNotOk !== "no-route") {
      this.#acknowledge(uplink, link.app, id);
      this.#introductionOf(link).handleLife();
    } else if (payload?.isWatched === true) {
      this.#handleAbsence(uplink, link);
    }
    if (meta.isOk !== true) return this.#handleRefusal(uplink, link, typeof meta.whyNotOk === "string" ? meta.whyNotOk : "refused");
    const { peer, refusal = "malformed" } = parseIntroduction(payload, this.#napp.limits.maxDeclBytes);
    if (!peer) return this.#handleRefusal(uplink, link, refusal);
    if (this.#napp.logins.needsRegister(link.app, peer.user)) return;
    if (claimed !== undefined && claimed !== peer.link) {
      this.#introductionOf(link).forget();
      return this.#introduce(link, uplink);
    }
    const isBound = link.channel?.gateway === uplink.gateway && link.knows(peer);
    const admitted = isBound ? link.user : this.#admissionOf(uplink, link, sender)?.user;
    if (!admitted) return this.#admitResponder(uplink, link, sender);
    // Another process could replace a foreign app unnoticed.
    const user = this.#napp.hasPolicy && !peer.link && admitted.role !== "none" ? userOfApp("stranger", link.app) : admitted;
    if (link.dropUnlessOf(user)) return this.#searchAnew(link.app, uplink);
    if (link.dropIfOtherUser(peer.user) || link.dropIfDisplaced(peer)) return this.#searchAfterDrop(link, uplink);
    const roundTrip = performance.now() - sentAt;
    if (isBound) return link.recordRoundTrip(roundTrip);
    const introduction = this.#introductionOf(link);
    const early = introduction.finish(sender).filter((message) => isSameUser(message.sender, sender));
    const [tag, knownAs] = [tagOfUser(user), payload.knownAs];
    introduction.isOfPreviousUser = tag !== undefined && typeof knownAs === "string" && knownAs !== tag;
    link.user = user;
    link.bind(this.#relay(uplink, link), { ...peer, size, source: link.consumer }, { roundTrip });
    if (link.isNative) link.readCurrent(id, payload);
    for (const message of early) if (!link.isNative && link.state === "online") link.receive(message);
    // The response may be older than the app's introduction through the other gateway, where it would then stay. And a session of the
    // previous user ends only when the app sees the present tag.
    if ((introduction.wasCrossed || introduction.isOfPreviousUser) && link.state === "online") this.#introduce(link, uplink);
  }

  /**
   * @param {Uplink} uplink
   * @param {Link} link
   * @param {string} reason
   */
  #handleRefusal(uplink, link, reason) {
    if (link.state === "online") return;
    const introduction = this.#introductionOf(link);
    introduction.refusal = reason;
    if (LASTING.has(reason)) {
      if (!this.#napp.redials(link)) this.#napp.cancelAttempts(link, reason);
      return link.isForever ? this.#rest(uplink, link) : this.#abandon(link, reason);
    }
    if (reason !== "no-route") return;
    introduction.noRoute.add(uplink);
    const next = [...this.#uplinks.values()].find((other) => !introduction.noRoute.has(other));
    if (next) return this.#introduce(link, next);
    if (!this.wants(link)) this.#abandon(link, reason);
    this.#askNextGateway(link);
  }

  /**
   * Backs off from a `forever` peer that has refused this app.
   * @param {Uplink} uplink
   * @param {Link} link
   */
  #rest({ gateway }, link) {
    const [introduction, error] = [this.#introductionOf(link), this.#unreachable(link)];
    const failures = (introduction.failures ??= new Failures());
    failures.report(this.#napp, link.app, error);
    // Several introductions may have been under way.
    if (!failures.refusalAt(gateway.app)) failures.rest(gateway.app, error);
    introduction.schedule(() => this.#retry(link, introduction), failures.restOf([gateway.app]));
  }

  /**
   * Ends the search for an app without a session. An offline link is sought until its grace period ends.
   * @param {Link} link
   * @param {string} reason
   */
  #abandon(link, reason) {
    if (link.state !== "dropped") return;
    if (this.#napp.redials(link)) return this.#stop(link);
    const isRefused = reason === "unauthorized" && this.#wanted.get(link)?.isReached;
    link.giveUp(reason);
    if (isRefused) this.#refused.set(link.app, link);
  }

  /**
   * @param {Link} link
   * @param {Uplink} [uplink]
   */
  #search(link, uplink) {
    this.#introductionOf(link).restart();
    this.#introduce(link, uplink);
  }

  /**
   * @param {Link} link
   * @param {Uplink} uplink
   */
  #searchAfterDrop(link, uplink) {
    // A link that is wanted has already begun to search.
    if (!this.wants(link)) this.#searchAnew(link.app, uplink);
  }

  /**
   * @param {string} app
   * @param {Uplink} uplink
   */
  #searchAnew(app, uplink) {
    const next = this.#open(app);
    if (next) this.#search(next, uplink);
  }

  /**
   * Sends an introduction through `preferred`, or else through the next gateway, and schedules a retry.
   * @param {Link} link
   * @param {Uplink} [preferred]
   * @param {{ isRetry?: boolean }} [options]
   */
  #introduce(link, preferred, { isRetry = false } = {}) {
    const introduction = this.#introductionOf(link);
    const uplinks = [...this.#uplinks.values()];
    const next = uplinks[(uplinks.findIndex((other) => other === introduction.uplink) + 1) % uplinks.length];
    const uplink = preferred ?? uplinks.find((other) => other === introduction.retryBy) ?? next;
    this.#scheduleRetry(link, introduction, uplink);
    if (!uplink) return;
    const repeats = isRetry ? introduction.repeatedBy(uplink) : undefined;
    const session = { ...this.#session(link), ...(repeats && { repeats }) };
    const message = this.#napp.message("request", link.app, { kind: "ability", target: INTRODUCE }, this.#announcement(link, uplink, session));
    message.id = unqueuedId(message.id);
    introduction.sent(message.id, uplink);
    // The app ignores an introduction that is dated before another, and the wall clock can be set back.
    this.#introducedAt = Math.max(this.#introducedAt + 1, Date.now());
    this.#send(uplink, { ...message, t: this.#introducedAt });
    // The app may bind on it after dropping earlier messages, which later ones must not overtake.
    if (link.isNative && link.channel?.gateway === uplink.gateway) link.replay();
  }

  /**
   * @param {Link} link
   * @param {Introduction} introduction
   * @param {Uplink} [uplink] The route of the introduction. An app that has not answered yet is at least as far away as its gateway.
   */
  #scheduleRetry(link, introduction, uplink) {
    const [retry, { options }] = [() => this.#retry(link, introduction), this.#napp];
    if (this.#isPaused(link)) return introduction.schedule(retry, pauseOf(options, link.state !== "dropped" || !this.wants(link)));
    const delay = link.patience(introduction.nextDelay(link.state === "dropped" && link.isForever, options.maxReconnectDelay));
    introduction.schedule(retry, uplink?.gateway.patience(delay) ?? delay);
  }

  /**
   * Returns the keys of an introduction or its response that identify the session, and as whom each side knows the other.
   * @param {Link} link
   */
  #session(link) {
    const user = link.isForeign ? undefined : tagOfUser(link.user);
    return { ...this.#napp.session(link), ...(user && { user }), ...(link.state !== "dropped" && this.#napp.logins.knownAs(link.app)) };
  }

  /**
   * An introduction that may resume a session describes the outbox, since the app then asks for no response of ours.
   * @param {Link} link
   * @param {Uplink} uplink
   * @param {object} session
   */
  #announcement(link, uplink, session) {
    if (link.state === "dropped" || !link.isNative) return session;
    return link.describeRequests(session, Math.min(MAX_INTRODUCTION_BYTES, link.maxMessageBytes, uplink.gateway.maxMessageBytes));
  }

  /**
   * @param {Link} link
   * @param {Introduction} introduction
   */
  #retry(link, introduction) {
    // The replay behind a retry would restart the ACK timeout, which detects a silent route anyway.
    if (link.state === "online") return;
    const hasExpired = link.state === "dropped" && performance.now() - introduction.startedAt >= this.#napp.options.grace;
    if (hasExpired && !this.wants(link)) return this.#abandon(link, "no-route");
    if (introduction.isUnanswered && !introduction.isExplained) introduction.uplink?.gateway.probe();
    if (this.#isPaused(link)) introduction.expirePromises([...this.#uplinks.values()]);
    this.#introduce(link, undefined, { isRetry: true });
  }

  /** @param {Link} link */
  #stop(link) {
    this.#introductions.get(link)?.finish();
    this.#introductions.delete(link);
  }

  /** @param {string} app */
  #open(app) {
    if (this.#napp.isClosed) return undefined;
    return reserveLink(this.#napp, app) ? this.#napp.link(app) : void this.#warn("limit-reached", app);
  }

  /** @param {Link} link */
  #introductionOf(link) {
    const introduction = this.#introductions.get(link) ?? new Introduction();
    this.#introductions.set(link, introduction);
    return introduction;
  }

  /**
   * @param {Uplink} uplink
   * @param {string} to
   * @param {string} parentId
   */
  #acknowledge(uplink, to, parentId) {
    uplink.gateway.writeControl(this.#napp.encode(this.#napp.message("ack", to, { parentId })));
  }

  /**
   * @param {Uplink} uplink
   * @param {string} to
   * @param {object} meta
   * @param {object} payload
   */
  #respond(uplink, to, meta, payload) {
    return this.#send(uplink, this.#napp.message("response", to, { ...meta, kind: "ability" }, payload));
  }

  /**
   * Returns the id of the message, or drops it if the connection is congested; introductions are retried.
   * @param {Uplink} uplink
   * @param {{ id: string, t?: unknown }} message
   */
  #send({ handshakes }, message) {
    const chunk = Math.min(FULL, this.#napp.limits.chunkSize);
    if (handshakes.unsent >= FULL) return undefined;
    for (const frame of frames(this.#napp.encode(message), chunk)) handshakes.send(frame);
    return message.id;
  }

  /**
   * @param {string} reason
   * @param {string} app
   */
  #warn(reason, app) {
    this.#napp.warn({ name: "nacp:internal:inbound:error", reason, app });
  }
}

/**
 * Returns the key of a pending question to `admit`.
 * @param {Uplink} uplink
 * @param {string} app
 * @param {"introduction" | "response"} occasion
 */
function questionOf(uplink, app, occasion) {
  return JSON.stringify([uplink.gateway.app, app, occasion]);
}

/**
 * Compares app ids by their UTF-8 bytes, which `<` does not.
 * @param {string} one
 * @param {string} other
 */
function precedes(one, other) {
  const [left, right] = [one, other].map((app) => new TextEncoder().encode(app));
  const at = left.findIndex((byte, index) => byte !== right[index]);
  return at < 0 ? left.length < right.length : left[at] < right[at];
}
