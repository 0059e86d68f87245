/** RPC, long-running jobs and events that survive reconnects. All times are in milliseconds. An unknown option is a `TypeError`. */

/** An ability or job that an app declares. */
export interface Entry {
  name: string;
  description: string;
  /** How many of these jobs the app runs at a time, if that is limited. */
  atMost?: number;
  /** The JSON Schema of the argument. Only `Link.introduce` returns it, and only if the app provides one. */
  argument?: string;
  /** The JSON Schema of the result, likewise. */
  result?: string;
}

/** The declaration of an app. */
export interface Decl {
  abilities: Entry[];
  /** Its jobs. */
  events: Entry[];
}

/** The second argument of a handler. `P` is the type of its progress updates, and `C` that of its checkpoints. */
export interface Context<P = unknown, C = any> {
  /** The id of the calling app, and the link to it. Under a hub, that is the hub. */
  readonly caller: string;
  readonly link: Link;
  /**
   * The verified user who has started the request: `user:ann` for the principal `ann`, or else the app id. Absent for the local user and
   * for a stranger. Under a hub, it is the hub's user.
   */
  readonly user?: string;
  /** The job's idempotency key. */
  readonly key?: string;
  /** Metadata from the caller, such as `traceparent`. */
  readonly headers: Record<string, string>;
  /**
   * Fires when the handler should stop. `signal.reason.kind` is `aborted`, `cancelled` (the caller of a request without a key is gone,
   * or this worker has left its hub or is refused there for good) or, under a hub, `superseded` (the attempt was withdrawn) or
   * `terminated` (this app is shutting down). An attempt that exceeds its timeout is `superseded`, but can still log and checkpoint.
   */
  readonly signal: AbortSignal;
  /**
   * Fires when nobody waits for the result any more: whenever `signal` does, and also with the `reason.kind` `timed-out` at the
   * `deadline`, or `dropped` when the caller drops its call of an ability. The handler is not stopped, and its response is still sent.
   */
  readonly givenUp: AbortSignal;
  /**
   * Fires when `NApp.drain` is called, with the `reason.kind` `draining`. The handler is not stopped, but one without an end should return.
   * From then on, a handler with streams that has read this property is `cancelled` if its caller has been offline for 15 s.
   */
  readonly draining: AbortSignal;
  /** When the caller's `timeout` expires, comparable with `Date.now()`. */
  readonly deadline?: number;
  /** The values that callers send with `Job.signal`. */
  readonly inputs: AsyncIterable<unknown>;
  /** The number of this attempt, from 1. Attempts can overlap, so use it to fence side effects. Always 1 without a hub. */
  readonly attempt: number;
  /** The latest checkpoint of this or an earlier attempt. */
  readonly lastCheckpoint?: C;
  /** Sends a progress update to the callers. Updates are dropped while the backlog is full; the newest always arrives. */
  progress(report: P): void;
  /**
   * Waits while the job is paused. Rejects with `signal.reason` if the handler should stop. About once a millisecond it lets I/O and
   * timers run, so a loop that computes should await it in every step.
   */
  pausePoint(): Promise<void>;
  /**
   * Stores the state from which a later attempt resumes. Waits until the hub has committed it, however long the hub is
   * unreachable, and rejects if the value is too large or the attempt is superseded. Without a hub nothing is stored.
   */
  checkpoint(state: C): Promise<void>;
  /**
   * Appends text to the job's log, without adding a newline. The hub keeps the last 64 KiB. Without a hub the text is discarded.
   * Readers see the text within 200 ms. It is committed with the next checkpoint, when the handler ends, or after 5 s.
   */
  log(text: string): void;
}

export type Ability = (argument: any, context: Context) => unknown;

/**
 * An async generator yields its progress and returns the result; each `yield` is a pause point. A hub does not retry a job that throws
 * an error whose `kind` is `permanent` or `bad-argument`.
 */
export type JobHandler = (argument: any, context: Context) => unknown | AsyncGenerator<unknown, unknown>;

export interface JobOptions {
  description?: string;
  /** How many of these jobs run at a time, including paused ones. Others wait, each user's in order and the users in turn. Unlimited by default; a hub then assigns up to 256. */
  atMost?: number;
}

/** The items that a stream sends. They are read as the receiver makes room, and the source is closed if it is not read to its end. */
export type StreamSource<T = unknown> = AsyncIterable<T> | (Iterable<T> & object) | WebStream<T>;

/** A `ReadableStream`, whichever library declares it. */
type WebStream<T> = { getReader(): unknown; pipeTo(destination: WritableStream<T>): unknown };

/** A `Blob` or a `File`, whichever library declares it. It fits only where the items are bytes. */
type BlobSource<T> = { readonly size: number; slice(): unknown; arrayBuffer(): Promise<ArrayBuffer>; stream(): WebStream<T> };

/**
 * The second argument of a handler with streams. Its `signal` also fires with the `reason.kind` `stopped` when the caller stops reading
 * an unfinished output, `aborted` when the `timeout` of `Link.stream` expires, and `violation` when the caller breaks the protocol.
 */
export interface StreamContext<I = any, P = unknown> extends Context<P> {
  /**
   * The caller's items; it needs the option `takesInput`. The loop ends only if they are complete, and otherwise throws a `StreamError` or
   * `signal.reason`. Each read is a pause point. Leaving the loop closes the caller's source.
   */
  readonly input: AsyncIterableIterator<I>;
}

/**
 * A generator yields the output and returns the result; each `yield` is a pause point. Another function returns either the result, or the
 * output as an async iterable or a `ReadableStream`. An array is a result.
 */
export type StreamHandler = (argument: any, context: StreamContext) => unknown;

export interface StreamHandlerOptions extends JobOptions {
  /** Whether the handler reads `context.input`. If not, `Link.run` can call it too, and receives the output as partial results. */
  takesInput?: boolean;
}

export interface StreamOptions<I = unknown> extends RequestOptions {
  /**
   * Required if the handler takes input: without it the job fails with a `TypeError`. It is first read when the handler has started,
   * except that a Node stream fills its buffer at once. A source that is known to have lost data fails the job with the kind `incomplete`.
   * Pass a child's `stdout` itself: inside a generator or `ReadableStream.from`, its data is lost unnoticed if the child exits first.
   * A string or a byte array by itself throws a `TypeError`.
   *
   * A `Blob` or a `File` is sent as byte arrays of at most 32 KiB, which fit the receiver's message limit. Other sources keep their items.
   */
  input?: StreamSource<I> | BlobSource<I>;
  /**
   * Called with the bytes of `input` that the receiver has acknowledged, each time that number grows. A byte array counts with its length,
   * and any other item with that of its CBOR. If the job succeeds after its whole input was transmitted, the last call has the total, such
   * as `file.size`. The handler may not have read those bytes yet: only the response says that it has succeeded.
   */
  onuploaded?: (bytes: number) => void;
}

