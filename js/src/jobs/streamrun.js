// @ts-check
// The worker's side of a job with streams: runs its handler, and decides its outcome (specification, sections 17.1 and 17.5).

import { onAbort } from "./abandon.js";
import { Encoded, encode } from "../wire/cbor.js";
import { DEADLINE_EXCEEDED, StreamError } from "../base/error.js";
import { Reader } from "../streams/reader.js";
import { END, RESET } from "../wire/segment.js";
import { Source, checkSendable, isOutput } from "../streams/source.js";
import { MAX_TIMER, backgroundTimer } from "../base/timer.js";

/** Milliseconds before `stop` is sent, so that the caller of a failing handler learns the error instead. */
const STOP_DELAY = 100;
/** Milliseconds by which a job may outlive its time limit, so that a caller that is alive times out first. */
const DEADLINE_MARGIN = 100;
/** An upper bound on the bytes of a response without its payload, with the longest ids. */
const RESPONSE_ENVELOPE = 1024;

/** @typedef {import("./run.js").Run} Run */
/** @typedef {{ handler: (argument: unknown, context: Run) => unknown, takesInput: boolean }} Handler */

/**
 * Runs a handler, and resolves with its result once its output is delivered. A plain request has no `opening`.
 * @param {Run} run
 * @param {Handler} handler
 * @param {{ id: string, payload: unknown, opening?: { id: number, credit: number } }} request
 */
export async function runWithStreams(run, { handler, takesInput }, { id, payload, opening }) {
  const streams = opening && new StreamRun(run, run.link.multiplexer.accept(opening, takesInput), takesInput);
  Object.defineProperty(run, "input", { get: () => (takesInput ? streams?.input : refuseInput()) });
  const unwatch = limitDrain(run, streams);
  // Closed streams wait for no ACK, which a dead caller would never send.
  run.onoverdue = () => streams?.close();
  try {
    let result = await handler(payload, run);
    if (isOutput(result)) result = await (streams?.send(result) ?? pump(run, result, (item) => sendPart(run, id, item)));
    checkSendable(result);
    if (streams) return await streams.succeed(result);
    run.signal.throwIfAborted();
    return result;
  } catch (error) {
    await streams?.flush();
    await streams?.confirmed();
    throw error;
  } finally {
    unwatch();
    streams?.close();
  }
}

/**
 * Aborts a running or queued job after its time limit, because a caller that has died cannot. Returns the function that cancels this.
 * @param {Run} run
 * @param {number} limit In milliseconds.
 */
export function enforceLimit(run, limit) {
  /** @type {ReturnType<typeof setTimeout>} */
  let timer;
  const expire = () => {
    run.isOverdue = !run.signal.aborted;
    run.stop("aborted", DEADLINE_EXCEEDED.error);
    run.onoverdue?.();
  };
  /** @param {number} left */
  const wait = (left) => {
    timer = left > MAX_TIMER ? backgroundTimer(() => wait(left - MAX_TIMER), MAX_TIMER) : backgroundTimer(expire, left);
  };
  wait(limit + DEADLINE_MARGIN);
  return () => clearTimeout(timer);
}

/**
 * A handler that ends for a drain cannot finish without its caller, so a long outage cancels it (specification, rule 12.4). Returns the
 * function that stops watching.
 * @param {Run} run
 * @param {StreamRun | undefined} streams
 */
function limitDrain(run, streams) {
  let unwatch = () => {};
  const cancel = () => {
    run.stop("cancelled", "the caller was offline during a drain");
    streams?.close();
  };
  run.ondrain = () => (unwatch = run.link.watchOutage(cancel));
  return () => {
    run.ondrain = undefined;
    unwatch();
  };
}

function refuseInput() {
  throw new TypeError("this handler has no input: add it with the option `takesInput: true`");
}

/**
 * @param {Run} run
 * @param {string} id
 * @param {unknown} item
 */
async function sendPart(run, id, item) {
  const encoded = new Encoded(item);
  await run.pausePoint();
  await run.link.sendPart(id, encoded, run.signal);
}

/**
 * Writes each item of the output, and resolves with what its generator returns.
 * @param {Run} run
 * @param {unknown} output
 * @param {(item: unknown) => Promise<unknown>} write Encodes the item before it waits, since the source may reuse its buffer. Resolves when
 *   another item is wanted.
 */
