// @ts-check
// The failed attempts to get one app online, since it last was.

/** Milliseconds after a refusal: at most the first, doubling up to the last. */
const [FIRST_WAIT, LONGEST_WAIT] = [2000, 900_000];
/** The peer chooses the reasons, so their number needs a bound. */
const MAX_REPORTED = 16;

export class Failures {
  /** @type {Error | undefined} */
  last;
  /** @type {Set<string>} */
  #reported = new Set();
  /** @type {Map<string, { wait: number, until: number, error: Error }>} By address or gateway. */
  #rests = new Map();

  /**
   * Leaves a place alone after it has refused.
   * @param {string} place
   * @param {Error} error
   */
  rest(place, error) {
    const previous = this.#rests.get(place);
    const wait = previous ? Math.min(2 * previous.wait, LONGEST_WAIT) : FIRST_WAIT;
    this.#rests.set(place, { wait, until: performance.now() + (wait * (1 + Math.random())) / 2, error });
  }

  /**
   * Returns the refusal of a place that still rests.
   * @param {string} place
   */
  refusalAt(place) {
    return this.restOf([place]) > 0 ? this.#rests.get(place)?.error : undefined;
  }

  /**
   * Returns the milliseconds until one of these places may be tried.
   * @param {string[]} places
   */
  restOf(places) {
    const until = Math.min(...places.map((place) => this.#rests.get(place)?.until ?? 0));
    return Math.max(Math.ceil(until - performance.now()), 0);
  }

  endRests() {
    this.#rests.clear();
  }

  /**
   * Warns once for each reason. No promise rejects for a `forever` peer, so the warning has a text for the console.
   * @param {Pick<import("../../internal.js").App, "warn">} napp
   * @param {string | undefined} app Unknown until a target without a name has answered.
   * @param {Error & { reason?: string }} error
   */
  report(napp, app, error) {
    const { reason = "unreachable" } = error;
    if (this.#reported.has(reason) || this.#reported.size >= MAX_REPORTED) return;
    this.#reported.add(reason);
    const whom = app === undefined ? "" : ` to \`${app}\``;
    napp.warn({ name: "nacp:internal:register:error", reason, app, error }, `still trying to connect${whom}: ${error.message}`);
  }
}