export interface WatchOptions {
  /** How long to wait for the very first value; unlimited by default. The error's `cause` is the last failure, if any. */
  timeout?: number;
  /**
   * Metadata for the handler, at most 8 KiB. A function is called each time the stream is opened, so it can supply a fresh token. If it
   * throws, or takes longer than 10 s, the watch tries again. See `responseTimeout` for how to extend that time.
   */
  headers?: Record<string, string> | (() => Record<string, string> | Promise<Record<string, string>>);
  /** Closes the watch. Its reads and loops then throw `signal.reason`. */
  signal?: AbortSignal;
  /** Reopens the watch after any error response, such as a refused token, unless its kind is `permanent`. `lastError` shows the error. */
  keepTrying?: boolean;
}

/** Looks up a property of an API description. */
type Field<T, K, Otherwise = unknown> = K extends keyof T ? T[K] : Otherwise;
type Abilities<Api> = Field<Api, "abilities", {}>;
type Jobs<Api> = Field<Api, "jobs", {}>;
type Streams<Api> = Field<Api, "streams", {}>;
type Watches<Api> = Field<Api, "watches", {}>;
type WatchOf<Spec> = Watch<Field<Spec, "value">>;
type StreamJobOf<Spec> = StreamJob<Field<Spec, "output">, Field<Spec, "result">, Field<Spec, "progress">>;
type WithoutArgument<Specs> = { [N in keyof Specs]: "argument" extends keyof Specs[N] ? never : N }[keyof Specs];
type JobOf<Spec> = Job<Field<Spec, "result">, Field<Spec, "progress">>;
type CallOf<Spec, O> = "argument" extends keyof Spec ? [argument: Spec["argument"], options?: O] : [argument?: undefined, options?: O];

/**
 * A link whose names, arguments and results are checked at compile time. `Api` has the form
 * `{ abilities: { NAME: { argument, result } }, jobs: { NAME: { argument, result, progress, checkpoint } } }`, where every property may
 * be omitted. Jobs with streams go under `streams: { NAME: { argument, input, output, result, progress } }`, with the types of single items.
 * Watches go under `watches: { NAME: { argument, value } }`.
 * Nothing is checked at run time. `add` and `results` take their types as type arguments instead.
 */
export interface TypedLink<Api> extends Omit<Link, "request" | "run" | "stream" | "watch" | "join" | "enqueue" | "status" | "online"> {
  request<N extends keyof Abilities<Api>>(name: N, ...call: CallOf<Abilities<Api>[N], CallOptions>): Promise<Field<Abilities<Api>[N], "result">>;
  run<N extends keyof Jobs<Api>>(name: N, ...call: CallOf<Jobs<Api>[N], RunOptions>): JobOf<Jobs<Api>[N]>;
  stream<N extends WithoutArgument<Streams<Api>>>(name: N): StreamJobOf<Streams<Api>[N]>;
  stream<N extends keyof Streams<Api>>(
    name: N,
    argument: Field<Streams<Api>[N], "argument", undefined>,
    options?: StreamOptions<Field<Streams<Api>[N], "input", never>>,
  ): StreamJobOf<Streams<Api>[N]>;
  watch<N extends WithoutArgument<Watches<Api>>>(name: N): WatchOf<Watches<Api>[N]>;
  watch<N extends keyof Watches<Api>>(name: N, argument: Field<Watches<Api>[N], "argument", undefined>, options?: WatchOptions): WatchOf<Watches<Api>[N]>;
  join<N extends keyof Jobs<Api>>(name: N, key: string, options?: JoinOptions): JobOf<Jobs<Api>[N]>;
  enqueue<N extends keyof Jobs<Api>>(name: N, argument: Field<Jobs<Api>[N], "argument">, options: EnqueueOptions): Promise<JobRecord>;
  status<N extends keyof Jobs<Api>>(name: N, key: string, options?: Timeout): Promise<JobStatus<Field<Jobs<Api>[N], "progress">> | undefined>;
  online(): Promise<TypedLink<Api>>;
}

type LinkTo<Api> = unknown extends Api ? Link : TypedLink<Api>;
type Result<Spec> = Field<Spec, "result"> | Promise<Field<Spec, "result">>;
type TypedAbility<Spec> = (argument: Field<Spec, "argument">, context: Context) => Result<Spec>;
type TypedJob<Spec> = (
  argument: Field<Spec, "argument">,
  context: Context<Field<Spec, "progress">, Field<Spec, "checkpoint">>,
) => Result<Spec> | AsyncGenerator<Field<Spec, "progress">, Field<Spec, "result">>;
type Output<T, R> = AsyncGenerator<T, R> | Generator<T, R> | (unknown extends R ? AsyncIterable<T> | WebStream<T> : never);
type StreamReturn<Spec> = "output" extends keyof Spec ? Output<Spec["output"], Field<Spec, "result">> : Field<Spec, "result">;
type TypedStream<Spec> = (
  argument: Field<Spec, "argument">,
  context: StreamContext<Field<Spec, "input">, Field<Spec, "progress">>,
) => StreamReturn<Spec> | Promise<StreamReturn<Spec>>;
type StreamHandlers<Api> = unknown extends Api ? Record<string, StreamHandler> : { [N in keyof Streams<Api>]: TypedStream<Streams<Api>[N]> };
type AbilityHandlers<Api> = unknown extends Api ? Record<string, Ability> : { [N in keyof Abilities<Api>]?: TypedAbility<Abilities<Api>[N]> };
type JobHandlers<Api> = unknown extends Api ? Record<string, JobHandler> : { [N in keyof Jobs<Api>]?: TypedJob<Jobs<Api>[N]> };

/** Resource limits. Each is a positive integer or `Infinity`. */
export interface Limits {
  /**
   * Messages in the backlog of one link beyond which events and progress updates are dropped; 1024 by default. While the link is online,
   * the backlog must also hold 16 KiB for each of them, and the newest event of each subscription is kept. A higher value also
   * allows that many unacknowledged messages, up to 3072, on a direct link to a native app. Otherwise 1024 applies, or towards NASDK 512.
   */
  queueMaxCount?: number;
  /** The same limit in bytes, applied independently; 4 GiB by default. `memoryMax` applies as well. */
  queueMaxBytes?: number;
  /** Unacknowledged requests that are not `idempotent` towards a TypeScript (NASDK) peer; 32 by default, and 1024 at most. */
  foreignWindow?: number;
  /** Bytes in one outgoing frame, at least 33; 100 MiB by default. Frames to a native peer never exceed 256 KiB. */
  chunkSize?: number;
  /**
   * Estimated bytes held for all peers; 2 GiB by default. A decoded value counts 48 to 512 bytes, and a string three times its
   * length on top. A peer that holds more than remains free has its requests refused. At three quarters, the largest consumer is evicted.
   * An argument counts until its handler ends.
   */
  memoryMax?: number;
  /** Bytes in one incoming message; 1 GiB by default, and half of `memoryMax` at most. */
  maxMessageBytes?: number;
  /**
   * Bytes in a peer's declaration; 64 KiB by default. Beyond 64 KiB, this app leaves its own descriptions to `Link.introduce`. Adding a
   * handler throws a `RangeError` if the names alone would exceed both sizes.
   */
  maxDeclBytes?: number;
  /** Bytes in a subscription pattern; 1024 by default. */
  maxPatternBytes?: number;
  /** Subscriptions of one peer; 4096 by default. */
  maxSubscriptions?: number;
  /** Requests of one peer without an acknowledged response, and its user's handlers that have outlived theirs; 16 384 by default. */
  maxRequests?: number;
  /** Accepted connections that have not registered; 256 by default. */
  maxUnregisteredPeers?: number;
  /** Links, including offline ones; 20 000 by default. */
  maxLinks?: number;
  /** Unfinished keyed jobs; 65 536 by default. */
  maxJobs?: number;
  /** Unfinished keyed jobs that one caller has started; 16 384 by default. */
  maxJobsPerCaller?: number;
  /** Retained outcomes of keyed jobs; 65 536 by default. An evicted success leaves its key, and a repeat fails with the kind `expired`. */
  maxResults?: number;
  /** Encoded bytes of those outcomes; 256 MiB by default. A single outcome may exceed it. */
  maxResultBytes?: number;
  /** Bytes that the sender of one incoming stream may be ahead of its reader; 8 MiB by default. A window is at least 1 KiB, or one item. */
  streamWindow?: number;
}

