// The dialling side of a register, and what both sides share (specification, section 4.1).

import { isLocal } from "../transport/address.js";
import { DecodeBudget } from "../wire/budget.js";
import { areFixed, obtain } from "./credentials.js";
import { RequestError, describeSizes } from "../base/error.js";
import { MIN_BULK, flowOf } from "../delivery/flow.js";
import { Assembler, FRAGMENT_OVERHEAD, FrameError, frames } from "../wire/frames.js";
import { LimitError } from "../base/limits.js";
import { salvage } from "../wire/salvage.js";
import { Deadline, extendedBy } from "../base/timer.js";
import { hasEnvelope } from "../wire/validation.js";

/** Milliseconds for one dial with the default options. */
export const USUAL_DIAL = 10_000;

/**
 * Returns the milliseconds for each step of a dial: obtaining the credentials, opening the socket, and the register. A long
 * `connectTimeout` alone may mean a patient caller, who still wants a dial that hangs to be replaced soon.
 * @param {{ connectTimeout: number, ackTimeout: number }} options
 */
export function stepTimeout({ connectTimeout, ackTimeout }) {
  return extendedBy(USUAL_DIAL, connectTimeout, ackTimeout);
}

/**
 * Passes each encoded message of a connection to `receive`, starting with the `early` ones, and closes the connection if that throws.
 * Unfinished messages are charged to `link`. Without a link they are capped.
 */
export function read(channel, receive, { early = [], link } = {}) {
  channel.assembler ??= new Assembler();
  const guard = (handle) => (value) => {
    try {
      handle(value);
    } catch (error) {
      // If the link survived, the peer would replay the same message after reconnecting.
      if (link && error instanceof LimitError) link.evict(error.limit);
      else channel.close(error.reason ?? "decode-failed");
    }
  };
  const flow = flowOf(channel);
  let unframed = 0;
  const account = () => {
    channel.buffered = unframed + channel.assembler.buffered;
    if (link) link.account.set("reassembly", channel.buffered);
    else if (channel.buffered > 2 * channel.limit) throw new FrameError("limit-reached");
  };
  const progressed = () => {
    if (flow.progressed() && link?.channel === channel) link.sendReceipt();
    if (channel.buffered >= MIN_BULK && link?.channel === channel) link.handlePartialMessage();
  };
  channel.onbytes = guard((length) => {
    flow.received(length, unframed > 0);
    unframed += length + FRAGMENT_OVERHEAD;
    account();
    progressed();
  });
  channel.onframe = guard((frame) => {
    const bytes = channel.assembler.push(frame, channel.limit, channel.skipsLarger);
    flow.received(frame.length, !bytes);
    unframed = 0;
    account();
    if (bytes && channel.buffered === 0) flow.completed();
    if (bytes) receive(bytes);
    else progressed();
  });
  for (const bytes of early.splice(0)) if (channel.onframe) guard(receive)(bytes);
}

/** Decodes a message that can be answered. Its `size` is an estimate of the memory that it takes. */
export function parse(napp, bytes, budget = new DecodeBudget(napp.limits.memoryMax)) {
  const message = napp.decode(bytes, budget);
  if (!hasEnvelope(message)) throw new FrameError("decode-failed");
  message.size = bytes.length + budget.used;
  message.fault = undefined;
  return message;
}

/** Like `parse`, but a foreign app's message that cannot be accepted comes without its payload, and with its `fault`. */
function parseLeniently(napp, bytes) {
  try {
    if (bytes.total) throw new RangeError(`the message is too large: ${describeSizes(bytes.total, napp.limits.maxMessageBytes)}`);
    return parse(napp, bytes);
  } catch (error) {
    const message = salvage(bytes);
    if (!message || napp.links.get(message.from)?.isNative) throw error;
    return { ...message, fault: { reason: error instanceof RangeError ? "too-large" : "malformed", error: error.message } };
  }
}

/** Returns the id of the message. */
export function write(napp, channel, message) {
  for (const frame of frames(napp.encode(message), napp.limits.chunkSize)) channel.send(frame);
  return message.id;
}

/** Returns a function that appends encoded messages to `early`, up to an estimated `max` bytes of memory. */
export function buffer(early, max) {
  let held = 0;
  return (bytes) => {
    held += bytes.length + FRAGMENT_OVERHEAD;
    if (held > max) throw new FrameError("limit-reached");
    early.push(bytes);
  };
}

