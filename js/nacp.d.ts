/** Calls, long jobs and events between apps that survive broken connections. */

/** What an app declares that it offers. */
export interface Entry {
  name: string;
  description: string;
  /** The JSON Schema of its argument, as text: only from `Link.introduce`, and if the app tells it. */
  argument?: string;
  /** The same of its result. */
  result?: string;
}

export interface Decl {
  abilities: Entry[];
  /** Its jobs. */
  events: Entry[];
}

/** What a handler knows beside its argument. */
export interface Context {
  /** The app that asks, and the link by which it can be asked in turn. */
  readonly caller: string;
  readonly link: Link;
  /** The key of a job that has one. */
  readonly key?: string;
  /** Small texts that the caller has sent beside the argument: `traceparent`, for whom it is done. */
  readonly headers: Record<string, string>;
  /** Fires when the handler should stop: it was told to, or nobody waits for it any more. */
  readonly signal: AbortSignal;
  /** Until when the caller waits, as `Date.now()` has it, if it has set a `timeout`. */
  readonly deadline?: number;
  /** What the callers send while it runs. */
  readonly inputs: AsyncIterable<unknown>;
  /** Sends a progress update to the callers. Updates are dropped while the backlog is full; the newest always arrives. */
  progress(report: unknown): void;
  /** Completes at once, or when the job is resumed. Rejects if it should stop. */
  pausePoint(): Promise<void>;
}

export type Ability = (argument: any, context: Context) => unknown;

/** An async generator yields its progress and returns the result; each `yield` is a pause point. */
export type JobHandler = (argument: any, context: Context) => unknown | AsyncGenerator<unknown, unknown>;

/** Resource limits. Each is a positive integer or `Infinity`. */
export interface Limits {
  /** Messages in the backlog of one link beyond which events and progress updates are dropped; 1024 by default. */
  queueMaxCount?: number;
  /** The same limit in bytes, applied independently; 4 GiB by default. `memoryMax` applies as well. */
  queueMaxBytes?: number;
  /** Unacknowledged messages towards a TypeScript (NASDK) peer; 32 by default, and 1024 at most. */
  foreignWindow?: number;
  /**
   * Estimated bytes held for all peers; 2 GiB by default. A decoded value counts 48 to 512 bytes, and a string three times its
   * length on top. A peer that holds more than remains free has its requests refused. At three quarters, the largest consumer is evicted.
   */
  memoryMax?: number;
  /** Bytes in one incoming message; 1 GiB by default, and half of `memoryMax` at most. */
  maxMessageBytes?: number;
  /** Bytes in a peer's declaration; 64 KiB by default. */
  maxDeclBytes?: number;
  /** Bytes in a subscription pattern; 1024 by default. */
  maxPatternBytes?: number;
  /** Subscriptions of one peer; 4096 by default. */
  maxSubscriptions?: number;
  /** Requests of one peer without an acknowledged response; 16 384 by default. */
  maxRequests?: number;
  /** Accepted connections that have not registered; 256 by default. */
  maxUnregisteredPeers?: number;
  /** Links, including offline ones; 20 000 by default. */
  maxLinks?: number;
  /** Unfinished keyed jobs; 65 536 by default. */
  maxJobs?: number;
  /** Unfinished keyed jobs that one caller has started; 16 384 by default. */
  maxJobsPerCaller?: number;
  /** Retained outcomes of keyed jobs; 65 536 by default. */
  maxResults?: number;
  /** Encoded bytes of those outcomes; 256 MiB by default. A single outcome may exceed it. */
  maxResultBytes?: number;
}

/** A dropped message, a refusal, a timeout, an eviction, or the failure of a keyed job. */
export interface Warning {
  /** The event name, such as `nacp:internal:backlog:warning` or `nacp:internal:ack:warning`. */
  name: string;
  /** For example `notify-dropped`, `stream-overflow`, `timeout`, `limit-reached`, `result-evicted` or `failed`. */
  reason: string;
  /** The peer concerned. */
  app?: string;
  /** The limit that applied. */
  limit?: string;
  /** The key of the job that failed, and what its handler threw. */
  key?: string;
  error?: unknown;
}