/** A dropped message, a refusal, a timeout, an eviction, or the failure of a keyed job. */
export interface Warning {
  /** The event name, such as `nacp:internal:backlog:warning` or `nacp:internal:ack:warning`. */
  name: string;
  /**
   * For example `notify-dropped`, `stream-overflow`, `timeout`, `limit-reached`, `result-evicted`, `failed` or `not-accepted`.
   * `result-discarded` means that this worker has closed or lost its hub before that received an outcome, `undelivered` that a peer may have
   * missed events before a `close` or `disconnect`, and `key-forgotten` that the key of an evicted success can run again.
   * Without `onwarning`, those, `not-accepted`, `watch-failed` (under `keepTrying`) and a `failed` with an `errorId` are written to the
   * console. `result-evicted` and `key-forgotten` are written each time their number has doubled.
   */
  reason: string;
  /** The peer concerned. */
  app?: string;
  /** The limit that applied. */
  limit?: string;
  /** The key of the job concerned, and its error. */
  key?: string;
  error?: unknown;
  /** Set if a handler has thrown an internal error. Its caller may have received only this id. */
  errorId?: string;
}

export interface ConnectOptions {
  /**
   * Node only, with the package `ws`. Headers for each WebSocket handshake with this target, including reconnects: at most 64, and 16 KiB.
   * Like a credential, they are sent only over `wss://` or loopback. `Host`, `Connection`, `Upgrade`, `Sec-WebSocket-*`,
   * `Content-Length`, `Transfer-Encoding` and `Expect` are reserved. Invalid headers reject with a `TypeError`.
   * A function is called before each dial, as for `Options.auth`.
   */
  httpHeaders?: Record<string, string> | (() => Record<string, string> | Promise<Record<string, string>>);
  /**
   * Stays connected until `disconnect` or `close`, even if the peer refuses. `connect` resolves at once if the target names its app, and
   * otherwise when an app has answered.
   *
   * Calls, jobs, streams and subscribes wait for the peer, and are sent again if they provably never started, which changes a job's `id`.
   * Each waits for its `timeout`, or else for `grace`, and then rejects with `unreachable`, or with the last refusal of a peer that is online.
   * Beyond `queueMaxCount` or `queueMaxBytes` a new one rejects with `limit-reached`. Only its `timeout` limits a keyed job.
   *
   * If the target is a gateway, or has not been online yet, the same holds for the links from `reach`.
   */
  forever?: boolean;
}

export interface JoinOptions {
  /** Milliseconds to wait for the outcome, including time during which the worker is unreachable. */
  timeout?: number;
  /** Omits the parts that a restarted worker sends again. This is correct only for a deterministic handler. */
  skipRepeats?: boolean;
  /** Stops following the job, as `Job.detach` does. `response` then rejects with `signal.reason`. */
  signal?: AbortSignal;
}

export interface Timeout {
  /**
   * How long to wait for the response. By default a request waits until the link is dropped. A job without a key that still waits for a
   * worker's slot by then does not start.
   */
  timeout?: number;
  /**
   * Ends the request at once, also while the link is offline. It then rejects with `signal.reason`, as does the loop over a stream. A
   * request that has not been transmitted is withdrawn. Otherwise a job without a key is aborted, and one with a key is only detached.
   */
  signal?: AbortSignal;
}

export interface RequestOptions extends Timeout {
  /** Metadata for the handler, at most 8 KiB. A function, a promise or an array is a `TypeError`. */
  headers?: Record<string, string>;
}

export interface CallOptions extends RequestOptions {
  /**
   * Drops the call, which then rejects with `signal.reason`. A request that has not been transmitted is withdrawn. Otherwise the
   * handler's `givenUp` fires, unless the peer is a TypeScript (NASDK) app.
   */
  signal?: AbortSignal;
  /**
   * Declares that running twice is harmless. If no ACK has arrived, the request is then also replayed to a peer that has restarted, or to
   * another replica. Without this, one that may have started fails with `session-lost` and `mayHaveRun` instead.
   */
  idempotent?: boolean;
}

/**
 * When a hub starts a job. A job keeps the options of the call that created it; a later call only adds it to its `batch`.
 *
 * Any other peer fails the call with the kind `unsupported`. An invalid value throws before anything is sent.
 */
export interface SchedulingOptions {
  /** A signed 32-bit integer, 0 by default. Higher starts first. A priority above this app's cap at the hub is `forbidden`. */
  priority?: number;
  /** The least time from the hub's receipt of the job to its start. */
  delay?: number;
  /** The earliest start, by the hub's clock: a `Date`, or a time as from `Date.now()`. It cannot be combined with `delay`. */
  startAt?: Date | number;
  /**
   * 1 to 256 bytes. Keys take turns, and the hub may limit the attempts of each. A limit of 1 is not a mutex, because a lost attempt
   * can overlap its successor.
   */
  concurrencyKey?: string;
  /** A name of 1 to 128 bytes, by which jobs are counted and selected together. */
  batch?: string;
  /**
   * A batch to wait for. The job is `delayed` until the jobs that were submitted to that batch before it have finished, and then fails
   * with the kind `dependency-failed` unless all have succeeded. An unknown or empty batch is refused with the kind `bad-argument`.
   */
  after?: string;
  /** Like `after`, with which it cannot be combined, but the job starts however those have ended. */
  afterAny?: string;
}

export interface RunOptions extends RequestOptions, JoinOptions, SchedulingOptions, Pick<CallOptions, "idempotent"> {
  /** An idempotency key of 1 to 256 bytes. */
  key?: string;
}

export interface EnqueueOptions extends RequestOptions, SchedulingOptions {
  key: string;
}

/** Both options apply to each request of a call that makes several. What the hub has already received still takes effect. */
export type HubOptions = Omit<CallOptions, "headers" | "idempotent">;

/** A job for `Link.add`. */
export interface BatchJob<A = unknown> {
  /** An idempotency key of 1 to 256 bytes. */
  key: string;
  /** `{}` by default. */
  argument?: A;
}