/**
 * Dials, sends a register, and waits for its answer. Resolves also with what came beside that, and with the round trip. `sent` is
 * called when the register is on its way. `signal` closes the connection and rejects with `session-lost`.
 */
export function register(napp, { address, credentials, to, payload, share, sent, signal }) {
  return new Promise((resolve, reject) => {
    const opening = new AbortController();
    let channel;
    let note;
    let timer;
    let isOver = false;
    const end = (settle, outcome) => {
      isOver = true;
      timer?.cancel();
      settle(outcome);
    };
    const fail = (error) => {
      end(reject, withNote(typeof error === "string" ? new RequestError(error) : error, channel ? undefined : note));
      opening.abort();
      channel?.close();
    };
    const timeout = stepTimeout(napp.options);
    const beginStep = (left = Infinity) => {
      timer?.cancel();
      timer = new Deadline(() => fail("response-timeout"), Math.min(timeout, left));
    };
    signal?.addEventListener("abort", () => {
      opening.abort("obsolete");
      fail("session-lost");
    });
    const security = { tls: napp.tls, app: to, failed: napp.failedEndpoints, timeout, proxy: napp.httpProxy, exposesAuth: napp.exposesAuth, onnote: (text) => (note = text) };
    const greet = (opened, auth) => {
      // It may have taken too long.
      if (isOver) return opened.close();
      beginStep(share.limit - (performance.now() - share.dialledAt));
      channel = opened;
      channel.onclose = (reason) => fail(opened.refusal ?? reason);
      const request = napp.message("register", to, {}, auth === undefined ? payload : { ...payload, auth });
      const [early, sentAt] = [[], performance.now()];
      const keep = buffer(early, napp.limits.memoryMax);
      read(channel, (bytes) => {
        const message = parse(napp, bytes);
        if (message.type !== "response" || message.meta?.parentId !== request.id) return keep(bytes);
        channel.onclose = null;
        early.unshift(bytes);
        read(channel, keep);
        end(resolve, { answer: message, early, channel, roundTrip: performance.now() - sentAt });
      });
      write(napp, channel, request);
      sent?.();
    };
    const open = ({ auth, headers }) => {
      if (isOver) return;
      share.dialledAt = performance.now();
      beginStep(share.limit);
      napp.open(address, opening.signal, { ...security, headers }).then((opened) => greet(opened, auth)).catch(fail);
    };
    if (areFixed(credentials)) return open(credentials);
    beginStep();
    note = "the `auth` or `httpHeaders` function has not returned";
    obtain(credentials, address).finally(() => (note = undefined)).then(open).catch(fail);
  });
}

/**
 * Adds a note to the message of a dial that has failed or timed out.
 * @param {RequestError} error
 * @param {string} [note]
 */
function withNote(error, note) {
  if (!note || !["unreachable", "response-timeout"].includes(error.reason)) return error;
  const noted = new RequestError(error.reason, { error: `${error.message}; ${note}` });
  return Object.assign(noted, error.cause && { cause: error.cause });
}

/** The app is online by this connection. */
export function bind(napp, channel, link, theirs, early, handshake) {
  channel.onclose = (reason) => link.lose(reason);
  channel.solicit = () => link.solicit();
  channel.limit = napp.limits.maxMessageBytes;
  channel.skipsLarger = theirs.link === undefined;
  // An unauthenticated remote peer can invent any number of names, so its address is charged instead.
  const isAnonymous = channel.source !== undefined && !theirs.isAuthenticated && !isLocal(channel.source);
  link.bind(channel, { ...theirs, source: isAnonymous ? channel.source : link.consumer }, handshake);
  // A callback may have reauthenticated.
  if (link.channel !== channel) return;
  const receive = (bytes) => {
    link.handleLife();
    // A callback may have reauthenticated.
    if (link.channel !== channel) return;
    if (napp.router.isGateway(link)) return receiveRelayed(napp, link, bytes);
    const message = (link.isNative ? parse : parseLeniently)(napp, bytes);
    // This app is no gateway: it hears what one app tells it, and nothing else.
    if (message.from === link.app && message.to === napp.app) link.receive(message);
  };
  read(channel, receive, { early, link });
}

/** A gateway does not decode payloads, so an invalid message must not close the connection that all its apps share. */
function receiveRelayed(napp, gateway, bytes) {
  try {
    const message = parseLeniently(napp, bytes);
    if (message.to === napp.app) napp.router.receive(gateway, message);
  } catch (error) {
    napp.warn({ name: "nacp:internal:message:error", reason: error.reason ?? "decode-failed", app: gateway.app, error });
  }
}
