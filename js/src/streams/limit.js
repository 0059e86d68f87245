// @ts-check
// How many bytes of segments one link may leave unacknowledged (specification, rule 17.4.3).
//
// Too few leave a long path idle, and too many queue up ahead of the link's calls. A rising delay shows a round trip too late to stop a
// limit that doubles, so this one follows a measured rate.

export const MIN_LIMIT = 8 << 10;
const [FIRST_LIMIT, MAX_LIMIT] = [64 << 10, 16 << 20];
/** Milliseconds of jitter that are tolerated for so much of the limit, so that a short, noisy link keeps its throughput. */
const [SLACK, SMALL_LIMIT] = [50, 512 << 10];
/** How far the limit may exceed a round's bytes. A short burst can pass a shaper far above its rate. */
const MAX_GAIN = 16;
/** The round trips in which TCP's own window may be what delays an ACK. */
const SLOW_START = 10;
/** The acknowledged bytes that raise the cap by one. It then doubles in about eleven rounds. */
const RECOVERY = 16;

/** @typedef {{ bytes: number, sentAt: number }} Sample An acknowledged segment. Only its data counts. */

export class FlightLimit {
  bytes = FIRST_LIMIT;
  /** The bytes that the route is known to buffer. Beyond them, the limit only doubles in a round. */
  #buffer = Infinity;
  #shortestRoundTrip = Infinity;
  /** The bytes of the segment that took so long. */
  #shortestBytes = 0;
  /** When the connection's first data was acknowledged. */
  #firstDataAt = Infinity;
  /** The round's first segment, the time of its ACK, and all bytes acknowledged from then on. */
  #round = { first: { bytes: 0, sentAt: 0 }, beganAt: -Infinity, bytes: 0 };
  /** Set by a loss. A gateway's buffer can overflow before any delay shows, so the rate alone would overflow it in every round. */
  #cap = Infinity;
  #cappedAt = -Infinity;

  /**
   * @param {Sample} segment
   * @param {number} now
   * @param {number} inFlight The unacknowledged bytes, including its own.
   */
  handleAck(segment, now, inFlight) {
    const beginsRound = this.#measure(segment, now);
    const [roundTrip, shortest] = [now - segment.sentAt, this.#shortestRoundTrip];
    const [target, relaxedTarget] = [2 * shortest, shortest + Math.max(shortest, SLACK)];
    const isStarting = now - this.#firstDataAt < SLOW_START * shortest;
    if (isStarting || roundTrip <= (this.bytes < SMALL_LIMIT ? relaxedTarget : target)) {
      this.bytes = Math.max(this.bytes, Math.min(this.#carried(relaxedTarget, now), SMALL_LIMIT), Math.min(this.#carried(target, now), MAX_LIMIT));
    } else if (this.bytes > MIN_LIMIT) {
      // A limit far above what is in flight would keep the queue for more rounds. At every ACK, this would stop all sending.
      const used = beginsRound && segment.bytes > 0 ? Math.max(inFlight, SMALL_LIMIT) : Infinity;
      this.bytes = Math.max(Math.min(this.bytes, used) - segment.bytes / 2, MIN_LIMIT);
    } else {
      // So little data cannot have caused the delay, so the path has changed.
      [this.#shortestRoundTrip, this.#shortestBytes] = [roundTrip, segment.bytes];
    }
    this.#cap += segment.bytes / RECOVERY;
    this.bytes = Math.min(this.bytes, this.#cap);
  }

  /**
   * @param {Sample} segment
   * @param {number} now
   * @param {number} inFlight The bytes that were unacknowledged once it had been sent.
   */
  handleLoss({ sentAt }, now, inFlight) {
    // A smaller flight is not the cause. What was sent before the last reduction does not show whether that was enough.
    if (inFlight <= FIRST_LIMIT || sentAt <= this.#cappedAt) return;
    [this.#cap, this.#cappedAt] = [Math.max(inFlight / 2, FIRST_LIMIT), now];
    this.bytes = Math.min(this.bytes, this.#cap);
  }

  /**
   * A gateway's largest message is at most an eighth of its memory, so a burst takes at most 1/64. It drops beyond 3/8 (6.2.6).
   * @param {number} largestPayload In bytes.
   */
  handleRelayed(largestPayload) {
    this.#buffer = largestPayload / 8;
  }

  /** A direct connection has backpressure, so it loses nothing. */
  handleDirect() {
    this.#cap = this.#buffer = Infinity;
  }

  handleDisconnect() {
    this.bytes = Math.max(Math.min(this.bytes / 2, FIRST_LIMIT), MIN_LIMIT);
    // The next connection may take a longer route.
    this.#shortestRoundTrip = this.#firstDataAt = this.#cap = Infinity;
    this.#round.beganAt = this.#cappedAt = -Infinity;
  }

  /**
   * Returns whether the ACK begins a round.
   * @param {Sample} segment
   * @param {number} now
   */
  #measure({ bytes, sentAt }, now) {
    if (now - sentAt < this.#shortestRoundTrip) [this.#shortestRoundTrip, this.#shortestBytes] = [now - sentAt, bytes];
    if (bytes > 0) this.#firstDataAt = Math.min(this.#firstDataAt, now);
    // Under a coarse clock, each ACK of a fast path would otherwise be a round of its own.
    const beginsRound = sentAt >= this.#round.beganAt && now > this.#round.beganAt;
    if (beginsRound) this.#round = { first: { bytes, sentAt }, beganAt: now, bytes: 0 };
    this.#round.bytes += bytes;
    return beginsRound;
  }

  /**
   * Returns the bytes that the path carries in some milliseconds. The round is timed from its sending, so bunched ACKs do not inflate this.
   * @param {number} time
   * @param {number} now
   */
  #carried(time, now) {
    const { first, bytes } = this.#round;
    // The shortest round trip includes the time of its own segment's bytes. Counting them would overstate the rate of a short round.
    const [extraBytes, extraTime] = [bytes - Math.min(this.#shortestBytes, first.bytes), now - first.sentAt - this.#shortestRoundTrip];
    if (extraBytes === 0) return 0;
    return Math.min(extraTime > 0 ? (extraBytes * time) / extraTime : Infinity, MAX_GAIN * bytes, Math.max(this.#buffer, 2 * bytes));
  }
}