export interface AddOptions extends CallOptions, SchedulingOptions {
  /**
   * Creates `batch` even if there are no jobs. An empty batch succeeds at once, or passes its own `after` on to the jobs that
   * follow it.
   */
  allowEmpty?: boolean;
  /** Called with the totals after each commit, which shows how far a call got before it failed. */
  onprogress?: (counts: AddCounts) => void;
}

export interface AddCounts {
  created: number;
  /** Jobs that the hub already had, in any stage. */
  existing: number;
  /** The keys that were in use with another argument, or by an evicted success. Those jobs were not submitted. */
  conflicts: string[];
}

/**
 * `retry` applies to failed and aborted jobs, `abort` to unfinished ones, `delete` to finished ones, whose keys can then run again, and
 * `prioritize` to queued, delayed and paused ones. `start` ends the delay or the retry backoff of `delayed` jobs, and skips those
 * that wait for a batch.
 */
export type SelectAction = "retry" | "abort" | "delete" | "prioritize" | "start";

export interface SelectOptions extends HubOptions {
  /** Counts the jobs without changing them. */
  dryRun?: boolean;
  /** For `prioritize`, which requires it. */
  priority?: number;
  /** For `retry`: ignores the checkpoints. */
  fromStart?: boolean;
  /** Called with the totals after each step, which shows how far a call got before it failed. */
  onprogress?: (counts: SelectCounts) => void;
}

/** Why a filter matched nothing, if it may be mistyped. An iterator has these once it has been read. */
export interface FilterNotes {
  /** The hub has no such job `name`. */
  isUnknownName?: boolean;
  /** This app sees no job of the `batch`. */
  isUnknownBatch?: boolean;
}

export interface SelectCounts extends FilterNotes {
  applied: number;
  /** Jobs that are already aborted, are about to succeed, wait for a batch, are `shared`, or lack the argument or the name for a retry. */
  skipped: number;
  /** Jobs that this app may see, but not change. */
  denied: number;
  /** The skipped jobs that have left the filter's batch instead of being deleted or aborted, because another batch has them too. Absent if 0. */
  shared?: number;
  /**
   * After a dry run: applies the action to the jobs that were counted, and to no other. One that no longer matches counts as skipped.
   * Rejects if the hub has restarted since. It is not enumerable, and is absent if the hub does not list the jobs that it counts.
   */
  confirm?: (options?: Pick<SelectOptions, keyof HubOptions | "onprogress">) => Promise<SelectCounts>;
}

/** What `admit` returns. `false` refuses the app, and so does a `principal` that is missing or empty. */
export type Admission =
  | boolean
  | null
  | undefined
  | {
    /** The user, of at most 250 bytes. All its apps share their jobs, keys and limits. */
    principal: string | null | undefined;
    /**
     * Whether `admit` has checked that the app id belongs to this user. Otherwise, requests to the app fail with `unverified-id`, unless
     * its id is the principal, begins with the principal and `/`, or ends in 12 hex digits, as a generated one does.
     */
    isIdVerified?: boolean;
  }
  | { isStranger: true };

/** The contents of PEM files, such as those from `nacp-cli keys`. */
export interface Tls {
  /**
   * The only certificate authorities to trust; Node's by default. They certify apps: a server's certificate must name the dialled app
   * (or the host, if it names no app), and a `tls://` listener admits only clients whose certificate names them.
   */
  ca?: string | Uint8Array;
  /** This app's certificate chain and unencrypted private key. */
  cert?: string | Uint8Array;
  key?: string | Uint8Array;
}

export interface Options<Api = unknown> {
  limits?: Limits;
  abilities?: AbilityHandlers<Api>;
  jobs?: JobHandlers<Api>;
  /**
   * The credential for apps that are dialled by name. It is sent only over `wss://`, `tls://` or loopback. A function, which may be async,
   * is called before each dial. It has the time of one step of a dial (see `connectTimeout`), by which `connect` can exceed its timeout
   * for each address. If it throws or takes longer, the dial fails and is retried.
   */
  auth?: unknown;
  /** Allows `auth`, HTTP headers, a URL's query and a proxy's password to reach another machine in plain text. By default the dial fails as `exposed`. */
  exposeAuth?: boolean;
  /** Node only. Applies to `tls://` and `wss://`. Each dial reads the object again; a listener reads it once. */
  tls?: Tls;
  /**
   * Tunnels `ws://` and `wss://` through an HTTP proxy: `[http://][USER[:PASSWORD]@]HOST[:PORT]`, or `"env"` for `https_proxy`,
   * `no_proxy` and the related variables. Off by default. Needs Node and `ws`. Throws a `TypeError` if invalid, and in a browser.
   */
  proxy?: string;
  /**
   * Authenticates a peer and names its user, which owns its jobs and keys. `true` vouches for the app id, which is then the user. An app
   * behind a gateway presents no credential, and `source.gateway` names the gateway that vouches for it.
   *
   * `"everybody"` admits every connection as a stranger. Without this option, the apps on this machine are the one local user, and a
   * listener serves nobody else, unless it requires certificates.
   */
  admit?: "everybody" | ((app: string, auth: unknown, source: { gateway?: string }) => Admission | Promise<Admission>);
  /**
   * The users that may act as a hub, and so supply checkpoints: app ids, prefixes such as `hub/*`, principals such as `user:ann`, or `*`.
   * It replaces the default, which is the local user and the apps that this one dials.
   */
  hubs?: string[];
  /** The users that may list and control every job here and read internal errors, in the same form. By default, the local user. */
  operators?: string[];
  /**
   * The users that may subscribe to this app's events, in the same form. By default, the apps that this one dials, and every user unless
   * an `admit` function or a certificate decides about it.
   */
  subscribers?: string[];
  /**
   * Origins whose pages may connect to a `ws://` listener, such as `https://example.org` or `*`. Without `admit`, they are strangers. Pages
   * from loopback always may connect.
   */
  origins?: string[];
  /**
   * Replays every unacknowledged call and job to a peer that has restarted, as NACP's original rules and Rust's `OverflowPolicy::Strict`
   * do. One that ran before the crash then runs twice. By default that needs a key or the option `idempotent`.
   */
  strictReplay?: boolean;
  /** How long an offline link is kept; 120 000 by default. */
  grace?: number;
  /**
   * How long a message may stay unacknowledged before the link goes offline; 10 000 by default. It counts from the last progress of a
   * slow transfer, and is multiplied by the unacknowledged MiB up to that message, at most by 8 on a direct connection.
   * There, the message's own size does not count if the peer reports its progress.
   *
   * The link also stays online while any message of the peer has arrived within this time, until the oldest message has been
   * unacknowledged for twelve timeouts. That does not apply to a NASDK app.
   *
   * Probes and the pauses between introductions grow to three round trips, up to this time. The shortest round trip on the link's
   * present route counts.
   */
  ackTimeout?: number;
  /**
   * How long a link may go without an acknowledged message before a heartbeat is sent; 60 000 by default, and `Infinity` for none.
   * One side sends a sixteenth early, which serves both. The other sends a sixty-fourth early, so that a connection is never idle for a
   * whole interval. A NASDK app gets a heartbeat in every interval. A raised interval should stay below `grace`, or a warning is written
   * to the console.
   */
  heartbeatInterval?: number;
  /**
   * How long `connect` and `reach` keep trying; 10 000 by default. May be `Infinity`. One attempt, also to reconnect, gets 10 000 or a
   * longer value below a day.
   *
   * An attempt has two steps: it opens the socket, and then registers. Each step times out after 10 000. If both this and `ackTimeout`
   * are longer, but under a day, the shorter of them applies instead. Of several addresses, each but the last gets two fifths of that
   * time, and never more than half of the time that is left.
   */
  connectTimeout?: number;
  /**
   * How long `subscribe` waits for its response; 10 000 by default. `disconnect`, `close` and a watch's header function get 10 000. If
   * both this and `ackTimeout` are longer, but under a day, they get the shorter of them.
   */
  responseTimeout?: number;
  /** How long an accepted connection may take for TLS or the WebSocket upgrade, and then again to register; 5 000 by default. */
  handshakeTimeout?: number;
  /**
   * How long a connection has to answer a heartbeat when another one registers with its app id; 2 000 by default, or three round
   * trips up to `ackTimeout` if that is longer. Otherwise it is replaced. Zero refuses the new one at once.
   */
  takeoverProbe?: number;
  /**
   * The longest delay between reconnects; 4 000 by default. Each delay is random, below a limit that doubles from 100 to this value.
   * Unless it is raised, an app with jobs waits at most 2 000. The pauses between introductions through a gateway also double up to a
   * raised value below a day.
   */
  maxReconnectDelay?: number;
}

