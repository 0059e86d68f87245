// @ts-check
// How much the receiver of a stream grants: windows, and steps for a large item (specification, section 17.3).

import { FIRST_WINDOW } from "./ledger.js";

/** What is free but not granted is lost to that round trip, so a grant waits for only this part of a large window. */
const GRANT_FRACTION = 1 / 32;
/** A smaller grant is not worth its message, unless the window is small. */
const MIN_GRANT = 32 << 10;
/** The factor by which a window is widened, and the most credit that each received byte earns by that. */
const WIDENING = 16;

export class Credit {
  /** The offset up to which the peer may send. */
  limit = 0;
  #window = 0;
  /** The bytes that the reader had taken when the window could last double, and whether it has had to wait since. */
  #reviewed = 0;
  #hasWaited = false;
  /** @type {import("./claims.js").LargeItem | undefined} The item that the reader waits for, if it exceeds the window. */
  #item;
  #inflow;
  #allowance;
  #onstep;

  /**
   * @param {Pick<import("./inflow.js").Inflow, "taken" | "received" | "itemEnd" | "ending" | "allocated" | "takeBlocked">} inflow
   * @param {import("./ledger.js").Allowance} allowance
   * @param {() => void} onstep Called when a step has raised the limit.
   */
  constructor(inflow, allowance, onstep) {
    this.#inflow = inflow;
    this.#allowance = allowance;
    this.#onstep = onstep;
  }

  open() {
    this.#grant((this.#window = this.#allowance.firstWindow));
  }

  /** Grants a window if enough of the last is free. */
  handleRead() {
    const [{ taken, ending }, window] = [this.#inflow, this.#window];
    const free = taken + window - this.limit;
    if (ending || free < Math.max(GRANT_FRACTION * window, Math.min(MIN_GRANT, window / 2))) return this.#account();
    if (taken - this.#reviewed >= window / 2) {
      if (this.#hasWaited) this.#window *= 2;
      [this.#reviewed, this.#hasWaited] = [taken, false];
    }
    this.#window = Math.min(Math.max(this.#window, FIRST_WINDOW), this.#allowance.window);
    this.#grant(this.#window);
  }

  /** Widens a window that holds up both ends, and asks for the rest of the item that the reader waits for. */
  handleWait() {
    const { taken, received, itemEnd = 0, ending } = this.#inflow;
    this.#hasWaited = true;
    if (!ending && this.#inflow.takeBlocked()) this.#widen();
    if (this.#item || ending || itemEnd <= this.limit) return;
    const [size, allowance] = [itemEnd - taken, this.#allowance];
    if (size <= allowance.window) return this.#grant(size);
    this.#item = { size, received: received - taken, isAdmitted: false, allowance, resume: () => this.#step() };
    allowance.queue.add(this.#item);
  }

  handleContent() {
    this.#account();
    const item = this.#item;
    if (!item) return;
    item.received = this.#inflow.received - this.#inflow.taken;
    if (item.received === item.size || this.#inflow.ending) return this.#endItem();
    if (!item.isAdmitted) return;
    this.#allowance.claims.handleProgress(item);
    this.#step();
  }

  release() {
    this.#allowance.setIncoming(0, 0);
    this.#endItem();
  }

  #widen() {
    const window = Math.min(WIDENING * Math.min(this.#window, this.#inflow.received), this.#allowance.widenedWindow);
    // A window that covered a part of a large item would bypass its claim.
    if (window <= this.#window || window < (this.#item?.size ?? 0)) return;
    this.#allowance.rememberWindow(window);
    this.#grant((this.#window = window));
    this.#endItem();
  }

  /** Takes the credit a step ahead of the item's bytes, once half of a step is free or it covers the rest. */
  #step() {
    const item = /** @type {import("./claims.js").LargeItem} */ (this.#item);
    const [{ step, claims }, granted] = [this.#allowance, this.limit - this.#inflow.taken];
    const isLast = item.received + step >= item.size;
    const isDue = isLast ? granted < item.size : granted - item.received <= step / 2;
    if (!isDue || !claims.requestStep(item, isLast)) return;
    this.#grant(isLast ? item.size : item.received + step);
    this.#onstep();
  }

  #endItem() {
    const item = this.#item;
    if (!item) return;
    this.#item = undefined;
    this.#allowance.claims.delete(item);
    this.#allowance.queue.delete(item);
  }

  /** @param {number} bytes Beyond those that the application has taken. */
  #grant(bytes) {
    this.limit = Math.max(this.limit, this.#inflow.taken + bytes);
    this.#account();
  }

  #account() {
    const { allocated, received, ending } = this.#inflow;
    this.#allowance.setIncoming(allocated, ending ? 0 : this.limit - received);
  }
}
