// What is measured: the inputs, and one step of each cell. This runs in the servers, and in the clients under Node and in Chromium.

/**
 * A connection to one system's server. A system that lacks a feature leaves its method out.
 * @typedef {object} Client
 * @property {(name: "echo" | "burst" | "set", argument: unknown) => Promise<unknown>} call
 * @property {(order: Order, onprogress: () => void) => Promise<unknown>} job
 * @property {(onevent: () => void) => Promise<unknown>} subscribe
 * @property {(order: Order, onitem: () => void) => Promise<unknown>} [download]
 * @property {(file: Blob) => Promise<unknown>} [upload] Resolves with the bytes that the server has read.
 * @property {(onvalue: () => void) => Promise<unknown>} [watch]
 * @property {() => unknown} close
 */

/** @typedef {{ input: keyof typeof INPUTS, count: number }} Order Asks the server to send an input so many times. */
/** @typedef {() => Promise<number>} Step Resolves with the number of operations that it has completed. */
/** @typedef {{ feature: string, input: unknown, operations: number }} Work The same step for `../wide`. */
/** @typedef {{ needs: keyof Client, width?: number, work?: Work, prepare: (client: Required<Client>) => Step | Promise<Step> }} Cell */

/** @param {number} length */
const range = (length) => Array.from({ length }, (_, n) => n);

/** @param {number} length */
const bytes = (length) => new Uint8Array(length).map((_, n) => n * 31);

/** @param {number} n */
const comment = (n) => ({
  id: `c0ffee00-1234-4abc-8def-${String(n).padStart(12, "0")}`,
  author: { name: n % 3 === 0 ? "Zoë Müller" : "Ada Lovelace", isVerified: n % 2 === 0 },
  postedAt: 1_700_000_000_000 + 61_001 * n,
  text: `Comment ${n}: ${"the analytical engine weaves algebraic patterns. ".repeat(1 + (n % 4))}${n % 5 === 0 ? "很好 👍" : ""}`,
  tags: ["history", "computing"].slice(n % 3),
  replyTo: n % 4 === 0 ? null : n - 1,
});

export const INPUTS = {
  "64 characters": "x".repeat(64),
  "50 rows": range(50).map((n) => ({ id: n, name: `row ${n}`, score: n / 7, isActive: n % 2 === 0 })),
  "1 comment": comment(0),
  "500 comments": range(500).map(comment),
  "1 KiB": bytes(1 << 10),
  "256 KiB": bytes(256 << 10),
};

/** @type {(feature: string, order: Order, operations: number) => Work | undefined} Rust has types only for comments and bytes. */
function work(feature, { input, count }, operations) {
  const value = INPUTS[input];
  if (value instanceof Uint8Array) return { feature: "download", input: { size: value.length, count }, operations };
  return input.includes("comment") ? { feature, input: { comments: [value].flat(), count }, operations } : undefined;
}

/** @type {(input: Order["input"], width: number) => Cell} */
const call = (input, width) => ({
  needs: "call",
  width,
  work: work("echo", { input, count: 0 }, 1),
  prepare: (client) => () => client.call("echo", INPUTS[input]).then(() => 1),
});

/** @type {(order: Order, width: number) => Cell} Counts jobs. */
const job = (order, width) => ({
  needs: "job",
  width,
  work: work("report", order, 1),
  prepare: (client) => () => receiveAll(client.job, order).then(() => 1),
});

/** @type {(order: Order) => Cell} Counts items. */
const download = (order) => ({ needs: "download", work: work("items", order, order.count), prepare: (client) => () => receiveAll(client.download, order) });

/** @type {(order: Order) => Cell} Counts events. */
const events = (order) => pushed("subscribe", "burst", order);

/** @type {(input: Order["input"]) => Cell} Counts changes, each of which is made once the previous one has been seen. */
const watch = (input) => pushed("watch", "set", { input, count: 1 });

/** @type {(size: number) => Cell} Counts files. */
const upload = (size) => ({
  needs: "upload",
  work: { feature: "upload", input: { size: Math.min(size, 64 << 10), count: Math.ceil(size / (64 << 10)) }, operations: 1 },
  prepare(client) {
    const file = new Blob([new Uint8Array(size)]);
    return async () => (expect(await client.upload(file), size), 1);
  },
});

/** @type {Record<string, Cell>} */
export const CELLS = {
  "call, 64 characters, 64 in flight": call("64 characters", 64),
  "call, 50 rows, 64 in flight": call("50 rows", 64),
  "call, 64 characters, 1 in flight": call("64 characters", 1),
  "call, 1 comment, 16 in flight": call("1 comment", 16),
  "call, 500 comments, 1 in flight": call("500 comments", 1),
  "job, 10 updates of 1 comment": job({ input: "1 comment", count: 10 }, 16),
  "job, 10 updates of 500 comments": job({ input: "500 comments", count: 10 }, 1),
  "events, 1 comment": events({ input: "1 comment", count: 200 }),
  "events, 500 comments": events({ input: "500 comments", count: 10 }),
  "stream, 1 comment": download({ input: "1 comment", count: 2000 }),
  "stream, 500 comments": download({ input: "500 comments", count: 20 }),
  "stream, 1 KiB": download({ input: "1 KiB", count: 2000 }),
  "stream, 256 KiB": download({ input: "256 KiB", count: 64 }),
  "upload, 10 KiB": upload(10 << 10),
  "upload, 16 MiB": upload(16 << 20),
  "watch, 1 comment": watch("1 comment"),
  "watch, 500 comments": watch("500 comments"),
};

/**
 * Repeats a cell's step over a new connection. Returns `undefined` if the system lacks the feature.
 * @param {(address: string) => Promise<Client>} connect
 * @param {{ address: string, name: string, seconds: number }} run
 */
export async function measure(connect, { address, name, seconds }) {
  const { needs, width = 1, prepare } = CELLS[name];
  const client = await connect(address);
  try {
    if (!client[needs]) return undefined;
    const step = await prepare(/** @type {Required<Client>} */ (client));
    const startedAt = performance.now();
    let operations = 0;
    await Promise.all(range(width).map(async () => {
      while (performance.now() < startedAt + 1000 * seconds) await step().then((count) => (operations += count));
    }));
    return { operations, seconds: (performance.now() - startedAt) / 1000 };
  } finally {
    await client.close();
  }
}

/**
 * @param {Client["job"]} start
 * @param {Order} order
 */
async function receiveAll(start, order) {
  let count = 0;
  await start(order, () => (count += 1));
  expect(count, order.count);
  return count;
}

/**
 * Returns a cell whose step makes a call, and waits for the values that the server then sends.
 * @param {"subscribe" | "watch"} needs
 * @param {"burst" | "set"} trigger
 * @param {Order} order
 * @returns {Cell}
 */
function pushed(needs, trigger, order) {
  return {
    needs,
    work: work(trigger, order, order.count),
    async prepare(client) {
      let onvalue = () => {};
      await client[needs](() => onvalue());
      return async () => {
        let left = order.count;
        const arrived = new Promise((resolve) => (onvalue = () => --left === 0 && resolve(undefined)));
        await Promise.all([client.call(trigger, order), arrived]);
        return order.count;
      };
    },
  };
}

/** @type {(actual: unknown, expected: number) => void} */
function expect(actual, expected) {
  if (actual !== expected) throw new Error(`expected ${expected}, but ${actual} arrived`);
}

/** @param {Order} order */
export function itemsOf({ input, count }) {
  return range(count).map(() => INPUTS[input]);
}