/** An app, which can both send and serve requests. `Api` optionally describes its own handlers, as for `TypedLink`. */
export class NApp<Api = unknown> {
  /** Generates a random id if `app` is omitted. A server that knows the app by nothing but that id refuses its keyed jobs. */
  constructor(app?: string, options?: Options<Api>);
  readonly app: string;
  /** Called whenever the state of any link changes. */
  onlink?: (link: Link) => void;
  /** Called once for each warning, in a microtask. Calls are not rate-limited. */
  onwarning?: (warning: Warning) => void;
  /** The links by app id. */
  readonly links: ReadonlyMap<string, Link>;
  /** Adds or replaces the handler of an ability. */
  ability<N extends keyof AbilityHandlers<Api>>(name: N, handler: NonNullable<AbilityHandlers<Api>[N]>, description?: string): void;
  /** Adds or replaces the handler of a job. A string in place of the options is the description. */
  job<N extends keyof JobHandlers<Api>>(name: N, handler: NonNullable<JobHandlers<Api>[N]>, options?: string | JobOptions): void;
  /** Adds or replaces the handler of a job with streams. It shares its names with `job`. */
  stream<N extends keyof StreamHandlers<Api>>(name: N, handler: StreamHandlers<Api>[N], options?: StreamHandlerOptions): void;
  /**
   * Connects to `[APP@]ADDRESS[,ADDRESS…]`, and reconnects until `disconnect`. An address is `ws://…`, `wss://…`, or the same with
   * `http` or `https`. In a page it may also be relative, as in `/nacp`, and under Node `HOST:PORT` or `tls://HOST:PORT`.
   * Without `APP@` any app is accepted, but a TypeScript (NASDK) app responds only if it is named.
   * Rejects with a `RequestError` if the peer refuses or `connectTimeout` expires.
   */
  connect<Peer = unknown>(target: string, options?: ConnectOptions): Promise<LinkTo<Peer>>;
  /**
   * Opens a link to an app through the connected gateways, and restores it until `disconnect`. Waits for the app to appear for at most
   * `timeout` (`connectTimeout` by default), and then rejects, with `no-route` if no gateway knows it.
   * With a `forever` gateway and no `timeout`, it resolves at once, and the requests wait instead.
   */
  reach<Peer = unknown>(app: string, options?: { timeout?: number }): Promise<LinkTo<Peer>>;
  /**
   * Sends a heartbeat on each connection, which must be answered within 2 s, or `ackTimeout` during a transfer, and skips the backoff of
   * those that are lost or refused. A page calls this itself when it becomes visible or goes online.
   */
  networkChanged(): void;
  /**
   * Call this after a login or a logout. It closes the connections that this app has dialled, and dials at once with the current cookies
   * and the results of the `auth` and `httpHeaders` functions, also after a refusal. Each `Link` stays usable.
   *
   * If a server names another user, earlier requests, watches and subscriptions fail with `user-changed`. Otherwise they resume. Later
   * ones wait for the new connection, and fail with `user-changed` if this is called again first.
   */
  reauthenticate(): void;
  /**
   * Node only. Listens on `HOST:PORT`, `tls://HOST:PORT` or `ws://HOST:PORT`, and resolves with the address. Port 0 picks a free port.
   * Beyond loopback it rejects, unless `admit` is set or `tls.ca` requires certificates.
   */
  listen(address: string): Promise<string>;
  /** Sends an event to the apps that have subscribed to its name. It confirms nothing: a full queue drops it, with the warning `notify-dropped`. */
  emit(name: string, payload?: unknown): void;
  /**
   * Shuts down gracefully: refuses new work, interrupts a hub's jobs and hands them back, waits for all other handlers, and calls
   * `close`. Resolves with `false` if work was unfinished after `timeout` (30 000 by default), or if a peer has missed events or closing has lost jobs.
   * Within that time it also waits until its responses are acknowledged, except by a peer that has been offline for 15 s.
   *
   * With `finishWithin`, a hub's running jobs first get that long to finish without an interruption, and `timeout` counts from then.
   * Jobs that have not started are handed back at once. Another call without the option ends the wait.
   */
  drain(options?: { timeout?: number; finishWithin?: number }): Promise<boolean>;
  /**
   * Unregisters from all peers, ends unfinished handshakes and closes the listeners, which lets a Node process exit.
   *
   * It first waits up to 2 s for the jobs that nobody awaits to be accepted, and in the end rejects with `not-accepted` if one was not.
   * Queued messages are flushed while they move, for at most six times the wait for a silent peer: 60 s by default, and 10 s more for a
   * gateway. A peer that may have missed events is reported as `undelivered`.
   */
  close(): Promise<void>;
}

