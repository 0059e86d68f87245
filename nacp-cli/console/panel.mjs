// @ts-check
// A section of the page that knows how current its content is.

import { h, setText } from "./dom.mjs";
import { date } from "./format.mjs";

export class Panel {
  #note = h("span", { className: "stale" });
  #readAt = 0;

  /** @param {string} id */
  constructor(id) {
    this.element = /** @type {HTMLElement} */ (document.getElementById(id));
    this.element.querySelector("h2")?.append(" ", this.#note);
    this.markUnread();
  }

  /** The panel has nothing from the app, so it must not claim that a list is empty. */
  markUnread() {
    this.#mark("unread");
  }

  /** The panel shows what the app has just reported. */
  markCurrent() {
    this.#readAt = Date.now();
    this.#mark("current");
  }

  /** The panel could not be updated, and keeps its content. */
  markStale() {
    if (this.element.dataset.content === "current") this.#mark("stale");
  }

  /** @param {"unread" | "current" | "stale"} content */
  #mark(content) {
    this.element.dataset.content = content;
    setText(this.#note, content === "stale" ? `stale, as of ${date(this.#readAt)}` : "");
    const controls = /** @type {NodeListOf<HTMLButtonElement | HTMLFieldSetElement>} */ (this.element.querySelectorAll(".action"));
    for (const control of Array.from(controls)) {
      // A disabled control would lose the focus.
      if (content !== "current" && control.contains(document.activeElement)) control.closest("li")?.focus({ preventScroll: true });
      control.disabled = content !== "current";
    }
  }
}
