// @ts-check
// The state of the handshake with one app behind a gateway (specification, section 9.2).

import { PROTOCOL } from "../base/limits.js";
import { MAX_TIMER, backgroundTimer, extendedBy } from "../base/timer.js";

/** @typedef {import("./relay.js").Uplink} Uplink */
/** @typedef {{ type: string, id: string, from: string, t?: unknown, meta?: any, payload?: any, size: number, sender?: User }} Message */
/** @typedef {import("../link/user.js").User} User */
/** @typedef {{ user: User, sender?: User }} Admission As which user an app is admitted, and which one its gateway has named. */
/**
 * @typedef {object} Sent
 * @property {string} id
 * @property {number} sentAt
 * @property {unknown} [claimed] The link with which the app has introduced itself since. A response with another may be a predecessor's.
 */

/** Milliseconds. The pause for an absent app is never shorter. */
const LONG_DELAY = 10_000;
/** Milliseconds between introductions. The last value repeats, or doubles up to a longer `maxReconnectDelay`. */
const DELAYS = [1000, 2000, 4000, LONG_DELAY];
/** The same, while requests may be held for the app. */
const EAGER_DELAYS = [100, 200, 400, 800, 1600, 3200, 4000];
/** Milliseconds between the introductions to an absent app if heartbeats are disabled: their default interval. */
const DEFAULT_PAUSE = 60_000;
/** Milliseconds for which a gateway promises its notice. */
const MAX_PAUSE = 600_000;
/** On a slow connection, the response to one introduction arrives after several more were sent. */
const MAX_SENT = 16;
/** A repeat that arrives so many milliseconds after this app's response probably means that it was lost, unless the route is long. */
const CROSSING = 5000;

export class Introduction {
  /** @type {Sent[]} The latest introductions, all sent through `uplink`. Only their responses count. */
  #sent = [];
  #retries = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  /** @type {{ instance: unknown, time: number } | undefined} The app's newest introduction. */
  #newest;
  /** @type {{ messages: Message[], account: import("../base/memory.js").Account } | undefined} */
  #early;
  /** @type {{ covers: string, sentAt: number } | undefined} This app's last response, and the app's last introduction that it covers. */
  #response;
  /** @type {Uplink[]} The gateways whose promises have expired, and that have not been asked since. */
  #unasked = [];

  /** @type {Uplink | undefined} The gateway of the latest introduction. */
  uplink;
  /** @type {Uplink | undefined} The gateway through which the app has introduced itself or responded since then. */
  retryBy;
  isUnanswered = false;
  /** Whether an introduction of the app has crossed the latest. */
  wasCrossed = false;
  /** Whether the app has introduced itself with an unknown link since it was last online. */
  isInDoubt = false;
  /** Whether a message was dropped while `admit` decided on an introduction. The next would overtake it, so only a response counts. */
  hasGap = false;
  /** @type {Uplink | undefined} The gateway through which this app has answered the app's own introduction, until the link is online. */
  halfOpenBy;
  /** @type {WeakSet<Uplink>} Gateways that do not know the app. */
  noRoute = new WeakSet();
  /** @type {WeakSet<Uplink>} Gateways at which the app is absent, and that will send a notice when it comes. */
  watchedBy = new WeakSet();
  /** @type {WeakMap<Uplink, Admission>} The gateways through which `admit` lets the app come online, once. */
  admittedBy = new WeakMap();
  /** @type {User | undefined} The user that the gateway had named when the link came online. */
  sender;
  /** Whether the session began for another user, whose late requests may still arrive (specification, rule 20.3.10). */
  isOfPreviousUser = false;
  /** When the link last came online. A refusal that it has outlived stands for a while. */
  onlineAt = -Infinity;
  /** @type {string | undefined} The reason of the latest refusal. */
  refusal;
  /** @type {import("./failures.js").Failures | undefined} Set while a `forever` peer refuses this app. */
  failures;
  startedAt = performance.now();