/** This app's state for one peer. It outlives connections. */
export interface Link {
  readonly app: string;
  /**
   * An `offline` link queues messages for the grace period, and a `dropped` one has discarded them. A link from `connect` or `reach`
   * returns to `online` from either state.
   */
  readonly state: "online" | "offline" | "dropped";
  /** The gateway that carries the link, or last carried it; `undefined` for a direct connection. */
  readonly via?: string;
  readonly isGateway: boolean;
  /** Whether the latest connection continued the previous session; `undefined` while a NASDK peer has not confirmed either. */
  readonly resumed?: boolean;
  /** Outgoing messages that are queued or await an ACK, including responses. */
  readonly waiting: number;
  /** Why the latest attempt to reconnect, or to reach a `forever` peer, failed. It is `undefined` while the link is online. */
  readonly connectionError?: Error & { reason?: string };
  /** The round-trip time of the latest heartbeat. */
  readonly roundTrip?: number;
  readonly decl: Decl;
  /** Called whenever `state` changes. */
  onstate?: (state: Link["state"]) => void;
  /** Calls an ability. */
  request<R = any>(name: string, argument?: unknown, options?: CallOptions): Promise<R>;
  /** Starts a job. A job with a `key` outlives its caller, and a second call with that key joins it. */
  run<R = any, P = any>(name: string, argument?: unknown, options?: RunOptions): Job<R, P>;
  /**
   * Starts a job with streams. It runs at most once, so a `key` or a scheduling option throws a `TypeError`. `timeout` covers the whole job,
   * and aborts it. A handler or a peer without streams fails the job with the kind `unsupported`. If this app has no memory for
   * another stream, the job fails unsent with `processor-rejected` and `payload.isUnavailable`.
   */
  stream<O = any, R = any, P = any>(name: string, argument?: unknown, options?: StreamOptions): StreamJob<O, R, P>;
  /** Follows a value that a Rust app serves as a watch. It starts at once, and waits for an unreachable peer with or without `forever`. */
  watch<T = any>(name: string, argument?: unknown, options?: WatchOptions): Watch<T>;
  /** Joins a keyed job, or reads its retained outcome. Never starts a job: an unknown key fails with the kind `not-found`. */
  join<R = any, P = any>(name: string, key: string, options?: JoinOptions): Job<R, P>;
  /** Returns the status of a keyed job without joining it, or `undefined` if the key is unknown. */
  status(name: string, key: string, options?: Timeout): Promise<JobStatus | undefined>;
  /** Lists the unfinished jobs that this app may see, oldest first. A hub lists at most 1000; see `history`. */
  jobs(options?: Timeout): Promise<JobInfo[]>;
  /** Pauses, resumes or aborts a listed job. Rejects with `not-yet` if it has not reacted within 5 s; the signal stays in effect. */
  steer(job: { id: string; key?: string }, action: "pause" | "resume" | "abort", options?: Timeout): Promise<void>;
  /**
   * Like `steer`, but resolves with the job's outcome if it has ended: an abort that resolves with `succeeded` came too late. Resolves
   * with `undefined` if the job is unfinished. Knowing the key suffices as permission at a hub.
   */
  controlJob(job: JobSelector, action: "pause" | "resume" | "abort", options?: Timeout): Promise<JobStage | undefined>;
  /**
   * Hub only. Submits a job, and resolves once it is committed. Unlike `run`, it leaves no request open and is not resubmitted. With a
   * scheduling option it acts as `add`, and so does not start a failed or aborted job again.
   */
  enqueue(name: string, argument: unknown, options: EnqueueOptions): Promise<JobRecord>;
  /**
   * Hub only. Submits many jobs, and resolves once all are committed. It reads `jobs` one request at a time: up to 1000 jobs or about
   * 1 MiB. No job is duplicated or replaced, so after a failure, which leaves the earlier jobs submitted, repeat the whole call.
   */
  add<A = unknown>(name: string, jobs: Iterable<BatchJob<A>> | AsyncIterable<BatchJob<A>>, options?: AddOptions): Promise<AddCounts>;
  /** Hub only. Iterates over jobs with their arguments and outcomes, oldest first, fetching pages on demand. It does not wait for a job. */
  results<R = any, A = any>(query?: JobQuery, options?: HubOptions): JobResults<R, A>;
  /**
   * Hub only. Applies an action to the matching jobs, in committed steps of up to 1000. Jobs submitted after the first step are left out.
   * A worker serves only `delete`, for a filter with a `key`, and at most a `name` and `stages`.
   * `{}` matches every job, so a field that is unknown, `undefined` or empty rejects with a `TypeError`.
   */
  select(filter: JobFilter, action: SelectAction, options?: SelectOptions): Promise<SelectCounts>;
  /** Hub only. Counts the retained jobs for each batch and job name, at most for the 1000 newest. An app that may only run jobs must name its batch. */
  batches(query?: { batch?: string }, options?: HubOptions): Promise<BatchInfo[]>;
  /** Hub only. Iterates over unfinished and finished jobs, newest first, fetching pages on demand. */
  history(query?: JobQuery, options?: Timeout): JobHistory;
  /** Hub only. Reads a job's log from a byte offset. To follow it, poll with the previous `end`. */
  log(job: JobSelector, options?: Timeout & { offset?: number }): Promise<JobLog>;
  /** Hub only. Queues a failed or aborted job again, from its last checkpoint unless `fromStart` is set. */
  retry(job: JobSelector, options?: Timeout & { fromStart?: boolean }): Promise<JobRecord>;
  /** Hub only. Returns the job counts and the workers for each job name. */
  queues(options?: Timeout): Promise<QueueInfo[]>;
  /** Hub only. Starts no more jobs of this name, and resolves once that is committed. Running jobs continue, and new ones are accepted. */
  pauseQueue(name: string, options?: HubOptions): Promise<void>;
  resumeQueue(name: string, options?: HubOptions): Promise<void>;
  /** Hub only. Submits one extra job of a schedule, even a paused one. Rejects while the schedule's previous job is unfinished. */
  startSchedule(id: string, options?: HubOptions): Promise<JobRecord>;
  /** Hub only. Stops a schedule's ticks, and resolves once that is committed. They are not made up when it is resumed. */
  pauseSchedule(id: string, options?: HubOptions): Promise<void>;
  resumeSchedule(id: string, options?: HubOptions): Promise<void>;
  /** Gateway only. Lists the apps that are online. */
  members(options?: Timeout): Promise<Member[]>;
  /**
   * Subscribes to the events that match a pattern, in which `*` matches one segment: `clock:*`. On a link from `connect` or `reach`, the
   * subscription survives `dropped` and is renewed when the peer returns. On other links it ends there.
   * The `signal` ends the subscribe or the subscription, whose loop then throws `signal.reason`.
   */
  subscribe<P = any>(pattern: string, options?: { signal?: AbortSignal }): Promise<Subscription<P>>;
  /** Fetches the peer's current declaration. */
  introduce(options?: Timeout): Promise<Decl>;
  /** Resolves when the link is online. Rejects once this app has stopped reconnecting. */
  online(): Promise<Link>;
  /** Unregisters from the peer, drops the link and stops reconnecting. It flushes and reports events as `NApp.close` does. */
  disconnect(): Promise<void>;
}

/** An app at a gateway. */
export interface Member {
  app: string;
  decl: Decl;
}

/**
 * Names a job. A `Job`, `JobRecord`, `JobStatus` or `JobInfo` does. Without an `id`, the key is looked up among the jobs that this app may
 * list; if several names have a job with that key, `name` is required.
 */
export interface JobSelector {
  id?: string;
  key?: string;
  name?: string;
}

/** An unfinished job. */
export interface JobInfo {
  id: string;
  name: string;
  key?: string;
  /** The app that started it. */
  from: string;
  /** The verified user who has started it. */
  user?: string;
  /** Set for the keyed jobs of other users, which an operator sees. `status` and `join` take a key to mean this user's own job. */
  isOfAnotherUser?: boolean;
  ageMs: number;
  state: "runs" | "paused" | "waits";
  /** Its queue position, from 1. */
  place?: number;
  /** The latest update, if it has at most 1 KiB. */
  progress?: any;
  /** Why the worker cannot run it. */
  quarantined?: string;
  waitReason?: WaitReason;
}

