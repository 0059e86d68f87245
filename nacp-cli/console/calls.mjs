// @ts-check
// The calls that the user has made to one handler, newest first, each with its input and its outcome.

import { h } from "./dom.mjs";
import { messageOf, millis } from "./format.mjs";
import { print } from "./json.mjs";

/** Calls that may wait for their outcome, and finished ones that stay on the page. */
const MAX_PENDING = 20;
const MAX_FINISHED = 5;
const MAX_INPUT_LENGTH = 500;

export class CallList {
  #refusal = h("p", { className: "error", role: "alert" });
  #list = h("ol", { className: "calls" });
  element = h("div", {}, this.#refusal, this.#list);
  /** @type {Element[]} In the order in which they have ended, so that a slow call does not leave with its outcome unseen. */
  #finished = [];

  /**
   * @param {() => { argument: unknown, key?: string }} readInput Throws if the form is invalid.
   * @param {(input: { argument: unknown, key?: string }, onprogress: (update: unknown) => void) => Promise<unknown>} send
   */
  start(readInput, send) {
    try {
      if (this.#list.children.length - this.#finished.length >= MAX_PENDING) throw new Error(`${MAX_PENDING} calls are still waiting for their outcome`);
      const input = readInput();
      this.#refusal.textContent = "";
      this.#follow(input, send);
    } catch (error) {
      this.#refusal.textContent = messageOf(error);
    }
  }

  /**
   * @param {{ argument: unknown, key?: string }} input
   * @param {Parameters<CallList["start"]>[1]} send
   */
  async #follow(input, send) {
    const argument = input.argument === undefined ? "no argument" : print(input.argument, 0, MAX_INPUT_LENGTH);
    const outcome = h("pre", { role: "status" }, "…");
    const row = h("li", {}, h("code", { className: "soft" }, input.key ? `${argument}, key ${print(input.key)}` : argument), outcome);
    this.#list.prepend(row);
    const startedAt = performance.now();
    try {
      const result = await send(input, (update) => (outcome.textContent = print(update)));
      outcome.textContent = `${print(result, 1)}\n${millis(performance.now() - startedAt)}`;
    } catch (error) {
      Object.assign(outcome, { textContent: messageOf(error), className: "error" });
    }
    if (this.#finished.push(row) > MAX_FINISHED) this.#finished.shift()?.remove();
  }
}