export interface JoinOptions {
  /** Milliseconds to wait for the outcome, including time during which the worker is unreachable. */
  timeout?: number;
  /** Omits the parts that a restarted worker sends again. This is correct only for a deterministic handler. */
  skipRepeats?: boolean;
}

export interface Options {
  limits?: Limits;
  abilities?: Record<string, Ability>;
  jobs?: Record<string, JobHandler>;
  /** The credential for apps that are dialled by name. It goes only to this machine and over `wss:`. */
  auth?: unknown;
  /** Whether an app may come in that shows this credential, under Node. Without it everybody may. */
  admit?: (app: string, auth: unknown) => boolean | Promise<boolean>;
  /**
   * Pages that may connect where this app listens at `ws://`, such as `https://example.org`; `*` is every page. Those of this machine
   * always may.
   */
  origins?: string[];
  /** Milliseconds that an app is remembered without a connection; 120 000 by default. */
  grace?: number;
  /** Milliseconds until an unacknowledged message counts as lost, with its connection; 10 000 by default. */
  ackTimeout?: number;
  /** Milliseconds from one heartbeat to the next; 60 000 by default. */
  heartbeatInterval?: number;
  /** Milliseconds that `connect` tries for; 10 000 by default. `Infinity` waits until the app is there. */
  connectTimeout?: number;
  /** Milliseconds that a subscription waits for its answer; 10 000 by default. */
  responseTimeout?: number;
  /** Milliseconds that whoever connects has to register; 5 000 by default. */
  handshakeTimeout?: number;
}

/** An app: it calls others, and is called. */
export class NApp {
  /** Without a name it has a random one. */
  constructor(app?: string, options?: Options);
  readonly app: string;
  /** Called with a link whenever its state has changed: also of an app that has come by itself. */
  onlink?: (link: Link) => void;
  /** Called once for each warning, in a microtask. Calls are not rate-limited. */
  onwarning?: (warning: Warning) => void;
  /** The links to other apps, by their names. */
  readonly links: ReadonlyMap<string, Link>;
  ability(name: string, handler: Ability, description?: string): void;
  job(name: string, handler: JobHandler, description?: string): void;
  /**
   * Gets an app online, and keeps it so: `[APP@]ws://HOST:PORT/PATH`, and under Node also `[APP@]HOST:PORT`. Rejects with a
   * `RequestError` if it refuses, or is not reached within `connectTimeout`. Without `APP@` it is whoever answers there; apps of
   * the first implementation in TypeScript answer only if they are named.
   */
  connect(target: string): Promise<Link>;
  /** Lets others connect, under Node: `HOST:PORT` or `ws://HOST:PORT`. Port 0 is a free one. Resolves with the address. */
  listen(address: string): Promise<string>;
  /** Emits an event to the apps that have subscribed to its name. */
  emit(name: string, payload?: unknown): void;
  /** Ends the app, and tells all others that it leaves. A program under Node runs until then. */
  close(): Promise<void>;
}

/** What this app remembers of another one. */
export class Link {
  private constructor();
  readonly app: string;
  /**
   * `offline`: it is remembered for a while, with all that waits for it. `dropped`: what was remembered is forgotten. One that
   * `connect` has dialled is dialled on, and this link is `online` again when it is back.
   */
  readonly state: "online" | "offline" | "dropped";
  /** Whether the latest connection continued the previous session; `undefined` while a TypeScript peer has not confirmed either. */
  readonly resumed?: boolean;
  /** Outgoing messages that are queued or await an ACK, including responses. */
  readonly waiting: number;
  /** Milliseconds from the last heartbeat to its answer. */
  readonly roundTrip?: number;
  readonly decl: Decl;
  /** Called with the state whenever that has changed. */
  onstate?: (state: Link["state"]) => void;
  /** Calls an ability. Without a `timeout` (milliseconds) it waits as long as the other app is remembered. */
  request<R = any>(name: string, argument?: unknown, options?: { timeout?: number; headers?: Record<string, string> }): Promise<R>;
  /** Has a job done. With a `key` it goes on without us, and whoever asks for the same joins it. */
  run<R = any, P = any>(name: string, argument?: unknown, options?: JoinOptions & { key?: string; headers?: Record<string, string> }): Job<R, P>;
  /** Joins a job with a key, or gets its result, which is kept for ten minutes. Starts none: then the response rejects. */
  join<R = any, P = any>(name: string, key: string, options?: JoinOptions): Job<R, P>;
  /**
   * Listens to the events whose names a pattern matches: `clock:tick`, `clock:*`. A `*` stands for one part between colons. As long
   * as the app is dialled, the subscription outlives its restarts.
   */
  subscribe<P = any>(pattern: string): Promise<Subscription<P>>;
  /** Asks what the app declares now. */
  introduce(): Promise<Decl>;
  /** Completes with the link when the app is online, at once if it is. Rejects if it is not dialled any more. */
  online(): Promise<Link>;
  /** Leaves the other app: nothing is kept, and it is not dialled any more. */
  disconnect(): Promise<void>;
}