/** Why a job at a hub makes no progress. Later hubs may give other reasons. */
export type WaitReason =
  | "delay" | "dependency" | "previous-attempt" | "paused-queue" | "no-worker" | "limit" | "rate" | "busy-workers" | "unreachable-worker"
  | (string & {});

/** A `delayed` job is waiting for a batch, or until `retryAt` for a retry or its start time. */
export type JobStage = "queued" | "delayed" | "paused" | "running" | "succeeded" | "failed" | "aborted";

/** A job at a hub. Times named `…At` are comparable with `Date.now()`. */
export interface JobRecord<P = any> {
  id: string;
  name: string;
  key?: string;
  from?: string;
  /** The verified user that it belongs to. */
  user?: string;
  stage: JobStage;
  submittedAt?: number;
  finishedAt?: number;
  retryAt?: number;
  place?: number;
  progress?: P;
  error?: string;
  /** The apps that last aborted and retried the job. */
  abortedBy?: string;
  retriedBy?: string;
  /** Absent if it is 0. */
  priority?: number;
  startAt?: number;
  concurrencyKey?: string;
  /** The last 16 batches that the job was submitted to. */
  batches?: string[];
  /** The batch that its option `after` or `afterAny` named. */
  after?: string;
  waitReason?: WaitReason;
  /** Only from `enqueue`: whether that call started the job. */
  isCreated?: boolean;
  /** The last ten attempts. */
  attempts: AttemptInfo[];
}

/** A hub returns the whole record. Another worker may report only `active` (unfinished) or `ended` (failed or aborted). */
export interface JobStatus<P = any> extends Partial<Omit<JobRecord<P>, "stage">> {
  stage: JobStage | "active" | "ended";
}

export interface AttemptInfo {
  number: number;
  worker: string;
  startedAt: number;
  endedAt?: number;
  end?: "succeeded" | "failed" | "aborted" | "timed-out" | "lost" | "handed-over";
  error?: string;
  /** Set for an internal error, which the worker has logged under this id. */
  errorId?: string;
}

/** A job must match every field that is set. */
export interface JobFilter {
  stages?: JobStage[];
  name?: string;
  key?: string;
  maxAgeMs?: number;
  batch?: string;
  id?: string;
}

export interface JobQuery extends JobFilter {
  /** Jobs for each request; 100 by default, and at most 1000 for `history` and 256 for `results`. */
  pageSize?: number;
}

/** A job with its values. It has neither `result` nor `error` while it is unfinished, or if the hub has lost its outcome. */
export interface JobResult<R = any, A = any> {
  record: JobRecord;
  /** Only for the job's caller and apps that may control it. A success deletes an argument above 1 KiB, unless the job is in a batch. */
  argument?: A;
  result?: R;
  /** What `Job.response` rejects with for a failed or aborted job. */
  error?: RequestError;
}

export interface JobHistory extends AsyncIterable<JobRecord>, FilterNotes {}

export interface JobResults<R = any, A = any> extends AsyncIterable<JobResult<R, A>>, FilterNotes {
  /** The jobs that were left out so far because this app may not read them. */
  readonly denied: number;
  /**
   * How many outcomes the query's `batch` has lost, under its `name` if it has one; see `BatchInfo.lost`. Check it after the loop: unless
   * it is 0, the results may be incomplete. A batch that has lost all its jobs is forgotten, and shows as `isUnknownBatch`.
   */
  readonly lost: number;
}

export interface BatchInfo extends Record<JobStage, number> {
  /** The name of the batch, and that of its jobs. */
  name: string;
  job: string;
  /** When its oldest retained job was submitted, or 0 if all are lost. */
  submittedAt: number;
  /**
   * Outcomes that have expired, been evicted, or been deleted while a job waited for the batch. They are in none of the stages' counts.
   * Absent if it is 0.
   */
  lost?: number;
  /** The failures and aborts among those. */
  lostUnsuccessful?: number;
}

export interface JobLog {
  text: string;
  /** UTF-8 byte offsets of `text`. A `start` above the requested offset means that older text was dropped. */
  start: number;
  end: number;
  isFinished: boolean;
  /** An unfinished line, such as a progress bar, to show after the text in place of the previous one. It is outside the offsets. */
  redrawn?: string;
}

export interface QueueInfo extends Record<JobStage, number> {
  name: string;
  /** The age of the oldest queued job. */
  oldestAgeMs: number;
  /** An unreachable worker has no slots, and keeps its attempts until its lease ends. */
  workers: { app: string; running: number; slots: number; isUnreachable?: boolean }[];
  isPaused?: boolean;
  /** The limits on attempts: in all, and for each concurrency key. */
  concurrency?: number;
  concurrencyPerKey?: number;
  /** The limits on starts, such as `5/s`: in all, and for each concurrency key. */
  rate?: string;
  ratePerKey?: string;
  /** For how long the hub keeps an outcome. */
  keepResultsMs?: number;
  schedules?: ScheduleInfo[];
}

/** A schedule from a hub's configuration. */
export interface ScheduleInfo {
  id: string;
  /** A description of its times. */
  recurrence: string;
  nextAt?: number;
  /** The last tick that made a job. */
  lastAt?: number;
  /** Ticks that made no job, because the previous one was unfinished or the key was in use. */
  skipped: number;
  /** A paused schedule has no `nextAt`. */
  isPaused?: boolean;
}

export interface JobState {
  /** The worker has the job, and has committed it if it stores jobs. */
  isAccepted: boolean;
  /** The queue position, from 1. */
  place?: number;
  /** This app may watch the job, but not control it. */
  isReadOnly?: boolean;
  isPaused?: boolean;
  /** The job is committed to a job store. */
  isStored?: boolean;
  /** So is its abort. */
  isAborted?: boolean;
}

/** A job at another app. `for await` reads its progress and partial results, and ends with the job, whatever the outcome. */
export interface Job<R = any, P = any> extends AsyncIterable<P>, Detachable {
  /** The id of the request. */
  readonly id: string;
  readonly name: string;
  /** The given key, or else the one under which a hub stores the job. With it, `join` finds the job after this handle has lost it. */
  readonly key?: string;
  /** Whether this submission started the job, instead of joining it. Known after `accepted`, unless the peer is a NASDK app. */
  readonly isCreated?: boolean;
  readonly state: JobState;
  onstate?: (state: JobState) => void;
  /** Progress updates that were lost; `undefined` if the worker does not number them or has lost its session. */
  readonly missed?: number;
  /** Partial results that were skipped, and that were sent again; `undefined` if the worker does not number them. */
  readonly missedParts?: number;
  readonly repeatedParts?: number;
  /**
   * Called when the parts continue at number `next` instead of `expected`: a gap if it is greater, a repeat if it is less. The call
   * precedes the reading of the next part. Once `response` was called or the job has ended, it does not wait for the reader.
   */
  onresume?: (position: { expected: number; next: number }) => void;
  /** Whether the job existed before this request. Set when it succeeds. */
  readonly isJoined?: boolean;
  /**
   * Resolves once the job continues without this caller: a worker has accepted the keyed job, or a hub or job store has committed it.
   * For other jobs it resolves on success. Rejects like `response` if the job is refused or fails first.
   */
  accepted(): Promise<void>;
  /** Resolves with the result, or rejects with a `RequestError`. A keyed job waits for a lost worker until its `timeout`. */
  response(): Promise<R>;
  /**
   * Sends input to the job, and resolves when the worker has acknowledged it. For a keyed job it waits for an unreachable worker, and
   * rejects if sending it again could deliver it twice. For other jobs it rejects if the worker has lost the job. Acknowledged signals
   * are not sent again to a job that starts over. `pause` and `resume` wait in the same way.
   */
  signal(value: unknown): Promise<void>;
  pause(): Promise<void>;
  resume(): Promise<void>;
  /**
   * Aborts the job for good. Resolves when the worker has acknowledged that, or for a stored job has committed it.
   * The job may have finished first; `response` shows which side won.
   */
  abort(): Promise<void>;
  /**
   * Stops following the job without aborting it, as `using` does. Its loop ends, and `response` rejects with `detached`. Pending signals
   * and an abort are still delivered; otherwise the job is not resubmitted. A join's request is freed on both sides. For `run`, one request
   * for each job stays until that ends.
   */
  detach(): void;
  [Symbol.asyncIterator](): AsyncIterator<P>;
}

