// A server that behaves as NASDK was seen to: one thread, which sends nothing while a handler blocks, and no limit on what it sends.

import { decode, encode } from "cbor-x";

import { Assembler, frames } from "../../src/wire/frames.js";

export class ForeignPeer {
  #world;
  /** The connection of the caller, while that counts as online. */
  #socket;
  /** Responses without an ACK, by id. A register replays them. */
  #unacknowledged = new Map();
  #seen = new Set();
  #subscriptions = new Set();
  /** The writes that wait for a handler to return. */
  #writes = [];
  #serial = 0;
  registers = 0;

  constructor(world) {
    this.#world = world;
    this.process = world.spawn();
  }

  accept(socket) {
    const assembler = new Assembler();
    socket.onclose = () => socket === this.#socket && this.timeOut();
    socket.onmessage = ({ data }) => this.#receive(socket, decode(assembler.push(data)));
  }

  /** Takes the caller offline, as an ACK timeout does. Its connection stays open, and is still read. */
  timeOut() {
    this.#socket = undefined;
  }

  block(time) {
    this.process.suspend(time);
    this.#world.clock.setTimeout(() => this.process.queue("timers", () => this.#flush()), time);
  }

  #receive(socket, message) {
    const { type, id, meta, payload } = message;
    if (type === "ack") return void this.#unacknowledged.delete(meta.parentId);
    if (type === "register") return this.#register(socket, id);
    this.#world.expect(!payload.targetSubName?.startsWith("*:*:*"), "8: a pattern that freezes a foreign app is not sent to it");
    const isNew = !this.#seen.has(id);
    this.#seen.add(id);
    if (isNew && payload.block) this.block(payload.block);
    this.#write(this.#socket, this.#message("ack", { parentId: id }));
    if (!isNew) return;
    if (type === "subscribe") this.#subscriptions.add(id);
    if (type === "unsubscribe" && !this.#subscriptions.delete(payload.targetSubId)) return this.#respond(id, { whyNotOk: "unknown-subscription" });
    if (meta.target === "work") this.#world.handled(payload.n);
    this.#respond(id, {}, payload.isDeep ? Array(200).fill().reduce((inner) => [inner], 0) : payload.n);
  }

  #register(socket, parentId) {
    if (this.#socket) return this.#write(socket, this.#message("response", { parentId, isOk: false, whyNotOk: "appId-in-use" }));
    this.#socket = socket;
    this.registers += 1;
    this.#write(socket, this.#message("response", { parentId, isOk: true }, { isGateway: false, decl: { events: [], abilities: [] } }));
    for (const response of this.#unacknowledged.values()) this.#write(socket, response);
  }

  #respond(parentId, { whyNotOk }, payload) {
    const response = this.#message("response", { parentId, isOk: !whyNotOk, whyNotOk }, payload);
    this.#unacknowledged.set(response.id, response);
    // A response that its connection refuses is discarded. The network's own faults are spared, since no caller can survive that.
    const isRefused = ({ isMuted, other }) => !other.isOpen && !other.isMuted && !isMuted;
    this.#write(this.#socket, response, (socket) => this.registers === 1 && isRefused(socket) && this.#unacknowledged.delete(response.id));
  }

  #message(type, meta, payload = {}) {
    return { v: { major: 2, minor: 1 }, type, id: `m${++this.#serial}`, from: "peer", to: "app", t: 0, payload, meta };
  }

  #write(socket, message, onwrite) {
    if (socket) this.#writes.push({ socket, message, onwrite });
    this.#flush();
  }

  #flush() {
    if (this.process.now() < this.process.resumesAt) return;
    for (const { socket, message, onwrite } of this.#writes.splice(0)) {
      onwrite?.(socket);
      for (const frame of frames(encode(message), 1 << 20)) socket.send(frame);
    }
  }
}
