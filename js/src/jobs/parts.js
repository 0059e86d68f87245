// @ts-check
// Numbers the partial results of a job to detect gaps and repeats (specification, section 15.2).

export class PartCounter {
  /** The number of the next part to arrive. */
  #next = 0;
  /** The first number that has neither arrived nor been counted as missed. */
  #expected = 0;
  missed = 0;
  repeated = 0;

  /**
   * Handles `nextPart`. Returns the discontinuity, if there is one.
   * @param {number} next
   * @returns {{ expected: number, next: number } | undefined}
   */
  resumeAt(next) {
    const expected = this.#expected;
    const isContinuous = next === this.#next;
    this.#next = next;
    this.missed += Math.max(next - expected, 0);
    this.#expected = Math.max(next, expected);
    return isContinuous ? undefined : { expected, next };
  }

  /** Counts a part. Returns `false` if it is a repeat. */
  count() {
    const isNew = this.#next++ >= this.#expected;
    if (isNew) this.#expected = this.#next;
    else this.repeated += 1;
    return isNew;
  }
}