/** Empty for a program whose `lib` has no `Symbol.dispose`. */
type Detachable = SymbolConstructor extends { dispose: infer Key extends symbol } ? Record<Key, () => void> : {};

/**
 * A job with streams. `for await` reads its output, and ends only if the handler has succeeded, which may be a round trip before `response`
 * resolves. Otherwise it throws like `response`, after the items that have arrived. Leaving the loop tells a handler that is still writing,
 * and discards the rest of the output.
 */
export interface StreamJob<O = any, R = any, P = any> extends Pick<Job, "id" | "name" | "state" | "onstate" | "signal" | "pause" | "resume" | "abort"> {
  /** The progress updates. This loop ends with the job, whatever the outcome. */
  readonly progress: AsyncIterable<P>;
  /**
   * Resolves with the result. Rejects with a `RequestError`, a `StreamError`, or what the `input` has thrown. The response follows the
   * output, so a job whose output is not read may never finish.
   */
  response(): Promise<R>;
  [Symbol.asyncIterator](): AsyncIterableIterator<O>;
}

/**
 * Reads a series of downloads as one, which survives outages of any length, restarts and deploys. The loop gets each item once and in
 * order, and ends only if a download has succeeded.
 *
 * ```ts
 * for await (const token of resume((last?: Token) => chat.answer({ id, after: last?.cursor }))) show(token);
 * ```
 *
 * `open` is called at once without an item. After an error that would reopen a watch, it is called with the last item that the loop has
 * taken, once the link is online. Each call must open one download on the same link, and return it synchronously. The loop throws any
 * other error of a download, and whatever `open` throws.
 *
 * The `timeout` of the first download covers the whole. That timeout, or a link that has ended, fails the loop after the items that have
 * arrived. A `signal`, of `resume` or of the latest download, fails it at once, and so does a change of user, with `user-changed`. No item
 * is delivered during a logout or a reauthentication. Leaving the loop cancels the download, and a pending read then rejects.
 */
export function resume<Item>(open: (last?: Item) => StreamJob<Item, any, any>, options?: { signal?: AbortSignal }): AsyncIterableIterator<Item>;

/**
 * A value of another app. The watch keeps the newest one whether or not it is read, and reopens its stream after an outage or a restart.
 * `for await` reads like `recv`, but ends normally if the server ends the watch or `close` is called. Leaving the loop closes the watch.
 */
export interface Watch<T = any> {
  readonly name: string;
  /**
   * The newest value, or `undefined` before the first. Reading it does not affect `recv`, and it remains after the watch has ended.
   * A change of user clears it, and so does a `Connection` that becomes `unauthorized`. Both call `onstate`.
   */
  readonly latest: T | undefined;
  /** Whether the present stream has had a value and is not paused, and the link is online. It stays true until a silent outage is noticed. */
  readonly isConnected: boolean;
  /** The error that has ended the watch or its last attempt, such as that of the `headers` function. The next value clears it. */
  readonly lastError?: unknown;
  /** Called in a microtask whenever `isConnected` has changed. */
  onstate?: (isConnected: boolean) => void;
  /**
   * Resolves with the newest value that has not been read, and waits if there is none. Each value goes to one read. After the last, it
   * rejects with the error that has ended the watch, or with a `StreamError` of the kind `ended` (by the server) or `stopped` (by `close`).
   * The `signal` rejects only this read, and loses no value.
   */
  recv(options?: { signal?: AbortSignal }): Promise<T>;
  /** Ends the watch, and aborts its job at the server. An unread value remains only in `latest`. */
  close(): void;
  [Symbol.asyncIterator](): AsyncIterableIterator<T>;
}

/** The events of another app. Leaving its loop ends it. */
export interface Subscription<P = any> extends AsyncIterable<{ name: string; payload: P }> {
  readonly pattern: string;
  /** Events that were lost; `undefined` if the peer does not number them or has lost its session. */
  readonly missed?: number;
  /** No event is added after this call. Events that arrived earlier can still be read. */
  unsubscribe(): Promise<void>;
  /** Throws `user-changed` after the last event if the peer has come to know this app as another user. */
  [Symbol.asyncIterator](): AsyncIterator<{ name: string; payload: P }>;
}

/** A failed request or connection attempt. */
export class RequestError extends Error {
  /** The reason code: `processor-failed`, `timeout`, `peer-gone`, `session-lost`, `user-changed`, `forbidden`, … */
  readonly reason: string;
  /**
   * The kind of failure, if known: `aborted`, `dependency-failed`, `expired`, `not-found`, `panicked`, `permanent`, `timed-out`,
   * `unknown-here`, `unsupported`, `worker-lost`, …
   */
  readonly kind?: string;
  /** The id under which the peer has logged an internal error. The message may then have only this id. */
  readonly errorId?: string;
  /** The payload of the peer's response. */
  readonly payload?: any;
  /** The error that a Rust handler has returned, if it has an error type of its own. The same as `payload.value`. */
  readonly value?: unknown;
  /**
   * Whether the request was transmitted and its outcome is unknown, so that sending it again could run it twice. It is `false` if the
   * request never started, and also if its handler has responded with an error. A refusal can have it set, if the request was first sent
   * to a process that has been lost since.
   */
  readonly mayHaveRun: boolean;
}

/** A failure of a stream at this app. If it fails a handler, the caller receives a `RequestError` of the same `kind`. */
export class StreamError extends Error {
  private constructor();
  /**
   * `reset` (the caller cut the input short), `too-large` (an item exceeds the receiver's `maxMessageBytes`), `undecodable`, `stopped`
   * (a read after the loop was left), `incomplete` (the source has lost data), `violation` (the peer broke the protocol) or `ended`
   * (the server has ended a watch).
   */
  readonly kind: string;
}

/** A CBOR value with a tag that this package does not interpret. */
export class Tagged {
  constructor(tag: number, value: unknown);
  tag: number;
  value: unknown;
}
