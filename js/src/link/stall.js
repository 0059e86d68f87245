// @ts-check
// Decides how long an offline link keeps the connection to a foreign app that has missed a timeout (specification, section 4.3).
//
// NASDK acknowledges a request only after the synchronous part of its handler, and discards a response that its connection refuses.

import { Deadline } from "../base/timer.js";

/** An app that talks but acknowledges nothing needs a new register and a replay, so this many timeouts in a row close its connection. */
const MAX_TIMEOUTS = 3;
/** An app that has refused this many registers has read the kept connection in between, and so would have answered on a sound one. */
const MAX_REFUSALS = 2;

export class Stall {
  #timeouts = 0;
  #refusals = 0;
  /** @type {Deadline | undefined} */
  #timer;

  /** Returns whether the connection is worth keeping. */
  handleTimeout() {
    return ++this.#timeouts < MAX_TIMEOUTS;
  }

  handleAck() {
    this.#timeouts = 0;
  }

  /**
   * The app has refused a register, because it takes the kept connection for alive.
   * @param {() => void} close Called if the stall continues for `wait` milliseconds after the last refusal that is tolerated.
   * @param {number} wait
   */
  handleRefusal(close, wait) {
    if (++this.#refusals === MAX_REFUSALS) this.#timer = new Deadline(close, wait);
  }

  /** The app has been heard again, or the connection is gone. */
  end() {
    this.#refusals = 0;
    this.#timer?.cancel();
  }
}
