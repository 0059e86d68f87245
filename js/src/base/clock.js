// @ts-check
// Dates the messages of one app. A peer ignores requests that are dated before `since`, so the dates never decrease.

export class MessageClock {
  #latest = 0;

  /** Returns milliseconds since the Unix epoch. */
  now() {
    return (this.#latest = Math.max(this.#latest, Date.now()));
  }

  /** Makes all later dates exceed all earlier ones. */
  advance() {
    this.#latest += 1;
  }
}
