// What comes bit by bit and is read by `for await`.

import { Queue } from "./collections.js";
import { cooperate, queueTask } from "./turn.js";
import { keepUnproxied } from "./unproxied.js";

/** Droppable items that may wait for their reader, and their estimated bytes. Beyond either, the oldest are dropped. */
const [MAX_ITEMS, MAX_BYTES] = [1024, 256 << 20];

export class Stream {
  /** Items that may be dropped, and items that may not. Their `order` merges the two queues. */
  #droppable = new Queue();
  #kept = new Queue();
  #pushed = 0;
  #bytes = 0;
  #readers = [];
  /** Nothing more comes. */
  hasEnded = false;
  #isReleased = false;
  #next = 0;
  /** @type {"idle" | "keeping-up" | "catching-up"} A reader that was waiting gets a turn before anything is dropped for the count. */
  #reader = "idle";

  /** How many items did not arrive, or had to make room; undefined if nobody knows. */
  missed = 0;

  /** Takes an item with its number: one that came before is dropped, and the oldest if too many wait. Returns how many overflowed. */
  take(value, seq, size = 0) {
    if (seq === undefined) {
      this.missed = undefined;
    } else {
      if (seq < this.#next) return 0;
      this.#miss(seq - this.#next);
      this.#next = seq + 1;
    }
    this.push(value, undefined, size);
    const most = this.#droppable.length > MAX_ITEMS && this.#awaitsReader() ? Infinity : MAX_ITEMS;
    let dropped = 0;
    for (; this.#droppable.length > (this.#bytes > MAX_BYTES ? 1 : most); dropped++) this.#bytes -= this.#droppable.shift().size;
    this.#miss(dropped);
    return dropped;
  }

  /** One read of a socket can bring more batched events than may wait, and no reader runs during it. */
  #awaitsReader() {
    if (this.#reader !== "keeping-up") return this.#reader === "catching-up";
    this.#reader = "catching-up";
    queueTask(() => this.#reader === "catching-up" && (this.#reader = "idle"));
    return true;
  }

  /** Takes an item that is never dropped; `taken` is called when it has been read. */
  keep(value, taken = () => {}) {
    if (this.#isReleased || this.hasEnded) {
      taken();
      taken = () => {};
    }
    this.push(value, taken);
  }

  push(value, taken, size = 0) {
    if (this.hasEnded) return;
    const reader = this.#readers.shift();
    if (!reader) {
      this.#bytes += size;
      return (taken ? this.#kept : this.#droppable).push({ value, taken, size, order: this.#pushed++ });
    }
    this.#reader = "keeping-up";
    taken?.();
    reader({ value, done: false });
  }

  /** There were so many items in all. */
  count(items) {
    this.#miss(Math.max(items - this.#next, 0));
  }

  #miss(items) {
    if (this.missed !== undefined) this.missed += items;
  }

  /** The other side has forgotten what it counted, and nobody knows what has happened since. */
  restart() {
    this.#next = 0;
    this.missed = undefined;
  }

  /** Nothing more comes. What is there can still be read. */
  end() {
    this.hasEnded = true;
    for (const reader of this.#readers.splice(0)) reader({ value: undefined, done: true });
  }

  next() {
    const isKeptNext = this.#kept.first?.order < (this.#droppable.first?.order ?? Infinity);
    const item = (isKeptNext ? this.#kept : this.#droppable).shift();
    if (item) {
      this.#bytes -= item.size;
      item.taken?.();
      return Promise.resolve({ value: item.value, done: false });
    }
    if (this.hasEnded) return cooperate().then(() => ({ value: undefined, done: true }));
    return new Promise((resolve) => this.#readers.push(resolve));
  }

  /** Whoever sends does not wait for the reader any more. */
  release() {
    this.#isReleased = true;
    for (const item of this.#kept) {
      item.taken?.();
      item.taken &&= () => {};
    }
  }

  /** Ends the stream, and discards what has not been read. */
  discard() {
    this.end();
    this.release();
    this.#droppable = new Queue();
    this.#kept = new Queue();
    this.#bytes = 0;
  }

  [Symbol.asyncIterator]() {
    return { next: () => this.next(), return: async () => (this.left?.(), { value: undefined, done: true }) };
  }
}

/** The events of another app that a pattern matches: `for await (const { name, payload } of subscription)`. */
export class Subscription extends Stream {
  /** `{ error }`, because the reason of an `AbortSignal` may be any value. */
  #failure;
  /** @type {(() => void) | undefined} */
  onend;

  constructor(link, pattern) {
    super();
    this.pattern = pattern;
    /** Ends it. So does leaving its loop. */
    this.unsubscribe = this.left = () => link.unsubscribe(this);
  }

  /** Like `end`, but the reader gets this error after the last event. */
  fail(error) {
    if (!this.hasEnded) this.#failure = { error };
    this.end();
  }

  end() {
    super.end();
    this.onend?.();
  }

  async next() {
    const result = await super.next();
    if (result.done && this.#failure) throw this.#failure.error;
    return result;
  }
}

keepUnproxied(Stream, "Stream");
keepUnproxied(Subscription, "Subscription");

/** Whether a name is one of a pattern's, in which `*` stands for one part. */
export function matches(pattern, name) {
  const [known, parts] = [pattern.split(":"), name.split(":")];
  return known.length === parts.length && known.every((part, at) => part === "*" || part === parts[at]);
}

/** What a NASDK app emits when it sends, drops or fails to send a notify. Its bus has no recursion guard. */
const NOTIFY_REPORTS = ["nacp:outbound:notify", "nacp:internal:backlog:warning", "nacp:internal:route:error"];

/** Returns whether a pattern can freeze a NASDK app, because each of its notifies causes another. */
export function triggersItself(pattern) {
  return typeof pattern === "string" && NOTIFY_REPORTS.some((name) => matches(pattern, name));
}
