// A peer that writes its segments by hand, as its plan says.

import { BLOCKED, CANCEL, NO_DATA, PREFIX, WORKER, encodePrefix } from "../../src/wire/segment.js";

const [MAX_SEGMENT, FIRST_WINDOW] = [60_000, 65_536];
const NOISE = new Uint8Array(1 << 20).map((_, at) => (at * at + (at >> 9)) % 251);
const BYTE = Uint8Array.of(0);
const SMALL_ITEM = Buffer.concat([encodePrefix(200)], PREFIX + 200);
/** Rounds until the ACK timeout. */
const ACK_ROUNDS = 400;

export class Peer {
  /** The open streams by id. */
  flows = new Map();
  opened = 0;
  bytesSent = 0;
  segmentsSent = 0;
  segmentsReceived = 0;
  /** Whether it had data in its last round, and no credit for any. */
  isBlocked = false;
  isSilent = false;
  #returnsAt;
  #content;
  #world;

  constructor(world, link, plan) {
    [this.#world, this.link, this.plan] = [world, link, plan];
    this.isHonest = plan.conduct === "honest";
    if (this.isHonest) this.#content = Buffer.concat(plan.sizes.flatMap((size) => [encodePrefix(size), NOISE.subarray(0, size)]));
  }

  get isFinished() {
    return this.opened > 0 && (!this.isHonest || this.flows.size === 0);
  }

  /** Bytes that the server must be holding. */
  get unread() {
    return [...this.flows.values()].reduce((sum, { sent, read }) => sum + sent - read, 0);
  }

  step(round) {
    this.isBlocked = false;
    if (round === this.plan.startsAt) for (let n = 0; n < this.plan.streams; n++) this.#open();
    if (this.#isOffline(round)) return;
    const isDeaf = ["deaf", "unknownIds"].includes(this.plan.conduct);
    if (!isDeaf) this.#receive();
    else if (round === ACK_ROUNDS) this.leave();
    if (this.isHonest) return this.#sendContent();
    for (const flow of [...this.flows.values()]) if (!this.isSilent && this.segmentsSent < this.plan.segments) this.#misbehave(flow);
  }

  leave() {
    for (const { pair } of this.flows.values()) pair.close();
    this.flows.clear();
    this.link.account.close();
  }

  #isOffline(round) {
    const { outage, streams } = this.plan;
    if (outage && 100 * this.bytesSent > outage.percent * streams * this.#content.length) this.#returnsAt ??= round + outage.rounds;
    return round < this.#returnsAt;
  }

  #open() {
    const pair = this.link.open(this.opened++, this.plan.isWorker);
    const flow = { pair, id: pair.id, credit: this.plan.isWorker ? pair.credit : 0, sent: 0, read: 0, items: 0 };
    this.flows.set(pair.id, flow);
    if (pair.isClosed) return this.#close(flow);
    if (this.plan.conduct === "deaf") this.link.write(pair);
    else this.link.read(pair, (item) => this.plan.conduct === "blocked" || this.#checkItem(flow, item));
  }

  #close({ pair, id }) {
    this.#world.expect(!pair.isClosed || !this.isHonest, "an honest stream is not refused");
    pair.close();
    this.flows.delete(id);
  }

  #checkItem(flow, item) {
    const { sizes } = this.plan;
    this.#world.log(`${this.link.app} has delivered ${item.length} bytes`);
    this.#world.expect(Buffer.compare(item, NOISE.subarray(0, sizes[flow.items++])) === 0, "each item arrives once and in order");
    flow.read += PREFIX + item.length;
    if (flow.items === sizes.length) this.#close(flow);
  }

  #receive() {
    for (const { segment, acknowledge } of this.link.sent.splice(0)) {
      const flow = this.flows.get(segment.id);
      if (flow) flow.credit = Math.max(flow.credit, segment.credit);
      this.segmentsReceived += 1;
      acknowledge();
    }
  }

  #sendContent() {
    const segments = [];
    let allowance = this.plan.bytesPerRound;
    for (const flow of this.flows.values()) {
      for (let count; (count = Math.min(Math.min(flow.credit, this.#content.length) - flow.sent, allowance, MAX_SEGMENT)) > 0; allowance -= count) {
        const flags = this.plan.setsBlocked && flow.sent + count === flow.credit ? BLOCKED : 0;
        segments.push({ flags, id: flow.id, offset: flow.sent, data: this.#content.subarray(flow.sent, (flow.sent += count)) });
      }
    }
    this.isBlocked = this.flows.size > 0 && segments.length === 0;
    for (const segment of this.plan.isDisordered ? segments.reverse() : segments) this.#send(segment);
  }

  /** All but the first four conducts announce an item. With `promise`, nothing follows. */
  #misbehave(flow) {
    const [{ id, sent, credit }, { conduct, sizes }, { random }] = [flow, this.plan, this.#world];
    if (conduct === "idle") return;
    if (conduct === "deaf") return this.#send({ id, credit: 2 ** 52 });
    if (conduct === "unknownIds") return Array.from({ length: 32 }, () => this.#send({ flags: WORKER, id: 1e6 + this.segmentsSent }));
    if (conduct === "blocked") return this.#feignBlocked(flow);
    if (sent === credit) return;
    if (sent === 0) {
      this.#send({ id, data: encodePrefix(sizes[0]) });
      flow.sent = PREFIX;
    } else if (conduct === "farByte") {
      this.#send({ id, offset: credit - 1, data: BYTE });
    } else if (conduct === "scatter") {
      this.#send({ id, offset: sent + Math.floor(random() * (credit - sent)), data: BYTE });
    } else if (conduct === "trickle" && random() < 1 / 8) {
      this.#send({ id, offset: flow.sent++, data: BYTE });
    } else if (conduct === "churn" && random() < 1 / 30) {
      if (!this.plan.isWorker) this.#send({ id, flags: CANCEL });
      this.#close(flow);
      this.#open();
    }
  }

  /** Sends a small item, as if that had used up the credit. */
  #feignBlocked(flow) {
    this.#world.expect(flow.pair.credit - flow.sent <= Math.max(16 * flow.sent, FIRST_WINDOW), "a flag alone earns no credit");
    if (flow.sent + SMALL_ITEM.length > flow.credit) return;
    this.#send({ flags: BLOCKED, id: flow.id, offset: flow.sent, data: SMALL_ITEM });
    flow.read = flow.sent += SMALL_ITEM.length;
  }

  #send({ flags = 0, id, credit = 0, offset = 0, data = NO_DATA }) {
    this.segmentsSent += 1;
    this.bytesSent += data.length;
    this.link.receive({ flags: flags | (this.plan.isWorker ? WORKER : 0), id, credit, offset, data });
  }
}
