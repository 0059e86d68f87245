// NACT frames (specification, section 2): a message goes out as frames of a header of 32 bytes and a part of it each.

import { concat } from "./cbor.js";
import { Entropy } from "./ids.js";
import { DEFAULT_LIMITS, PROTOCOL } from "../base/limits.js";

const [HEADER, ID] = [32, 16];
const [MAGIC, VERSION] = [0xcf, 0x01];

/** The largest message taken, in bytes, and the largest from somebody who has not registered. */
export const [MAX_MESSAGE, MAX_FIRST] = [DEFAULT_LIMITS.maxMessageBytes, PROTOCOL.maxUnregisteredBytes];
/** Messages that one connection may leave unfinished. */
const MAX_UNFINISHED = PROTOCOL.maxUnfinishedMessages;
/** Estimated bytes of bookkeeping for one buffered frame or socket read. */
export const FRAGMENT_OVERHEAD = 512;
/** Bytes that are kept of each end of a message that is skipped. They hold its envelope. */
export const EDGE = 4096;

/** A peer that breaks the rules; `reason` is the specification's word for it. */
export class FrameError extends Error {
  constructor(reason) {
    super(`the peer sent an invalid frame: ${reason}`);
    this.reason = reason;
  }
}

/** The frames of a message, each of at most `size` bytes. They are made when they are asked for. */
export function* frames(message, size, entropy = new Entropy(ID)) {
  const id = entropy.bytes(ID);
  let offset = 0;
  do {
    const frame = new Uint8Array(Math.min(HEADER + message.length - offset, size));
    const view = new DataView(frame.buffer);
    frame.set(id);
    view.setUint32(16, offset);
    view.setUint32(20, message.length);
    view.setUint32(24, frame.length);
    view.setUint8(30, MAGIC);
    view.setUint8(31, VERSION);
    fillBody(frame, message.pieces ?? [message], offset);
    offset += frame.length - HEADER;
    yield frame;
  } while (offset < message.length);
}

/** Copies the bytes of a message into a frame, from `offset` on. */
function fillBody(frame, pieces, offset) {
  let at = HEADER;
  for (const piece of pieces) {
    const part = piece.subarray(offset, offset + frame.length - at);
    frame.set(part, at);
    at += part.length;
    offset = Math.max(offset - piece.length, 0);
  }
}

function sizeOf(header, limit) {
  const [magic, version] = [header[30], header[31]];
  if (version !== VERSION) throw new FrameError("version-mismatch");
  if (magic !== MAGIC) throw new FrameError("bad-magic");
  const size = new DataView(header.buffer, header.byteOffset).getUint32(24);
  if (size < HEADER) throw new FrameError("frame-too-small");
  if (size > limit + HEADER) throw new FrameError("frame-too-large");
  return size;
}

/** Cuts a stream of bytes into frames. */
export class Cutter {
  #pieces = [];
  #held = 0;
  #needed = HEADER;

  /** The frames that are whole with these bytes, none of which may hold more than `limit`. With `splits`, a larger one comes as several. */
  *push(bytes, limit = MAX_MESSAGE, splits = false) {
    this.#pieces.push(bytes);
    this.#held += bytes.length;
    while (this.#held >= this.#needed) {
      let held = concat(this.#pieces);
      while (held.length >= HEADER) {
        this.#needed = sizeOf(held, splits ? Infinity : limit);
        if (held.length < this.#needed && this.#needed > limit + HEADER) {
          const rest = splitOff(held);
          this.#needed = HEADER + 1;
          yield held;
          held = rest;
        }
        if (held.length < this.#needed) break;
        yield held.subarray(0, this.#needed);
        held = held.subarray(this.#needed);
        this.#needed = HEADER;
      }
      this.#pieces = held.length > 0 ? [held] : [];
      this.#held = held.length;
    }
  }
}

/** Makes the start of a frame a whole one, and returns the header for what remains. */
function splitOff(start) {
  const rest = new Uint8Array(start.subarray(0, HEADER));
  const [view, length] = [new DataView(rest.buffer), start.length - HEADER];
  view.setUint32(16, view.getUint32(16) + length);
  view.setUint32(24, view.getUint32(24) - length);
  new DataView(start.buffer, start.byteOffset).setUint32(24, start.length);
  return rest;
}

/** Puts frames together to messages. */
export class Assembler {
  #unfinished = new Map();
  /** Estimated memory of the unfinished messages, in bytes. */
  buffered = 0;

  /** The message that is whole with this frame, if one is. With `skips`, one beyond `limit` comes as its two ends, with its `total` length. */
  push(frame, limit = MAX_MESSAGE, skips = false) {
    if (frame.length < HEADER || sizeOf(frame, skips ? Infinity : limit) !== frame.length) throw new FrameError("frame-size-mismatch");
    const view = new DataView(frame.buffer, frame.byteOffset);
    const [offset, total] = [view.getUint32(16), view.getUint32(20)];
    // A view of a small frame would keep the whole read buffer alive.
    const body = frame.buffer.byteLength > 2 * frame.length ? new Uint8Array(frame.subarray(HEADER)) : frame.subarray(HEADER);
    if (offset + body.length > total) throw new FrameError("frame-out-of-bounds");
    if (total > limit && !skips) throw new FrameError("message-too-large");
    if (body.length === total && total <= limit) return body;
    const id = String.fromCharCode(...frame.subarray(0, ID));
    const message = this.#unfinished.get(id) ?? { total, held: 0, buffered: 0, parts: [] };
    if (message.total !== total) throw new FrameError("total-size-changed");
    if (body.length === 0) return undefined;
    this.buffered -= message.buffered;
    (total > limit ? keepEnds : keepPart)(message, offset, body);
    this.buffered += message.buffered;
    message.held += body.length;
    this.#unfinished.set(id, message);
    if (this.#unfinished.size > MAX_UNFINISHED) throw new FrameError("limit-reached");
    if (message.held < total) return undefined;
    this.#unfinished.delete(id);
    this.buffered -= message.buffered;
    return total > limit ? Object.assign(concat(message.parts), { total }) : join(message);
  }
}

function keepPart(message, offset, body) {
  message.parts.push({ offset, body });
  message.buffered += body.length + FRAGMENT_OVERHEAD;
}

/** Keeps the first `EDGE` bytes, and the last `EDGE` of the others. That needs the frames in order, as every app sends them. */
function keepEnds(message, offset, body) {
  if (offset !== message.held) throw new FrameError("message-too-large");
  const [head = new Uint8Array(), tail = new Uint8Array()] = message.parts;
  const room = EDGE - head.length;
  message.parts = [concat([head, body.subarray(0, room)]), concat([tail, body.subarray(room).subarray(-EDGE)]).slice(-EDGE)];
  message.buffered = 2 * EDGE + FRAGMENT_OVERHEAD;
}

/** The parts in their order. As many bytes as the message has are it only if none came twice. */
function join({ total, parts }) {
  parts.sort((one, other) => one.offset - other.offset);
  let end = 0;
  for (const { offset, body } of parts) {
    if (offset !== end) throw new FrameError("overlapping-frame");
    end += body.length;
  }
  if (end !== total) throw new FrameError("overlapping-frame");
  return concat(parts.map((part) => part.body));
}
