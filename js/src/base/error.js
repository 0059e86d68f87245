/** The message for each reason code, unless the peer sends its own. */
const MEANING = {
  __proto__: null,
  "appId-in-use": "another app with this id is already connected to the peer",
  "bad-target-sub-name": "the subscription pattern must be a string",
  "expect-mismatch": "a different app listens at this address; for an app behind a gateway, connect to the gateway and call `reach`",
  "key-in-use": "a job with this key already exists with a different argument",
  "limit-reached": "a resource limit was reached",
  "no-origin": "a relative address needs a page: on a server, connect to an absolute URL",
  "no-processor": "the app has no handlers for this kind of request",
  "no-route": "the app is not connected",
  "not-exposed": "the pattern matches only internal events, or would freeze a NASDK app: name its first segment, as in `clock:*:*`",
  "peer-gone": "the app has disconnected, or was unreachable for longer than the grace period",
  "processor-failed": "the handler failed",
  "processor-rejected": "the app refused the request before starting it",
  "response-timeout": "the peer did not complete the handshake in time",
  "self-addressed": "an app cannot send messages to itself",
  "session-lost": "the app has restarted, or dropped the link at its memory limit or after the grace period, so the outcome is unknown",
  "too-large": "the message exceeds the maximum size that the app or its gateway accepts",
  "transport-closed": "the peer closed the connection; check the scheme of the address and any client certificate",
  "user-changed": "the user has changed since the request was made, so it is not sent again; it may have run as its own user",
  "version-mismatch": "the peer uses an incompatible protocol version",
  detached: "this handle no longer follows its job",
  exposed: "refusing to send a credential in plain text: use wss://, tls:// or a loopback address, or set `exposeAuth`",
  forbidden: "this app does not have permission for the request",
  malformed: "the peer rejected the message as malformed: keys and headers must be strings, and headers at most 8 KiB",
  superseded: "the hub has withdrawn this attempt",
  terminated: "this app has been closed",
  timeout: "the request timed out",
  unauthorized: "the peer did not admit this app: check its id and its credential or certificate",
};

/** The refusals that last until somebody changes a credential or upgrades an app. */
export const LASTING = new Set(["unauthorized", "version-mismatch"]);
/** The reasons with which one of two apps declines to admit the other. */
export const NOT_ADMITTED = new Set([...LASTING, "limit-reached"]);

/** Payloads of `processor-failed` for a keyed job that no handler answers. */
export const ABORTED = Object.freeze({ error: "the job was aborted", kind: "aborted" });
export const EXPIRED = Object.freeze({ error: "the worker no longer retains the outcome of the job", kind: "expired" });
export const UNKNOWN_HERE = Object.freeze({ error: "this server has no record of the job: another of its name may have it", kind: "unknown-here" });
export const EVICTED = Object.freeze({ error: "an earlier job with this key, perhaps with another argument, had its result evicted: delete the key to start one", kind: "expired" });

/** The payload of `processor-failed` for an attempt that its hub has stopped. */
export const TIMED_OUT = Object.freeze({ error: "the attempt exceeded its timeout", kind: "timed-out" });

/** The payload of `processor-failed` for a job with streams that has outlived its caller's timeout, or a request that is skipped. */
export const DEADLINE_EXCEEDED = Object.freeze({ error: "the caller's timeout has expired", kind: "deadline-exceeded" });

/** The response of a worker that is shutting down. The caller tries another worker. */
export const DRAINING = Object.freeze({
  isOk: false,
  whyNotOk: "processor-rejected",
  payload: { error: "the worker is draining", isUnavailable: true, isDraining: true },
});

/** The response to a request that follows this app's unregister. */
export const LEAVING = Object.freeze({ ...DRAINING, payload: { error: "the app is disconnecting", isUnavailable: true } });

/** Some admitted workers hand back an interrupted job with only this text, without `hasStarted`. It must not pass for unstarted. */
const HANDED_BACK = /^the worker('s machine or service is shutting down| is shutting down: |'s event loop is ending)/;

/** Returns whether the payload of a refusal comes from a handler that has given up work which it had begun. */
function isHandedBack(payload) {
  return Boolean(payload?.hasStarted) || (typeof payload?.error === "string" && HANDED_BACK.test(payload.error));
}

/** Returns whether a failure says that the request has not started, and may succeed later. */
export function isUnavailable(reason, payload) {
  if ((reason !== "processor-rejected" && reason !== "limit-reached") || payload?.isUnavailable !== true) return false;
  return !isHandedBack(payload);
}

/** The response to a request for a keyed job that its caller has abandoned. */
export const ABANDONED = Object.freeze({ isOk: false, whyNotOk: "processor-rejected", payload: { error: "the caller has stopped waiting" } });

/** The same for a job without a key that was waiting for a slot. */
export const RECALLED = Object.freeze({ ...ABANDONED, payload: { error: "the job was recalled", kind: "recalled", isUnavailable: true } });

/** The response to a job with scheduling options, and the error for a peer that does not know such a request. */
export const UNSUPPORTED = Object.freeze({
  isOk: false,
  whyNotOk: "processor-rejected",
  payload: Object.freeze({
    error: "the app does not support scheduling or batches: it is not a hub",
    kind: "unsupported",
  }),
});

/** The response to a request that does not fit the streams of its handler. */
export function unsupportedStreams(error) {
  return { isOk: false, whyNotOk: "processor-rejected", payload: { error, kind: "unsupported" } };
}

/** The response for a handler that has failed. */
export function failure(payload) {
  return { isOk: false, whyNotOk: "processor-failed", payload };
}

/** The reasons whose messages need no note that the request may have run. */
const IMPLIES_DOUBT = new Set(["timeout", "user-changed"]);

