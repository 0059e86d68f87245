/** A page's client for one server. All times are in milliseconds. */

import type {
  BlobSource, CallOptions, ConnectOptions, Job, Link, Options, RequestError, RequestOptions, RunOptions, StreamJob, StreamOptions, StreamSource,
  Warning, Watch, WatchOptions,
} from "./nacp.js";

export { RequestError, StreamError, Tagged, resume } from "./nacp.js";
export type {
  CallOptions, Job, JobState, JoinOptions, RequestOptions, RunOptions, StreamJob, StreamOptions, StreamSource, Subscription, Warning, Watch,
  WatchOptions,
} from "./nacp.js";

/**
 * Returns a connection at once, and keeps dialling until it is closed. The address is `[APP@]URL`, where the URL may be relative, as in
 * `/nacp`, or have the scheme `http`, `https`, `ws` or `wss`. Naming the app saves one dial. Invalid arguments throw a `TypeError`.
 *
 * Without a page, as in server rendering, a relative address is not dialled. The state stays `connecting`, and requests fail with
 * `no-origin`.
 */
export function connect(address: string | URL, options?: ConnectionOptions): Connection;

export interface ConnectionOptions
  extends Pick<Options, "auth" | "exposeAuth" | "limits" | "grace" | "ackTimeout" | "heartbeatInterval" | "connectTimeout" | "responseTimeout" | "maxReconnectDelay">,
    Pick<ConnectOptions, "httpHeaders"> {
  /**
   * Returns the open connection that was made with this option and the same address, if there is one, so that hot reloads add no links.
   * That connection keeps its options and its user, and `close` closes it for all who hold it.
   */
  singleton?: boolean;
  /** Receives the warnings, some of which are otherwise written to the console. */
  onwarning?: (warning: Warning) => void;
}

/**
 * - `connecting`: the first dial is under way, or the first after `reauthenticate` or after leaving a draining server. Requests wait.
 * - `online`
 * - `offline`: the connection was lost, or a dial has failed. Requests wait for their `timeout`, or else for `grace`.
 * - `unauthorized`: the server has refused the credentials. Requests fail at once, but watches and existing subscriptions wait.
 * - `closed`: after `close`, or an `error` that no retry can fix.
 */
export type ConnectionState = "connecting" | "online" | "offline" | "unauthorized" | "closed";

/** What the methods of a generated client need: a `Connection`, or a `Link` of the main entry. */
export type Caller = Pick<Link, "request" | "run" | "stream" | "watch">;

/**
 * A session with a server, which survives reconnects. Requests send values as `JSON.stringify` would, except that bytes, a `bigint`, a `Map`,
 * a `Set` and non-finite numbers are kept. In what they yield, a date is its milliseconds, and a map with number or boolean keys is an object.
 *
 * A request runs at most once, unless it is `idempotent`. If it has no key and was transmitted, and the next connection leads to another
 * process or to a server that has forgotten the session, it fails with `session-lost` or `peer-gone`, and `RequestError.mayHaveRun` is set.
 *
 * Once a draining server has refused or interrupted a request, and no other awaits its response, the connection dials again to find the
 * successor. Refused requests wait meanwhile, and keep their order.
 */
export interface Connection extends Caller, Pick<Link, "subscribe" | "join"> {
  readonly state: ConnectionState;
  /**
   * Opaque text that stands for the user as whom the server has last admitted this page. It is `undefined` before that, while the state is
   * `unauthorized`, and at a server that names no user, such as NASDK's. A login in another tab can change it. Listeners of the state see the new value.
   */
  readonly user?: string;
  /** Why the latest dial failed. It is `undefined` while the connection is online. */
  readonly error?: Error & { reason?: string };
  /**
   * Calls the listener in a microtask after each change of `state`, and returns the function that removes it. It is bound to the
   * connection, so `useSyncExternalStore(connection.onStateChange, () => connection.state)` works.
   */
  readonly onStateChange: (listener: (state: ConnectionState) => void) => () => void;
  /** Call this after a login or a logout. It dials at once with the current cookies and credentials, as `NApp.reauthenticate` does. */
  reauthenticate(): void;
  /** Unregisters, which ends this page's handlers at the server, except keyed jobs. A page does this itself when it is closed or reloaded. */
  close(): Promise<void>;
}

