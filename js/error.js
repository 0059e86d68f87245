/** What the reasons mean that need more than their name. */
const MEANING = {
  __proto__: null,
  "appId-in-use": "another app of this name is connected there",
  "key-in-use": "the job with this key has another argument",
  "no-route": "the app is not connected",
  "peer-gone": "the app has left, or was away for too long",
  "session-lost": "the app has restarted",
  "too-large": "the message is larger than the app takes",
  exposed: "a credential goes only over `wss://`, or to this machine",
  malformed: "the peer rejected the message as malformed: keys and headers must be strings, and headers at most 8 KiB",
  timeout: "there was no answer in time",
};

/** Payloads of `processor-failed` for a keyed job that no handler answers. */
export const ABORTED = Object.freeze({ error: "the job was aborted", kind: "aborted" });
export const EXPIRED = Object.freeze({ error: "the worker no longer retains the outcome of the job", kind: "expired" });

/** A request that has no good answer. */
export class RequestError extends Error {
  constructor(reason, payload) {
    super(typeof payload?.error === "string" ? payload.error : (MEANING[reason] ?? reason));
    this.name = "RequestError";
    /** A word of the specification. */
    this.reason = reason;
    /** What the other side says about it. */
    this.payload = payload;
  }

  /** Of a handler that has failed, how, if that is known: `aborted`, `not-found` or `panicked`. */
  get kind() {
    return this.payload?.kind;
  }
}
