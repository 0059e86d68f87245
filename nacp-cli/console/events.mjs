// @ts-check
// The events of the app, newest first. It renders once for each frame, and shows a gap for the events that it leaves out.

import { h, setText } from "./dom.mjs";
import { messageOf, plural } from "./format.mjs";
import { print } from "./json.mjs";
import { Panel } from "./panel.mjs";
import { triggersItself } from "../../js/src/base/stream.js";

/** @import { Link, Subscription } from "../../js/nacp.js" */

/** @typedef {{ name: string, payload: unknown, time: Date }} Received */

/** A wildcard matches exactly one segment, so each length needs a pattern of its own. */
const ALL = ["*", "*:*", "*:*:*", "*:*:*:*"];
/** Rows on the page, and the events that wait for the next frame or for the end of a freeze. */
const MAX_ROWS = 500;
const MAX_WAITING = 100;
/** Characters of a payload: in its row, and when that is opened. */
const MAX_LINE = 200;
const MAX_PAYLOAD = 10_000;

export class EventPanel {
  #panel = new Panel("events");
  #pattern = h("input", { placeholder: "all events", autocomplete: "off", spellcheck: false });
  #freeze = h("button", { type: "button", ariaPressed: "false", onclick: () => this.#toggleFreeze() }, "Freeze");
  #problem = h("p", { className: "problems", role: "status" });
  #list = h("ol", { className: "rows", tabIndex: 0, ariaLabel: "Newest first" });
  #empty = h("p", { className: "empty", hidden: true }, "No events so far.");
  /** @type {Received[]} */
  #waiting = [];
  /** The events that have been dropped from `#waiting`. */
  #skipped = 0;
  #total = 0;
  #totalAtTick = 0;
  /** @type {{ pattern: string, isForNative: boolean, subscriptions: Subscription[], end: AbortController } | undefined} */
  #listening;
  #link;

  /** @param {Link} link */
  constructor(link) {
    this.#link = /** @type {Link & { isNative: boolean }} */ (link);
    const form = h("form", {}, h("label", {}, "Pattern ", this.#pattern), h("button", { className: "action" }, "Subscribe"), this.#freeze);
    form.onsubmit = (event) => {
      event.preventDefault();
      this.#listen(this.#pattern.value.trim());
    };
    this.#panel.element.append(form, this.#problem, this.#list, this.#empty);
  }

  /**
   * Subscribes to all events, unless the user has chosen already.
   * @param {boolean} isRestricted Whether the app is likely to refuse, which it would count and log.
   */
  start(isRestricted) {
    if (this.#listening) return;
    if (isRestricted) setText(this.#problem, "Not subscribed, because this console has limited permissions.");
    else this.#listen("");
  }

  /** Call this once a second. */
  showRate() {
    const rate = this.#total - this.#totalAtTick;
    this.#totalAtTick = this.#total;
    const counter = /** @type {Element} */ (this.#panel.element.querySelector(".count"));
    if (this.#total > 0) setText(counter, `${this.#total}, ${rate}/s${missedLabel(this.#listening?.subscriptions ?? [])}`);
  }

  /** @param {boolean} responds Whether the app does. */
  showConnection(responds) {
    if (!responds) return this.#panel.markStale();
    this.#panel.markCurrent();
    // The patterns that suit a native app can harm a NASDK app that has replaced it.
    if (this.#listening?.isForNative && this.#link.state === "online" && !this.#link.isNative) this.#listen(this.#listening.pattern);
  }

  /** @param {string} pattern Empty for all events. */
  async #listen(pattern) {
    const { isNative } = this.#link;
    this.#listening?.end.abort();
    const { subscriptions, end: { signal } } = (this.#listening = {
      pattern, isForNative: isNative, subscriptions: /** @type {Subscription[]} */ ([]), end: new AbortController(),
    });
    this.#pattern.placeholder = isNative ? "all events" : "names of one or two segments";
    this.#report("");
    if (!isNative && triggersItself(pattern)) return this.#report("This pattern would freeze a NASDK app. Name its first segment, as in clock:*:*.");
    try {
      // In turn, so that the app has to refuse only once.
      for (const each of pattern ? [pattern] : ALL.filter((each) => isNative || !triggersItself(each))) {
        const subscription = await this.#link.subscribe(each, { signal });
        subscriptions.push(subscription);
        this.#receive(subscription, signal);
      }
    } catch (error) {
      // Of all names, it is enough to receive some.
      if (!signal.aborted && subscriptions.length === 0) this.#report(`Cannot subscribe: ${messageOf(error)}.`);
    }
  }

  /**
   * @param {Subscription} subscription
   * @param {AbortSignal} signal
   */
  async #receive(subscription, signal) {
    let cause = "the app has not renewed it";
    try {
      for await (const event of subscription) this.#add({ ...event, time: new Date() });
    } catch (error) {
      cause = messageOf(error);
    }
    if (!signal.aborted) this.#report(`The subscription to ${subscription.pattern} has ended: ${cause}.`);
  }

  /** @param {Received} event */
  #add(event) {
    this.#total += 1;
    if (this.#waiting.push(event) === 1) requestAnimationFrame(() => this.#render());
    if (this.#waiting.length <= MAX_WAITING) return;
    this.#waiting.shift();
    this.#skipped += 1;
  }

  #toggleFreeze() {
    this.#freeze.ariaPressed = String(this.#freeze.ariaPressed === "false");
    this.#render();
  }

  #render() {
    if (this.#freeze.ariaPressed === "true") return;
    const gap = this.#skipped > 0 ? [h("li", { className: "problems" }, `${plural(this.#skipped, "event")} not shown`)] : [];
    this.#list.prepend(...this.#waiting.splice(0).reverse().map(eventRow), ...gap);
    this.#skipped = 0;
    while (this.#list.children.length > MAX_ROWS) this.#list.lastChild?.remove();
  }

  /** @param {string} problem */
  #report(problem) {
    setText(this.#problem, problem);
    this.#empty.hidden = problem !== "";
  }
}

/** @param {Received} event */
function eventRow({ name, payload, time }) {
  const text = print(payload, 2, MAX_PAYLOAD + 1);
  return h("li", {},
    h("details", {},
      h("summary", {},
        h("time", { className: "soft" }, time.toLocaleTimeString("en-GB")),
        h("span", { className: "name" }, name),
        h("span", { className: "payload" }, print(payload, 0, MAX_LINE))),
      h("pre", {}, text.length > MAX_PAYLOAD ? `${text.slice(0, MAX_PAYLOAD)}…` : text)));
}

/**
 * Returns the suffix of the event count. It is empty only if no event was missed.
 * @param {{ missed?: number }[]} subscriptions
 */
function missedLabel(subscriptions) {
  const known = subscriptions.reduce((sum, { missed }) => sum + (missed ?? 0), 0);
  if (subscriptions.some(({ missed }) => missed === undefined)) return known > 0 ? `, at least ${known} missed` : ", unknown number missed";
  return known > 0 ? `, ${known} missed` : "";
}
