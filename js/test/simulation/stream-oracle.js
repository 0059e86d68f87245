// Plays the caller and the handler of one job with streams, and checks what each of them observes against what the other has done.

import { CANCEL, END, STOP } from "../../src/wire/segment.js";

/** The causes of failure that may follow the end of an output: the request or its link has ended without the worker's response. */
const LOSSES = ["timeout", "peer-gone", "session-lost"];
/** Bytes that differ with the job, the item and the position. */
const NOISE = Uint8Array.from({ length: 10_000 }, (_, at) => (at * at + (at >> 3)) % 251);

/** Both ends of one stream. */
class Transfer {
  written = 0;
  read = 0;
  isSourceOpen = false;
  isSourceComplete = false;
  hasSourceFailed = false;
  hasReaderLeft = false;
  #job;
  #name;
  #plan;

  constructor(job, name, plan) {
    [this.#job, this.#name, this.#plan] = [job, name, plan];
  }

  async *produce(window) {
    const { sizes, failsAt, writeDelay } = this.#plan;
    this.isSourceOpen = true;
    try {
      while (this.written < sizes.length) {
        const unread = sizes.slice(this.read, this.written).reduce((sum, size) => sum + size, 0);
        this.#job.expect(unread < window, "17.3.1: a source is read only while some credit is unused");
        await sleep(writeDelay);
        this.hasSourceFailed = this.written === failsAt;
        if (this.hasSourceFailed) throw Object.assign(new Error("planned"), { expose: true });
        yield this.#item(this.written++);
      }
      this.isSourceComplete = true;
    } finally {
      this.isSourceOpen = false;
    }
  }

  async consume(items) {
    for await (const item of items) {
      this.#job.log(`reads ${this.#name} ${this.read}`);
      this.#job.expect(this.read < this.written && Buffer.compare(item, this.#item(this.read)) === 0, "17: each item arrives once and in order");
      this.hasReaderLeft = this.read++ === this.#plan.leavesAt;
      if (this.hasReaderLeft) return;
      await sleep(this.#plan.readDelay);
    }
    this.#job.expect(this.isSourceComplete && this.read === this.written, `17: a truncated ${this.#name} never looks complete`);
  }

  #item(number) {
    const start = 100 * this.#job.number + 10 * this.#name.length + number;
    return NOISE.subarray(start, start + this.#plan.sizes[number]);
  }
}

export class CheckedJob {
  /** The error kinds and reasons that the steps so far justify. */
  excuses = new Set();
  #world;
  #plan;
  #input;
  #output;
  #caller;
  #worker;
  #handle;
  #hasReadFailed = false;
  #isCalling = true;
  #isHandling = false;
  #hasReturned = false;
  /** Whether the worker has set `end`, and whether the caller's loop has ended by itself. */
  #hasSetEnd = false;
  #hasReadAll = false;

  constructor(world, plan, number) {
    [this.#world, this.#plan, this.number] = [world, plan, number];
    this.#input = new Transfer(this, "input", plan.input);
    // A part is one message, which has to pass the gateway.
    const sizes = { input: [], parts: plan.output.sizes.map((size) => Math.min(size, 2500)) }[plan.form] ?? plan.output.sizes;
    this.#output = new Transfer(this, "output", { ...plan.output, sizes });
    if (plan.timeout) this.excuses.add("timeout");
  }

  get isOver() {
    const isCallerDone = this.#caller?.isKilled || !(this.#isCalling || this.#input.isSourceOpen);
    return isCallerDone && (this.#worker?.isKilled || !(this.#isHandling || this.#output.isSourceOpen));
  }

  async call(host) {
    const { form, timeout } = this.#plan;
    this.#caller = host;
    const input = ["input", "both"].includes(form) ? this.#input.produce(host.peerWindow) : undefined;
    const job = form === "parts" ? host.link.run("output", this.number, { timeout }) : host.link.stream(form, this.number, { input, timeout });
    this.#handle = job;
    try {
      await this.#output.consume(form === "parts" ? partsOf(job) : job);
      this.#hasReadAll = !this.#output.hasReaderLeft;
      if (this.#hasReadAll) this.expect(this.#hasSucceeded, "17.5.2: an output ends normally only if its handler has succeeded");
      this.#checkSuccess(await job.response());
    } catch (error) {
      this.#checkFailure(error);
    }
    this.#isCalling = false;
  }

  pause() {
    this.#caller.run(() => this.#handle.pause().then(() => sleep(200)).then(() => this.#handle.resume()).catch(() => {}));
  }

  abort() {
    this.excuses.add("aborted");
    this.#caller.run(() => this.#handle.abort().catch(() => {}));
  }

  /** Reads and writes at the same time. */
  async *serve(host, input) {
    // Like any plain request, one without an ACK is replayed to a new instance (specification, rule 11.1).
    if (this.#plan.form === "parts" && this.#worker?.isKilled) throw Object.assign(new Error("replayed"), { kind: "session-lost" });
    this.expect(!this.#worker, "17.1.3: a job runs at most once");
    [this.#worker, this.#isHandling] = [host, true];
    const reading = input && this.#input.consume(input).catch((error) => {
      this.#hasReadFailed = true;
      if (error.kind === "reset") this.expect(this.#input.read === this.#input.written, "17.5.1: the items before a reset are delivered");
      return error;
    });
    try {
      yield* this.#output.produce(this.#plan.form === "parts" ? Infinity : host.peerWindow);
      const error = await reading;
      if (error && !this.#plan.ignoresErrors) throw error;
      this.#hasReturned = true;
      return this.number;
    } finally {
      Promise.resolve(reading).then(() => (this.#isHandling = false));
    }
  }

  handleWorkerSegment({ flags }) {
    if (!(flags & END)) return;
    this.#hasSetEnd = true;
    this.expect(this.#hasSucceeded, "17.5.2: a worker sets `end` only for a success");
  }

  handleCallerSegment({ flags }) {
    const isNeedless = flags & (STOP | CANCEL) && this.#hasReadAll && this.#isCalling;
    this.expect(!isNeedless || this.#mayBeLost, "17.5.2: a caller that has the whole output neither stops nor cancels it");
  }

  handleResponse({ isOk }) {
    // After `stop`, the output is never acknowledged.
    const isExcused = this.#mayBeLost || (this.#output.hasReaderLeft && this.excuses.has("aborted"));
    this.expect(isOk || !this.#hasSetEnd || isExcused, "17.5.3: a success stands once the worker has set `end`");
  }

  log(text) {
    this.#world.log(`job ${this.number} ${text}`);
  }

  expect(holds, rule) {
    if (!holds) this.#world.violate(`job ${this.number} violates ${rule}`);
  }

  get #hasSucceeded() {
    return this.#hasReturned && !this.#hasReadFailed;
  }

  get #mayBeLost() {
    return LOSSES.some((cause) => this.excuses.has(cause));
  }

  #checkSuccess(result) {
    this.log("succeeds");
    this.expect(result === this.number && !this.#hasReadFailed, "17.5.3: a job succeeds only if its streams were not cut short");
  }

  #checkFailure(error) {
    const [input, output, cause] = [this.#input, this.#output, error.kind ?? error.reason];
    this.log(`fails: ${cause}, ${error.message}`);
    this.expect(!this.#hasReadAll || LOSSES.includes(cause), "17.5.2: no failure follows a complete output");
    const isPlanned = error.message === "planned" && (input.hasSourceFailed || output.hasSourceFailed);
    const isStopped = cause === "stopped" && output.hasReaderLeft;
    this.expect(isPlanned || isStopped || this.excuses.has(cause), "17: a stream completes while its link lives");
    if (this.excuses.size > 0 || output.hasReaderLeft) return;
    this.expect(output.read === output.written, "17.5.2: the items before a failure are delivered");
  }
}

/** The loop over a plain job ends whatever its outcome is. */
async function* partsOf(job) {
  yield* job;
  await job.response();
}

const sleep = (time) => time > 0 && new Promise((resolve) => setTimeout(resolve, time));
