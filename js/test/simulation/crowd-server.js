// The streams and the memory of one app, on links that are plain lists. It counts what it allocates, and how often it wakes a reader.

import { decode, encode } from "../../src/wire/cbor.js";
import { Ledger } from "../../src/streams/ledger.js";
import { resolveLimits } from "../../src/base/limits.js";
import { Memory } from "../../src/base/memory.js";
import { Multiplexer } from "../../src/streams/multiplexer.js";
import { encodeSegment, parseSegment } from "../../src/wire/segment.js";

const OUTPUT_ITEM = new Uint8Array(1000);

const Bytes = Uint8Array;
let allocated = 0;

function CountedBytes(source) {
  allocated += source.length ?? source;
  return new Bytes(source);
}
CountedBytes.prototype = Bytes.prototype;

export class Server {
  app = "server";
  random = () => "0";

  constructor(limits) {
    this.limits = resolveLimits(limits);
    this.memory = new Memory(this.limits.memoryMax);
    this.streamLedger = new Ledger(this.limits, this.memory);
  }
}

/** The server's end of a link. It stands in for `Link` and `Sender`. */
export class ServerLink {
  state = "online";
  maxMessageBytes = Infinity;
  isRelayed = false;
  relayWindow = Infinity;
  /** The segments that the peer has not received. */
  sent = [];
  /** Bytes of all arrays that incoming segments have made it allocate, whatever it has charged. */
  allocated = 0;
  wakeups = 0;
  #multiplexer;

  constructor(server, app) {
    this.app = app;
    this.account = server.memory.open(app, () => (this.state = "evicted"));
    this.#multiplexer = new Multiplexer(server, this, this, () => Infinity);
  }

  encode(type, meta, payload) {
    const bytes = decode(encode(payload));
    return { id: bytes, bytes };
  }

  send({ bytes }, { settle }) {
    this.sent.push({ segment: parseSegment(bytes), acknowledge: settle });
  }

  receive(segment) {
    const payload = decode(encode(encodeSegment(segment)));
    [allocated, globalThis.Uint8Array] = [0, CountedBytes];
    try {
      this.#multiplexer.handleSegment(payload);
    } finally {
      globalThis.Uint8Array = Bytes;
    }
    this.allocated += allocated;
  }

  open(id, isCaller) {
    return isCaller ? this.#multiplexer.open() : this.#multiplexer.accept({ id, credit: 0 }, true);
  }

  async read(pair, onitem) {
    for (; !pair.isClosed; this.wakeups++) {
      for (let item; (item = pair.read()); ) onitem(item);
      if (!pair.isClosed) await pair.changed();
    }
  }

  async write(pair) {
    for (; !pair.isClosed; await pair.changed()) while (pair.wantsItem) pair.write(OUTPUT_ITEM);
  }
}