async function pump(run, output, write) {
  const source = new Source(output);
  const unwatch = onAbort(run.signal, () => source.close(run.signal.reason));
  try {
    for (;;) {
      run.signal.throwIfAborted();
      const { done, value } = await source.next();
      if (done) return value;
      await write(value);
    }
  } finally {
    unwatch();
    await source.close();
  }
}

class StreamRun {
  /** @type {StreamError | undefined} Set once the handler has read a reset or an undecodable item. */
  #defect;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #stopTimer;
  #run;
  #pair;

  /**
   * @param {Run} run
   * @param {import("../streams/pair.js").Pair} pair
   * @param {boolean} takesInput
   */
  constructor(run, pair, takesInput) {
    this.#run = run;
    this.#pair = pair;
    this.input = new Reader(pair, {
      decode: (item) => run.link.decode(item),
      hasEnded: () => this.#checkEnd(),
      leave: (cause) => {
        if (cause.kind === "undecodable") this.#defect ??= cause;
        if (takesInput) this.#stopTimer = backgroundTimer(() => pair.stopReading(), STOP_DELAY);
        else pair.stopReading();
      },
      pausePoint: run.pausePoint,
    });
    if (!takesInput) this.input.return();
    pair.oncancel = () => run.stop("aborted");
    pair.onfailure = ({ kind, message }) => run.stop(kind, message);
    run.oncontrol = () => pair.wake();
  }

  /** @param {unknown} output */
  async send(output) {
    const pair = this.#pair;
    // A generator may be waiting for something else than its reader, so only an interruption can close it.
    pair.onstop = () => this.#run.stop("stopped");
    if (pair.outflow.isStopped) pair.onstop();
    try {
      return await pump(this.#run, output, (item) => this.#write(item));
    } finally {
      pair.onstop = undefined;
    }
  }

  /**
   * Ends the output of a handler that has returned. Resolves with the encoded result when the response may follow, and rejects if the job
   * has failed nevertheless.
   * @param {unknown} result
   */
  async succeed(result) {
    const [{ outflow }, { signal, link }] = [this.#pair, this.#run];
    // The end promises a success, so all that could still fail the job comes first: a pending read, and a result that cannot be sent.
    this.input.return();
    const encoded = new Encoded(result ?? null);
    const isCertain = !signal.aborted && !this.#defect && encoded.length + RESPONSE_ENVELOPE <= link.maxMessageBytes;
    if (isCertain) this.#pair.finish(END);
    await this.flush();
    // A source is read only while credit is left, so even after an abort all output has been acknowledged, unless it was discarded.
    if (isCertain && !outflow.isStopped) return encoded;
    signal.throwIfAborted();
    if (this.#defect) throw this.#defect;
    return encoded;
  }

  /** Waits until the response may follow the output. */
  async flush() {
    const [{ outflow }, { signal }] = [this.#pair, this.#run];
    this.input.return();
    while (!outflow.isStopped && !(signal.aborted ? outflow.isDeliveredUpToCredit : outflow.isDelivered)) await this.#pair.changed();
  }

  /** Waits until the caller knows that the handler has started. Otherwise a dispatcher could take a failure for a refusal, and repeat the job. */
  async confirmed() {
    while (!this.#pair.isConfirmed && !this.#pair.isClosed) await this.#pair.changed();
  }

  close() {
    clearTimeout(this.#stopTimer);
    this.#pair.close();
    // A read that has outlived its handler may be paused, and no signal reaches a job that has ended.
    this.#run.receive("resume");
  }

  /** @param {unknown} item */
  async #write(item) {
    const encoded = encode(item);
    if (this.#run.mustHalt) await this.#run.proceed();
    this.#pair.write(encoded);
    // Giving way after the write lets the item leave before the handler computes the next one.
    await this.#run.pausePoint();
    while (!this.#pair.wantsItem) {
      if (!this.#run.mustHalt) await this.#pair.changed();
      await this.#run.proceed();
    }
  }

  #checkEnd() {
    this.#run.signal.throwIfAborted();
    const ending = this.#pair.inflow?.ending;
    if (ending === RESET) throw (this.#defect ??= new StreamError("reset", "the caller cut the input short"));
    return ending === END;
  }
}
