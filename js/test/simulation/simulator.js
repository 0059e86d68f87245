// What all simulations share: processes and a network on one virtual clock, seeded randomness, and the trace.

import { createClock } from "@sinonjs/fake-timers";

// This import comes first, because it replaces globals that the package reads when it loads.
import { Process } from "./process.js";
import { Network } from "./network.js";

/** Milliseconds that a step waits for its packets: more than the longest backoff. */
const PACKET_WAIT = 5000;
/** Turns of the event loops in one plan. More are a livelock. */
const MAX_TURNS = 100_000;

export class Simulator {
  clock = createClock();
  trace = [];
  #processes = [];
  #turns = 0;
  #violation;

  constructor(plan) {
    this.plan = plan;
    this.random = xorshift(plan.entropy);
    this.network = new Network(this.clock, () => Math.ceil(this.random() * plan.maxLatency));
  }

  spawn() {
    this.#processes.push(new Process(this.clock, this.random));
    return this.#processes.at(-1);
  }

  log(text) {
    this.trace.push(`${this.clock.now} ${text}`);
  }

  violate(text) {
    this.#violation ??= new Error([text, ...this.trace].join("\n"));
  }

  /** Waits before a step, for a time or a number of packets. */
  async wait(wait) {
    const packets = this.network.packets + (wait.packets ?? Infinity);
    await this.advance(wait.time ?? PACKET_WAIT, () => this.network.packets >= packets);
  }

  async advance(time, isDone = () => false) {
    let isOver = time === 0;
    const timer = this.clock.setTimeout(() => (isOver = true), time);
    for (await this.settle(); !isOver && !isDone(); await this.settle()) this.clock.next();
    this.clock.clearTimeout(timer);
  }

  /** Runs all tasks that are ready, even after a violation, so that the next plan finds no module state half changed. */
  async settle() {
    for (let process; (process = this.#processes.find(({ isReady }) => isReady)); ) {
      if (++this.#turns > MAX_TURNS) throw new Error("the apps do not come to rest");
      await process.turn();
    }
    if (this.#violation) throw this.#violation;
  }
}

export function cut(socket, isNoticedByPeer) {
  socket.isMuted = true;
  socket.reset();
  if (isNoticedByPeer) socket.other?.reset();
}

/** Returns a seeded replacement for `Math.random`. Ids and jitter take too many numbers for fast-check to record and shrink. */
function xorshift(state) {
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) / 2 ** 32;
  };
}