export interface JobState {
  /** The worker has it; if it stores its jobs, it is stored. */
  isAccepted: boolean;
  /** Its place among those that wait for their turn, from 1. */
  place?: number;
  isPaused?: boolean;
  /** The job is committed to a job store. */
  isStored?: boolean;
  /** So is its abort. */
  isAborted?: boolean;
}

/** A job that another app does. `for await` reads its progress, and ends with the job, however that went: see `response`. */
export class Job<R = any, P = any> implements AsyncIterable<P> {
  private constructor();
  /** The id of the request. */
  readonly id: string;
  readonly state: JobState;
  onstate?: (state: JobState) => void;
  /** Reports that did not arrive; `undefined` if nobody knows: the worker does not count, or has left or restarted since. */
  readonly missed?: number;
  /** Partial results that were skipped, and that were sent again; `undefined` if the worker does not number them. */
  readonly missedParts?: number;
  readonly repeatedParts?: number;
  /**
   * Called when the parts continue at number `next` instead of `expected`: a gap if it is greater, a repeat if it is less. The call
   * precedes the reading of the next part. Once `response` was called or the job has ended, it does not wait for the reader.
   */
  onresume?: (position: { expected: number; next: number }) => void;
  /** After the answer: whether the job had been started before it was asked for here. */
  readonly isJoined?: boolean;
  /**
   * The result. Rejects with a `RequestError`. A job with a key that loses its worker goes on waiting, and asks again when the worker
   * is back; a `timeout` ends that.
   */
  response(): Promise<R>;
  /**
   * Sends input to the job, and resolves when the worker has acknowledged it. For a keyed job it waits for an unreachable worker, and
   * rejects if sending it again could deliver it twice. For other jobs it rejects if the worker has lost the job. Acknowledged signals
   * are not sent again to a job that starts over. `pause` and `resume` wait in the same way.
   */
  signal(value: unknown): Promise<void>;
  pause(): Promise<void>;
  resume(): Promise<void>;
  /** Aborts the job for good. Resolves when the worker has acknowledged that, or for a stored job has committed it. */
  abort(): Promise<void>;
  [Symbol.asyncIterator](): AsyncIterator<P>;
}

/** The events of another app. Leaving its loop ends it. */
export class Subscription<P = any> implements AsyncIterable<{ name: string; payload: P }> {
  private constructor();
  readonly pattern: string;
  /** Events that did not arrive; `undefined` if nobody knows: the other side does not count, or has left or restarted since. */
  readonly missed?: number;
  /** No event is added after this call. Events that arrived earlier can still be read. */
  unsubscribe(): Promise<void>;
  [Symbol.asyncIterator](): AsyncIterator<{ name: string; payload: P }>;
}

/** A request that has no good answer. */
export class RequestError extends Error {
  /** A word of the specification: `processor-failed`, `timeout`, `peer-gone`, `session-lost`, `forbidden`, … */
  readonly reason: string;
  /** Of a handler that has failed, how, if that is known: `aborted`, `expired`, `not-found` or `panicked`. */
  readonly kind?: string;
  /** What the other side says about it. */
  readonly payload?: any;
}

/** A value of CBOR whose tag has no meaning here. */
export class Tagged {
  constructor(tag: number, value: unknown);
  tag: number;
  value: unknown;
}
