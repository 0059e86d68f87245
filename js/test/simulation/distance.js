// Two apps in virtual time, on one connection with a delay and a rate limit. Its bottleneck has an unlimited buffer.

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator } from "./simulator.js";
import { WebChannel } from "../../src/transport/channel.js";
import { NApp } from "../../nacp.js";

/** Milliseconds after which a task has hung. */
const PATIENCE = 600_000;

export class Distance extends Simulator {
  #process = this.spawn();

  /** `roundTrip` is in milliseconds, and `rate` in bytes per millisecond. */
  constructor({ roundTrip, rate = Infinity, limits }) {
    super({ entropy: 1, roundTrip, rate, limits });
  }

  /** Connects a caller to a worker that `serve` has given its handlers. Resolves with what `use` does with the link. */
  async run(serve, use) {
    let outcome;
    const start = async () => {
      const [worker, caller] = ["worker", "caller"].map((name) => new NApp(name, { limits: this.plan.limits }));
      serve(worker);
      const [near, far] = [this.#socket(() => far), this.#socket(() => near)];
      worker.accept(new WebChannel(far));
      caller.open = async () => new WebChannel(near);
      return use(await caller.connect("worker@worker"));
    };
    let isOver = false;
    this.#process.queue("input", () => (outcome = start()).catch(() => {}).then(() => (isOver = true)));
    await this.advance(PATIENCE, () => isOver);
    if (!isOver) throw new Error("the task does not end");
    return outcome;
  }

  #socket(other) {
    const { clock, plan: { roundTrip, rate } } = this;
    let busyUntil = 0;
    const send = (data) => {
      busyUntil = Math.max(busyUntil, clock.now) + data.length / rate;
      const arrive = () => this.#process.queue("input", () => other().onmessage({ data }));
      clock.setTimeout(arrive, Math.round(busyUntil + roundTrip / 2 - clock.now));
    };
    return { readyState: 1, bufferedAmount: 0, send, close() {} };
  }
}
