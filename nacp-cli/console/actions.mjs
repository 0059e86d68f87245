// @ts-check
// What the user does to a job or a queue: once for each gesture, and with an error that lasts as long as it is true.

import { h } from "./dom.mjs";
import { messageOf } from "./format.mjs";
import { act } from "./requests.mjs";

/** @import { Link } from "../../js/nacp.js" */
/** @import { Options } from "./requests.mjs" */

/** Ignores the second click of a double click and the repeats of a held Enter key, which may reach another control than the first. */
export function ignoreRepeats() {
  /** @type {(event: Event, selector: string) => void} */
  const ignore = (event, selector) => {
    if (!(event.target instanceof Element && event.target.closest(selector))) return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener("click", (event) => event.detail > 1 && ignore(event, "button, a"), { capture: true });
  addEventListener("keydown", (event) => event.repeat && event.key === "Enter" && ignore(event, "button, a, input"), { capture: true });
}

/** The actions of one row. */
export class RowActions {
  alert = h("div", { className: "error", role: "alert" });
  /** @type {string | undefined} The state in which the last action has left the row. */
  #state;
  #onchange;

  /** @param {() => Promise<void>} onchange Called after each action. Resolves when the row shows its effect. */
  constructor(onchange) {
    this.#onchange = onchange;
  }

  /**
   * Resolves with whether the action has succeeded.
   * @param {HTMLButtonElement} button
   * @param {Link} link
   * @param {(options: Options) => Promise<unknown>} send
   */
  async run(button, link, send) {
    if (button.ariaDisabled) return false;
    // Unlike `disabled`, this keeps the focus.
    button.ariaDisabled = "true";
    const error = await act(link, send).then(() => "", messageOf);
    this.alert.textContent = error;
    this.#state = undefined;
    await this.#onchange();
    button.ariaDisabled = null;
    return !error;
  }

  /**
   * Removes the error once the row has left the state in which it was first shown.
   * @param {string} state
   */
  observe(state) {
    if ((this.#state ??= state) !== state) this.alert.textContent = "";
  }
}
