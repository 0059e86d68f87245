// @ts-check
// What an app declares. A peer refuses a register whose declaration exceeds its limit, so descriptions give way (specification, 6.3.3).

import { encode } from "../wire/cbor.js";
import { DEFAULT_LIMITS } from "../base/limits.js";

/** @typedef {import("../../nacp.js").Entry} Entry */

/** The bytes of a declaration without its entries, with the longest heads of its arrays. */
const ENVELOPE = 28;

/** @type {(entry: Entry) => Entry} */
const withoutDescription = (entry) => ({ ...entry, description: "" });

export class Declaration {
  /** @type {Record<"ability" | "event", Map<string, Entry>>} */
  #entries = { ability: new Map(), event: new Map() };
  #bytes = ENVELOPE;
  #briefBytes = ENVELOPE;
  #maxBytes;

  /** @param {number} maxDeclBytes This app's own limit. One that was raised is taken to be the peers' too. */
  constructor(maxDeclBytes) {
    this.#maxBytes = Math.max(maxDeclBytes, DEFAULT_LIMITS.maxDeclBytes);
  }

  /** What `NApp.introduce` returns. */
  get full() {
    return { events: [...this.#entries.event.values()], abilities: [...this.#entries.ability.values()] };
  }

  /** What a register, an introduction and `NApp.declare` carry. */
  get announced() {
    const { full } = this;
    if (this.#bytes <= DEFAULT_LIMITS.maxDeclBytes) return full;
    return { events: full.events.map(withoutDescription), abilities: full.abilities.map(withoutDescription) };
  }

  /**
   * Adds or replaces an entry. Throws a `RangeError` if no peer would accept the result.
   * @param {"ability" | "event"} kind
   * @param {Entry} entry
   */
  set(kind, entry) {
    const previous = this.#entries[kind].get(entry.name);
    /** @type {(form: (entry: Entry) => Entry) => number} */
    const growth = (form) => encode(form(entry)).length - (previous ? encode(form(previous)).length : 0);
    const briefBytes = this.#briefBytes + growth(withoutDescription);
    if (briefBytes > this.#maxBytes) {
      throw new RangeError(`the names of the handlers exceed ${this.#maxBytes} bytes: raise \`limits.maxDeclBytes\` here and at every peer`);
    }
    this.#bytes += growth((whole) => whole);
    this.#briefBytes = briefBytes;
    this.#entries[kind].set(entry.name, entry);
  }
}
