// @ts-check
// Derives a progress bar and an ETA from the progress updates of a job.

export class Progress {
  /** The largest `left` seen, which stands in for an unknown total. */
  #mostLeft = 0;
  /** @type {{ fraction: number, time: number } | undefined} The start of the current uninterrupted run. */
  #start;
  #previous = 0;

  /**
   * Returns the completed fraction and the remaining milliseconds, as far as they are known.
   * @param {unknown} update
   * @param {boolean} isRunning
   * @param {number} time In milliseconds.
   * @returns {{ fraction?: number, eta?: number }}
   */
  observe(update, isRunning, time) {
    const fraction = this.#fraction(update);
    if (!Number.isFinite(fraction)) return {};
    if (!isRunning || fraction < this.#previous) this.#start = undefined;
    this.#previous = fraction;
    if (!isRunning) return { fraction };
    this.#start ??= { fraction, time };
    const gained = fraction - this.#start.fraction;
    return gained > 0 && fraction < 1 ? { fraction, eta: ((1 - fraction) * (time - this.#start.time)) / gained } : { fraction };
  }

  /** @param {any} update */
  #fraction(update) {
    if (typeof update === "number") return update > 0 && update <= 1 ? update : NaN;
    const { done, total, progress, percent, left } = update ?? {};
    if (typeof done === "number" && typeof total === "number") return done / total;
    if (typeof left === "number") return 1 - left / (this.#mostLeft = Math.max(this.#mostLeft, left));
    if (typeof percent === "number") return percent / 100;
    return typeof progress === "number" && progress <= 1 ? progress : NaN;
  }
}