/**
 * @param {string} text
 * @param {string} reason
 */
function withDoubt(text, reason) {
  return IMPLIES_DOUBT.has(reason) ? text : `${text}; the request may have run`;
}

/** A request that has no good answer. */
export class RequestError extends Error {
  /**
   * @param {string} reason
   * @param {any} [payload]
   * @param {{ mayHaveRun?: boolean, target?: string, note?: string }} [details] `note` extends the message.
   */
  constructor(reason, payload, { mayHaveRun = false, target, note } = {}) {
    const text = typeof payload?.error === "string" ? payload.error : (MEANING[reason] ?? `the request failed with the reason \`${reason}\``);
    const noted = note ? `${text}: ${note}` : text;
    super(mayHaveRun ? withDoubt(noted, reason) : noted);
    this.name = "RequestError";
    /** A word of the specification. */
    this.reason = reason;
    /** What the other side says about it. */
    this.payload = payload;
    /** Whether the request was transmitted, and its outcome is unknown. */
    this.mayHaveRun = mayHaveRun;
    // `target` names the ability or job whose response this is, and `value` is its handler's own error.
    if (target !== undefined) this.target = target;
    if (reason === "processor-failed" && payload?.value !== undefined) this.value = payload.value;
  }

  /** Of a handler that has failed, how, if that is known: `aborted`, `not-found` or `panicked`. */
  get kind() {
    return this.payload?.kind;
  }

  /** The id under which the peer has logged an internal error. */
  get errorId() {
    return this.payload?.errorId;
  }
}

/**
 * Returns the note for a message that is too large.
 * @param {number} size In bytes, with the envelope.
 * @param {number} limit
 */
export function describeSizes(size, limit) {
  return `it has ${size} bytes, and the limit is ${limit}`;
}

/**
 * Returns the error for a peer's declaration that this app has refused.
 * @param {string} app
 * @param {number} limit
 */
export function declarationError(app, limit) {
  return new RequestError("limit-reached", { error: `the declaration of \`${app}\` exceeds ${limit} bytes: raise \`limits.maxDeclBytes\`` });
}

/** A failure of a stream itself. `nacp.d.ts` lists the kinds. */
export class StreamError extends Error {
  constructor(kind, message) {
    super(message);
    this.name = "StreamError";
    this.kind = kind;
  }
}

/** Returns the error for a failed response. It must not matter whether the worker or the caller notices a timeout first. */
export function responseError(reason, payload, target) {
  const isTimeout = reason === "processor-failed" && payload?.kind === DEADLINE_EXCEEDED.kind;
  if (isTimeout) return new RequestError("timeout", undefined, { mayHaveRun: true });
  const mayHaveRun = payload?.kind === "answer-lost" || (payload?.isUnavailable === true && isHandedBack(payload));
  return new RequestError(reason, payload, { mayHaveRun, target });
}

/**
 * Records that an earlier transmission may have run the request. Only the error of a handler that has run since settles that doubt.
 * @param {RequestError} error
 */
export function noteEarlierAttempt(error) {
  const isOutcome = error.reason === "processor-failed" && !["not-found", "expired", "unknown-here"].includes(error.kind);
  if (!isOutcome && !error.mayHaveRun) Object.assign(error, { mayHaveRun: true, message: withDoubt(error.message, error.reason) });
  return error;
}

/**
 * Returns an address for a message, which may be logged. A query may be a token.
 * @param {string} address
 */
export function withoutQuery(address) {
  return address.split("?")[0];
}

export function unreachable(address, why) {
  return new RequestError("unreachable", { error: `cannot connect to ${withoutQuery(address)}${why}` });
}

/** The cause of a failed dial that HTTP or TLS has refused: status 401 or 403, or a certificate. */
export class HandshakeRefusal extends Error {}

/** Node's codes for a server's certificate that fails verification. `UNSPECIFIED` stands for those of OpenSSL that it has no name for. */
const UNVERIFIED = /CERT|CRL|^UNABLE_TO_|^(HOSTNAME_MISMATCH|INVALID_CA|INVALID_PURPOSE|PATH_LENGTH_EXCEEDED|UNSPECIFIED)$/;
/** The alerts by which a server rejects this app's certificate. With TLS 1.2, a missing one is a handshake failure. */
const REJECTED = /alert.((bad.|unsupported.)?certificate|unknown.ca|decrypt.error|access.denied|handshake.failure)/i;

/** Returns the `cause` property for a dial that an error of Node or `ws` has failed, if a quick retry cannot help. */
export function lastingCause(error) {
  if (error instanceof ProxyDenial) return { cause: error };
  // A failed write names the alert only in its message.
  const isCertificate = UNVERIFIED.test(error?.code) || REJECTED.test(error?.code === "EPROTO" ? error.message : error?.code);
  // `ws` gives the status only in its message.
  const isRefusal = isCertificate || /^Unexpected server response: 40[13]$/.test(error?.message);
  return isRefusal ? { cause: new HandshakeRefusal(error.message) } : undefined;
}

/** The cause of a failed dial whose credentials the proxy has rejected. Repeating them can lock the account. */
export class ProxyDenial extends Error {}

/**
 * @typedef {object} Conversion
 * @property {(value: unknown) => unknown} sent Applied to a request's argument, its items and its signals.
 * @property {(value: unknown) => unknown} received Applied to its result, its progress updates, its items and its handler's error.
 */

/**
 * Converts the value of a handler's own error, if it is one.
 * @param {unknown} error
 * @param {Conversion} [conversion]
 */
export function convertValue(error, conversion) {
  if (conversion && error instanceof RequestError && error.value !== undefined) error.value = conversion.received(error.value);
}
