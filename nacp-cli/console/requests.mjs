// @ts-check
// Requests that are sent at once or never. A link would queue them during an outage, and send them to a restarted app.

/** @import { Link } from "../../js/nacp.js" */

/** @typedef {{ timeout: number, signal: AbortSignal }} Options */

export const READ_TIMEOUT = 5000;
/** Longer than the 5 s for which an app waits until a job has reacted. */
const ACTION_TIMEOUT = 15_000;
/** The lock that each tab of one console shares while it must stay connected. */
const BUSY = "busy";

/**
 * Calls `send` with the options for its requests, which fail as soon as the link is not online.
 * @template T
 * @param {Link} link
 * @param {(options: Options) => Promise<T>} send
 */
export function read(link, send, timeout = READ_TIMEOUT) {
  return whileOnline(link, send, timeout, "the connection was lost");
}

/**
 * Like `read`, for requests that change something.
 * @template T
 * @param {Link} link
 * @param {(options: Options) => Promise<T>} send
 */
export function act(link, send) {
  return stayConnected(whileOnline(link, send, ACTION_TIMEOUT, "the connection was lost; the request may have run"));
}

/**
 * Returns whether the app lacks an ability or forbids it, so that there is no point in asking again.
 * @param {{ reason?: string }} error
 */
export const isRefusal = ({ reason = "" }) => ["processor-failed", "no-processor", "forbidden"].includes(reason);

/**
 * Marks this tab as busy until a request has ended.
 * @template T
 * @param {Promise<T>} request
 */
export function stayConnected(request) {
  // A browser has no locks for a page that is forwarded to another host without TLS.
  navigator.locks?.request(BUSY, { mode: "shared" }, () => Promise.allSettled([request]));
  return request;
}

export async function isAnyTabBusy() {
  return Boolean((await navigator.locks?.query())?.held?.some(({ name }) => name === BUSY));
}

/**
 * @template T
 * @param {Link} link
 * @param {(options: Options) => Promise<T>} send
 * @param {number} timeout
 * @param {string} lossMessage
 */
async function whileOnline(link, send, timeout, lossMessage) {
  if (link.state !== "online") throw new Error("the app is not connected");
  const lost = new AbortController();
  const observable = /** @type {Link & { observe(observer: () => void): () => void }} */ (link);
  const stop = observable.observe(() => link.state === "online" || lost.abort(new Error(lossMessage)));
  try {
    return await send({ timeout, signal: lost.signal });
  } finally {
    stop();
  }
}
