// An app as they are in the field, where nobody knows our additions to the protocol: it tells no `instance` and no `link`, does not
// dial again, writes the header and the body of a frame apart and waits for TCP in between, and has the codec of the reference
// implementation, which tags byte strings. Like that implementation, it remembers 1024 message ids for all its peers together, and
// emits every outgoing notify on its bus without a recursion guard.

import { once } from "node:events";
import { connect, createServer } from "node:net";

import { decode, encode } from "cbor-x";

import { Encoded } from "../src/wire/cbor.js";
import { DedupWindow } from "../src/base/collections.js";
import { Link } from "../src/link/link.js";
import { NApp } from "../nacp.js";
import { TcpChannel } from "../src/transport/node.js";

/** The recursion depth that stands for an endless loop, which would hang the test as well. */
const ENDLESS = 50;

class TornChannel extends TcpChannel {
  #socket;
  #app;

  constructor(socket, app) {
    super(socket);
    this.#app = app;
    socket.setNoDelay(false);
    this.#socket = socket;
  }

  send(frame) {
    if (this.#app.isFrozen) return;
    this.#socket.write(frame.subarray(0, 32));
    this.#socket.write(frame.subarray(32));
  }
}

export class FieldApp extends NApp {
  #received = new DedupWindow(1024);
  #depth = 0;
  /** A subscription has triggered itself. The app never sends anything again. */
  isFrozen = false;

  constructor(name, options) {
    super(name, { ...options, strictReplay: true, limits: { foreignWindow: Infinity } });
  }

  /** It does not track running abilities, so only the dedup window detects their duplicates. */
  link(app) {
    const link = super.link(app);
    link.runs = (id, run) => run.kind === "event" && Link.prototype.runs.call(link, id, run);
    return link;
  }

  dedupWindow() {
    return this.#received;
  }

  message(type, to, meta, payload) {
    if (type === "notify" && !this.isFrozen) {
      this.isFrozen = ++this.#depth > ENDLESS;
      this.emit("nacp:outbound:notify", { to });
      this.#depth -= 1;
    }
    return super.message(type, to, meta, payload);
  }

  encode(message) {
    const { payload } = message;
    return encode(payload instanceof Encoded ? { ...message, payload: decode(payload.bytes) } : message);
  }

  /** What it does not know of an app it does not see. */
  decode(bytes) {
    const message = decode(bytes);
    if (message.payload?.instance) {
      const { isGateway, decl } = message.payload;
      message.payload = { isGateway, decl };
    }
    return message;
  }

  describe() {
    return { isGateway: false, decl: this.decl };
  }

  keep() {}

  sentinel() {}

  async listen(address) {
    const [host, port] = address.split(":");
    const sockets = new Set();
    const server = createServer((socket) => {
      sockets.add(socket);
      this.accept(new TornChannel(socket, this));
    });
    await once(server.listen(port, host), "listening");
    /** Ends as by a crash. */
    this.stop = () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    };
    return `${host}:${server.address().port}`;
  }

  async open(address) {
    const [host, port] = address.split(":");
    const socket = connect(port, host);
    await once(socket, "connect");
    return new TornChannel(socket, this);
  }
}
