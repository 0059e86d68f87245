// The invariants that one app keeps at every moment. Numbers are rules of the specification.

/** Milliseconds that a deadline may be deferred after a suspension (4.3.2). */
const DEFERRAL = 1000;
const [GOODBYE_TIMEOUT, FLUSH_LIMIT] = [10_000, 60_000];
/** The longest pause of `connect`, which does not start one that would outlast its timeout. */
const CONNECT_PAUSE = 1000;
const TRANSITIONS = { dropped: ["online"], online: ["offline", "dropped"], offline: ["online", "dropped"] };

export class Oracle {
  #state = "dropped";
  #changedAt = 0;
  #session;
  #peerSession;
  #droppedSessions = new Set();
  #heardAt = 0;
  #losses = 0;
  #connects = 0;
  #connectFailures = new Set();
  #lastHandled = new Map();
  #startedJobs = new Set();
  #failedCalls = new Set();
  #process;
  #settings;
  #expect;

  /** `expect(holds, rule)` records a violation. It must not throw, because the package would catch that. */
  constructor(process, settings, expect) {
    this.#process = process;
    this.#settings = settings;
    this.#expect = expect;
  }

  stateChanged({ state, id, peer, resumed }) {
    this.#expect(TRANSITIONS[this.#state].includes(state), `4: a link does not go from ${this.#state} to ${state}`);
    if (this.#state === "offline") this.#expectWithin(this.#changedAt, this.#settings.grace, "4.5.1: the grace period ends");
    if (state === "online") this.#bound(id, peer.link, resumed);
    else this.gaveUp();
    if (state === "dropped") this.#dropped();
    [this.#state, this.#changedAt] = [state, this.#process.now()];
  }

  #bound(session, peerSession, resumed) {
    const continues = this.#state === "offline" && peerSession === this.#peerSession;
    this.#expect(resumed === continues, "11: a link is resumed exactly if both sides kept it");
    this.#expect(!this.#droppedSessions.has(session), "11: a dropped link's id is not used again");
    if (!continues) this.#losses += 1;
    [this.#session, this.#peerSession] = [session, peerSession];
  }

  #dropped() {
    this.#droppedSessions.add(this.#session);
    if (!this.#isTimer || this.#state !== "offline") return;
    this.#expect(this.#since(this.#changedAt) >= this.#settings.grace, "4.3.3: an offline link is kept for the grace period");
  }

  /** The app has given up a connection, a link or a call. */
  gaveUp() {
    this.#expect(!(this.#isTimer && this.#process.hasUnreadInput), "4.6.1: waiting input is read before a deadline is judged");
  }

  heard() {
    this.#heardAt = this.#process.now();
  }

  sent({ type, meta, payload }) {
    if (type === "register") this.#expect(!this.#droppedSessions.has(payload.link), "4.5.2: a dropped link's register is abandoned");
    if (meta.target === "work") this.#expect(!this.#failedCalls.has(payload.n), "5.8: a call that has failed is not sent again");
  }

  handled({ from, n }) {
    this.#expect(n > (this.#lastHandled.get(from) ?? 0), "7.1, 8.6: calls are handled in order, and at most once");
    this.#lastHandled.set(from, n);
  }

  jobStarted({ n }) {
    this.#expect(!this.#startedJobs.has(n), "15.3: a process starts a keyed job once");
    this.#startedJobs.add(n);
  }

  // Each of the following is called when an operation starts, and returns the check of its outcome.

  call(link, n, timeout = Infinity) {
    const [startedAt, drops, losses, state] = [this.#process.now(), this.#droppedSessions.size, this.#losses, link.state];
    return ({ value, reason }) => {
      this.#expectWithin(startedAt, timeout, "5.8: a call ends by its timeout");
      if (!reason) return this.#expect(value === n, "8.1.3: a call receives its own response");
      this.#failedCalls.add(n);
      this.gaveUp();
      const causes = {
        timeout: this.#since(startedAt) >= timeout,
        "no-route": state === "dropped",
        "peer-gone": this.#droppedSessions.size > drops,
        "session-lost": this.#losses > losses,
      };
      this.#expect(causes[reason], `5.10: a call does not fail with ${reason} without that cause`);
    };
  }

  job(n, timeout = Infinity) {
    const startedAt = this.#process.now();
    return ({ value, reason }) => {
      if (!reason) return this.#expect(value === n, "8.1.3: a job receives its own response");
      // A first `connect` that fails gives the app up, with its own reason.
      const isFromConnect = this.#connects > 0 || this.#connectFailures.has(reason);
      const isGivenUp = reason === "no-route" || reason === "terminated" || isFromConnect;
      this.#expect(isGivenUp || this.#since(startedAt) >= timeout, `15.3: a keyed job outlives ${reason}`);
    };
  }

  connect() {
    const [startedAt, { connectTimeout }] = [this.#process.now(), this.#settings];
    this.#connects += 1;
    return ({ reason }) => {
      this.#connects -= 1;
      this.#connectFailures.add(reason);
      this.#expectWithin(startedAt, connectTimeout, "4.1.2: connect ends by its timeout");
      if (!["unreachable", "response-timeout", "transport-closed", "appId-in-use", "session-lost"].includes(reason)) return;
      this.#expect(this.#since(startedAt) >= connectTimeout - CONNECT_PAUSE, "4.1.2: connect tries until its timeout");
    };
  }

  goodbye() {
    const startedAt = this.#process.now();
    return ({ reason }) => {
      this.#expect(!reason, "4.5.4: a goodbye does not fail");
      this.#expectWithin(Math.max(startedAt, this.#heardAt), GOODBYE_TIMEOUT, "4.5.4: a goodbye to a silent app ends by its timeout");
      this.#expectWithin(startedAt, FLUSH_LIMIT, "12.5: a goodbye ends by the flush limit");
    };
  }

  get #isTimer() {
    return this.#process.phase === "timers" || this.#process.phase === "immediates";
  }

  #since(time) {
    return this.#process.now() - time;
  }

  #expectWithin(startedAt, limit, rule) {
    // A timer takes at least a millisecond, and `connect` may need one for each address.
    this.#expect(this.#since(Math.max(startedAt + limit, this.#process.resumesAt + DEFERRAL)) <= 2, rule);
  }
}
