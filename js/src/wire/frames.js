// NACT frames (specification, section 2): a message goes out as frames of a header of 32 bytes and a part of it each.

import { concat } from "./cbor.js";
import { DEFAULT_LIMITS, PROTOCOL } from "../base/limits.js";

const HEADER = 32;
const [MAGIC, VERSION] = [0xcf, 0x01];

/** The largest message taken, in bytes, and the largest from somebody who has not registered. */
export const [MAX_MESSAGE, MAX_FIRST] = [DEFAULT_LIMITS.maxMessageBytes, PROTOCOL.maxUnregisteredBytes];
/** Messages that one connection may leave unfinished. */
const MAX_UNFINISHED = PROTOCOL.maxUnfinishedMessages;
/** Estimated bytes of bookkeeping for one buffered frame or socket read. */
export const FRAGMENT_OVERHEAD = 512;

/** A peer that breaks the rules; `reason` is the specification's word for it. */
export class FrameError extends Error {
  constructor(reason) {
    super(`the peer sent an invalid frame: ${reason}`);
    this.reason = reason;
  }
}

/** The frames of a message, each of at most `size` bytes. They are made when they are asked for. */
export function* frames(message, size) {
  const id = crypto.getRandomValues(new Uint8Array(16));
  let offset = 0;
  do {
    const body = message.subarray(offset, offset + size - HEADER);
    const frame = new Uint8Array(HEADER + body.length);
    const view = new DataView(frame.buffer);
    frame.set(id);
    view.setUint32(16, offset);
    view.setUint32(20, message.length);
    view.setUint32(24, frame.length);
    view.setUint8(30, MAGIC);
    view.setUint8(31, VERSION);
    frame.set(body, HEADER);
    yield frame;
    offset += body.length;
  } while (offset < message.length);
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

  /** The frames that are whole with these bytes, none of which may hold more than `limit`. */
  *push(bytes, limit = MAX_MESSAGE) {
    this.#pieces.push(bytes);
    this.#held += bytes.length;
    while (this.#held >= this.#needed) {
      let held = concat(this.#pieces);
      while (held.length >= HEADER) {
        this.#needed = sizeOf(held, limit);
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

/** Puts frames together to messages. */
export class Assembler {
  #unfinished = new Map();
  /** Estimated memory of the unfinished messages, in bytes. */
  buffered = 0;

  /** The message that is whole with this frame, if one is. */
  push(frame, limit = MAX_MESSAGE) {
    if (frame.length < HEADER || sizeOf(frame, limit) !== frame.length) throw new FrameError("frame-size-mismatch");
    const view = new DataView(frame.buffer, frame.byteOffset);
    const [offset, total] = [view.getUint32(16), view.getUint32(20)];
    // A view of a small frame would keep the whole read buffer alive.
    const body = frame.buffer.byteLength > 2 * frame.length ? new Uint8Array(frame.subarray(HEADER)) : frame.subarray(HEADER);
    if (offset + body.length > total) throw new FrameError("frame-out-of-bounds");
    if (total > limit) throw new FrameError("message-too-large");
    if (body.length === total) return body;
    const id = String.fromCharCode(...frame.subarray(0, 16));
    const message = this.#unfinished.get(id) ?? { total, held: 0, parts: [] };
    if (message.total !== total) throw new FrameError("total-size-changed");
    if (body.length === 0) return undefined;
    message.parts.push({ offset, body });
    this.buffered += body.length + FRAGMENT_OVERHEAD;
    message.held += body.length;
    this.#unfinished.set(id, message);
    if (this.#unfinished.size > MAX_UNFINISHED) throw new FrameError("limit-reached");
    if (message.held < total) return undefined;
    this.#unfinished.delete(id);
    this.buffered -= message.held + FRAGMENT_OVERHEAD * message.parts.length;
    return join(message);
  }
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
