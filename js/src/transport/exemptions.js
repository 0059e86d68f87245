// @ts-check
// Which registers of a source bypass its delayed refusals (specification, rule 10.4). A valid credential looks like a guess until it is
// checked, so each of a limited number of app ids gets one check without waiting. Repeating that credential is no guess.

/** With the waiting registers, these stay below the default of `maxUnregisteredPeers`. */
const MAX_APPS = 128;
/** Milliseconds: twice the longest backoff of a refused client. */
const RETENTION = 1_800_000;

/** @typedef {{ app: number, credential: number }} Claim Hashes of what a peer presents. */

export class Exemptions {
  /** @type {Map<number, { credential: number, refusedAt: number, isPending: boolean }>} What was last checked for each app. */
  #entries = new Map();

  /**
   * Returns whether a claim is checked at once. If so, `finish` must follow.
   * @param {Claim} claim
   */
  begin({ app, credential }) {
    const now = performance.now();
    for (const [key, { isPending, refusedAt }] of this.#entries) if (!isPending && now - refusedAt >= RETENTION) this.#entries.delete(key);
    const entry = this.#entries.get(app);
    if (entry ? entry.isPending || entry.credential !== credential : this.#entries.size >= MAX_APPS) return false;
    this.#entries.set(app, { credential, refusedAt: entry?.refusedAt ?? -Infinity, isPending: true });
    return true;
  }

  /**
   * Records a verdict. An admission clears no refusal, or the holder of one valid credential could guess others without limit.
   * @param {Claim} claim
   * @param {boolean} isRefused
   */
  checked({ app, credential }, isRefused) {
    const entry = this.#entries.get(app);
    if (!entry) return;
    entry.credential = credential;
    if (isRefused) entry.refusedAt = performance.now();
  }

  /** @param {Claim} claim */
  finish({ app }) {
    const entry = this.#entries.get(app);
    if (entry) entry.isPending = false;
  }
}