/**
 * The bytes of a generated client. Those that arrive are a view of an `ArrayBuffer`, so they pass as `Uint8Array<ArrayBuffer>`, which the
 * browser's APIs demand. Any `Uint8Array` can be assigned to this type, so one that contains it also serves for what a program sends.
 */
export type Bytes = [unknown] extends [GenericBytes] ? Uint8Array : GenericBytes;

// @ts-ignore Before TypeScript 5.7 the class has no type parameter, and this is `any`.
type GenericBytes = Uint8Array<any>;

/** The error that a method of a service has returned. */
export interface MethodError<Value> extends RequestError {
  readonly value: Value;
}

/** A method without an error type of its own has no `isError`. */
type WithError<Error> = [Error] extends [never] ? {} : {
  /** Returns whether this method has returned the error. It is `false` for a timeout, a refusal or the error of another method. */
  isError(error: unknown): error is MethodError<Error>;
};

type IsOptional<Arguments> = [Arguments] extends [void] ? true : {} extends Arguments ? true : false;
type Given<Arguments> = [Arguments] extends [void] ? undefined | Record<string, never> : Arguments;
type Plain<Arguments, Options> = IsOptional<Arguments> extends true
  ? [args?: Given<Arguments>, options?: Options]
  : [args: Arguments, options?: Options];
type Source<Input> = StreamSource<Input> | BlobSource<Input>;
type InputOptions = Omit<StreamOptions, "input">;
type WithInput<Arguments, Input> = IsOptional<Arguments> extends true
  ? [input: Source<Input>, options?: InputOptions] | [args: Given<Arguments> | undefined, input: Source<Input>, options?: InputOptions]
  : [args: Arguments, input: Source<Input>, options?: InputOptions];
/** Declared as a method, whose parameters are compared both ways, so that a test double need not accept a `Blob`. */
type Sending<Arguments, Input, Returned> = { send(...call: WithInput<Arguments, Input>): Returned }["send"];

// `Arguments` is `void` for a method without parameters. It may be omitted then, and also if all its properties are optional.

export type CallMethod<Arguments, Result, Error = never> = ((...call: Plain<Arguments, CallOptions>) => Promise<Result>) & WithError<Error>;

export type JobMethod<Arguments, Progress, Result, Error = never> = ((...call: Plain<Arguments, RunOptions>) => Job<Result, Progress>) & WithError<Error>;

export type UploadMethod<Arguments, Input, Result, Error = never> = Sending<Arguments, Input, Promise<Result>> & WithError<Error>;

export type DownloadMethod<Arguments, Output, Error = never> =
  ((...call: Plain<Arguments, RequestOptions>) => StreamJob<Output, void, unknown>) & WithError<Error>;

export type DuplexMethod<Arguments, Input, Output, Result, Error = never> =
  Sending<Arguments, Input, StreamJob<Output, Result, unknown>> & WithError<Error>;

export type WatchMethod<Arguments, Value, Error = never> = ((...call: Plain<Arguments, WatchOptions>) => Watch<Value>) & WithError<Error>;

/** What a service declares about a call or a job. */
export interface MethodTraits {
  /** The default of the request's option `idempotent`. */
  idempotent?: boolean;
}

// These create the methods of a generated client, whose interface supplies the types. Nothing is validated at run time.

export function callMethod<Method extends AnyMethod<Promise<any>> = CallMethod<any, any, any>>(caller: Caller, name: string, traits?: MethodTraits): Method;
export function jobMethod<Method extends AnyMethod<Job> = JobMethod<any, any, any, any>>(caller: Caller, name: string, traits?: MethodTraits): Method;
export function uploadMethod<Method extends AnyMethod<Promise<any>> = UploadMethod<any, any, any, any>>(caller: Caller, name: string): Method;
export function downloadMethod<Method extends AnyMethod<StreamJob> = DownloadMethod<any, any, any>>(caller: Caller, name: string): Method;
export function duplexMethod<Method extends AnyMethod<StreamJob> = DuplexMethod<any, any, any, any, any>>(caller: Caller, name: string): Method;
export function watchMethod<Method extends AnyMethod<Watch> = WatchMethod<any, any, any>>(caller: Caller, name: string): Method;

type AnyMethod<Returned> = (...call: any) => Returned;

// Without this, a declaration file also exports the types that it does not mark.
export {};