  /** Ignores the responses to all earlier introductions, and resets the backoff. */
  restart() {
    clearTimeout(this.#timer);
    this.forget();
    this.#retries = 0;
    this.isUnanswered = false;
    this.noRoute = new WeakSet();
    this.#forgetPromises();
    this.admittedBy = new WeakMap();
    this.refusal = this.#response = undefined;
  }

  /**
   * @param {string} id
   * @param {Uplink} uplink
   */
  sent(id, uplink) {
    const sent = { id, sentAt: performance.now() };
    this.#sent = uplink === this.uplink ? [...this.#sent, sent].slice(-MAX_SENT) : [sent];
    this.#unasked = this.#unasked.filter((other) => other !== uplink);
    this.uplink = uplink;
    this.retryBy = undefined;
    this.isUnanswered = true;
    this.wasCrossed = false;
  }

  /**
   * Returns the id of the latest introduction if a retry through this gateway only repeats it.
   * @param {Uplink} uplink
   */
  repeatedBy(uplink) {
    return this.isUnanswered && this.uplink === uplink ? this.#sent.at(-1)?.id : undefined;
  }

  /** @param {string} id */
  respondedTo(id) {
    this.#response = { covers: id, sentAt: performance.now() };
  }

  /**
   * Returns whether an introduction of the app repeats one whose response may be on its way. That response then covers it too.
   * @param {string} id
   * @param {unknown} repeats
   * @param {{ patience(time: number): number }} link
   */
  takeRepeat(id, repeats, link) {
    const response = this.#response;
    if (!response || repeats !== response.covers || performance.now() - response.sentAt >= link.patience(CROSSING)) return false;
    response.covers = id;
    return true;
  }

  /**
   * Returns the milliseconds until the next introduction.
   * @param {boolean} isEager
   * @param {number} maxReconnectDelay
   */
  nextDelay(isEager, maxReconnectDelay) {
    const delays = isEager && !this.failures ? EAGER_DELAYS : DELAYS;
    const [retry, last] = [this.#retries++, delays.length - 1];
    return delays[retry] ?? Math.min(delays[last] * 2 ** (retry - last), extendedBy(delays[last], maxReconnectDelay));
  }

  /** Whether the gateway of the latest introduction has said that nobody is there to answer it. */
  get isExplained() {
    return this.uplink !== undefined && this.watchedBy.has(this.uplink);
  }

  /**
   * Ends a pause. Any of the gateways may have skipped its notice, so each is to be asked again.
   * @param {Uplink[]} uplinks
   */
  expirePromises(uplinks) {
    this.#forgetPromises();
    this.#unasked = uplinks;
    this.#retries = 0;
  }

  /**
   * Returns whether such a gateway's turn has come. It waits for the last one's promise, since a change of gateway voids a response.
   * @param {Uplink} uplink
   */
  isDueAt(uplink) {
    return this.isExplained && this.#unasked.includes(uplink);
  }

  /** A message of the app has arrived, although a notice may have been skipped. An introduction that it has missed is not awaited. */
  handleLife() {
    if (this.isExplained) this.isUnanswered = false;
    this.#forgetPromises();
  }

  /**
   * @param {() => void} retry
   * @param {number} delay In milliseconds.
   */
  schedule(retry, delay) {
    clearTimeout(this.#timer);
    this.#timer = backgroundTimer(retry, delay);
  }

  /**
   * Returns the current introduction that a response answers, if any. Each is answered only once.
   * @param {string} parentId
   */
  takeResponse(parentId) {
    const at = this.#sent.findIndex(({ id }) => id === parentId);
    if (at < 0) return undefined;
    this.isUnanswered = false;
    return this.#sent.splice(0, at + 1).pop();
  }

  /**
   * Records an introduction that cannot take the link online. Forgets those of this app that two links could now answer.
   * @param {unknown} link
   */
  doubt(link) {
    this.isInDoubt = true;
    this.#sent = this.#sent.filter((sent) => (sent.claimed ??= link) === link);
    this.isUnanswered &&= this.#sent.length > 0;
  }

  /**
   * Returns whether the app's introduction crosses one of this app's, whose response would choose another gateway.
   * @param {Uplink} uplink
   */
  isCrossedBy(uplink) {
    return (this.isUnanswered || this.#sent.length > 0) && this.uplink !== uplink;
  }

  /** Ignores the responses to all earlier introductions. */
  forget() {
    this.#sent = [];
  }

  /**
   * Returns whether a newer introduction from the app has already arrived through a faster gateway.
   * @param {unknown} instance
   * @param {unknown} time
   */
  isOutdated(instance, time) {
    if (typeof time !== "number") return false;
    if (this.#newest && this.#newest.instance === instance && time < this.#newest.time) return true;
    this.#newest = { instance, time };
    return false;
  }

  /**
   * Keeps a message that precedes the handshake, in case the app is foreign and will not replay it. Returns `false` at capacity.
   * @param {Message} message
   * @param {import("../base/memory.js").Memory} memory
   */
  buffer(message, memory) {
    this.#early ??= { messages: [], account: memory.open(`app ${message.from}`, () => this.#takeEarly()) };
    const { messages, account } = this.#early;
    if (messages.length >= PROTOCOL.dedupWindow || !account.hasCapacity(message.size)) return false;
    account.set("early", account.bytes + message.size);
    messages.push(message);
    return true;
  }

  /**
   * Stops retrying and doubting, and returns the buffered messages.
   * @param {User} [sender] The user that the gateway has named, if the link comes online.
   */
  finish(sender) {
    [this.sender, this.onlineAt] = [sender, performance.now()];
    this.isInDoubt = this.hasGap = false;
    this.#forgetPromises();
    this.admittedBy = new WeakMap();
    for (const sent of this.#sent) sent.claimed = undefined;
    this.failures = this.halfOpenBy = this.refusal = this.retryBy = undefined;
    clearTimeout(this.#timer);
    return this.#takeEarly();
  }

  #forgetPromises() {
    this.watchedBy = new WeakSet();
    this.#unasked = [];
  }

  #takeEarly() {
    const early = this.#early;
    this.#early = undefined;
    early?.account.close();
    return early?.messages ?? [];
  }
}

/**
 * Returns the milliseconds between introductions while a notice will end the wait. They only make up for a notice that is skipped.
 * @param {{ heartbeatInterval: number, grace: number }} options
 * @param {boolean} canExpire Whether the grace period is running, within which a retry should fall.
 */
export function pauseOf({ heartbeatInterval, grace }, canExpire) {
  const pause = heartbeatInterval < MAX_TIMER ? Math.min(heartbeatInterval, MAX_PAUSE) : DEFAULT_PAUSE;
  return Math.max(canExpire ? Math.min(pause, grace / 2) : pause, LONG_DELAY);
}
