// Runs a plan for a crowd in rounds, and checks what each peer costs the server and the others (specification, section 17.7).

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator } from "./simulator.js";
import { Peer } from "./crowd-peer.js";
import { Server, ServerLink } from "./crowd-server.js";

/** In milliseconds. */
const ROUND = 25;
const [MIN_ROUNDS, MAX_ROUNDS] = [30, 9600];
/** Rounds for a request, its first grant and one review of the waiting items. */
const PROMPT = 3;
/** Bytes that an open stream, a received segment and an unacknowledged one may cost, whatever they carry. */
const [PER_STREAM, PER_SEGMENT, PER_SENT] = [8192, 384, 1056];

export class CrowdWorld extends Simulator {
  #process = this.spawn();
  #server = new Server({ memoryMax: this.plan.memoryMax });
  #peers = [...this.plan.hostile, ...this.plan.honest].map((plan, n) => new Peer(this, new ServerLink(this.#server, `${plan.conduct}-${n}`), plan));
  /** The last round in which each peer had no reason to complain. */
  #contentAt = new Map();
  #round = 0;

  /** Throws at the first violation, with the trace. */
  async run() {
    while (this.#round < MIN_ROUNDS || !this.#peers.every((peer) => peer.isFinished)) {
      this.expect(this.#round < MAX_ROUNDS, "every honest stream ends");
      await this.#step();
    }
    await this.#checkRest();
    await this.#run(() => this.#peers.forEach((peer) => peer.leave()));
    const { memory, streamLedger: { unusedCredit, apps, calls } } = this.#server;
    this.expect([memory.total, unusedCredit, apps, calls, this.#process.timers.size].every((sum) => sum === 0), "nothing is leaked");
    await this.settle();
  }

  expect(holds, rule) {
    if (!holds) this.violate(`violates 17.7: ${rule}; charges: ${this.#peers.map(({ link }) => link.account.bytes)}`);
  }

  #run(task) {
    this.#process.queue("input", task);
    return this.advance(ROUND);
  }

  async #step() {
    await this.#run(() => this.#peers.forEach((peer) => peer.step(this.#round)));
    // What the peers have sent decides, since a wrong charge must be no excuse.
    const usage = Math.min(this.#server.memory.total, this.#peers.reduce((sum, peer) => sum + this.#earned(peer), 0));
    for (const peer of this.#peers) {
      this.#checkCost(peer);
      if (!peer.isBlocked || usage + Math.max(...peer.plan.sizes) + 4 > this.plan.memoryMax / 4) this.#contentAt.set(peer, this.#round);
      this.expect(this.#round - (this.#contentAt.get(peer) ?? 0) <= PROMPT, "no bystander waits while memory is ample");
    }
    this.#round += 1;
  }

  /** Returns the most that a peer may be charged. A deaf one also has the server's output waiting. */
  #earned({ flows, segmentsSent, unread, bytesSent, link, plan }) {
    const output = plan.conduct === "deaf" ? Math.min(this.plan.memoryMax / 8, flows.size << 19) : 0;
    const input = 2 * Math.min(bytesSent, unread + flows.size * 65_536);
    return PER_STREAM * flows.size + PER_SEGMENT * segmentsSent + PER_SENT * link.sent.length + input + output;
  }

  #checkCost(peer) {
    const { link, flows, opened, bytesSent, segmentsSent, segmentsReceived, plan } = peer;
    this.expect(link.state === "online", "streams cause no eviction");
    // A byte that overtakes others is copied twice.
    this.expect(link.allocated <= 3 * bytesSent + 512 * opened, "allocations follow the bytes received");
    this.expect(link.account.bytes <= this.#earned(peer), "charges follow the bytes received");
    const cancels = plan.conduct === "unknownIds" ? segmentsSent : 0;
    const held = peer.unread + 4096 * flows.size + 32 * cancels + link.sent.reduce((sum, { segment }) => sum + 256 + segment.data.length, 0);
    this.expect(flows.size === 0 || link.account.bytes >= held, "all memory is charged");
    // A segment of the server wakes its pair when it is sent, and when it is acknowledged.
    this.expect(link.wakeups <= opened + segmentsSent + 2 * segmentsReceived + link.sent.length, "no reader is woken without news");
  }

  /** Each announced item may hold a reservation for a second, and two of each peer can be large enough to take turns. */
  async #checkRest() {
    for (const peer of this.#peers) peer.isSilent = true;
    await this.advance(2 * 1020 * this.plan.hostile.length, () => this.#process.timers.size === 0);
    this.expect(this.#process.timers.size === 0, "silent peers leave no timer running");
    await this.#step();
  }
}
