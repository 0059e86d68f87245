// @ts-check
// A drain's wait for one peer to acknowledge the responses that it is owed.

export class Delivery {
  #resolve = () => {};
  #unwatch = () => {};
  #owed;
  /** @type {Promise<void>} */
  ended = new Promise((resolve) => (this.#resolve = resolve));

  /**
   * @param {string[]} owed The ids of the requests. Later ones do not count, or a busy caller would prolong the drain.
   * @param {import("./outage.js").Outage} outage
   */
  constructor(owed, outage) {
    this.#owed = new Set(owed);
    if (owed.length === 0) this.#resolve();
    else this.#unwatch = outage.watch(this.#resolve);
  }

  /** @param {string} id A request whose response was acknowledged or discarded. */
  handleSettled(id) {
    if (!this.#owed.delete(id) || this.#owed.size > 0) return;
    this.#unwatch();
    this.#resolve();
  }
}
