// An in-memory network. As with a kernel, connections complete and input accumulates while a process is suspended.

import { WebChannel } from "../../src/transport/channel.js";
import { unreachable } from "../../src/base/error.js";

export class Network {
  /** The host at each address: `{ process, accept(socket), onsend?, onclose? }`. */
  hosts = new Map();
  /** What replaces the host at an address: `refuse`, `ignore` or another host. */
  faults = new Map();
  /** The sockets that their hosts hold open. */
  sockets = new Set();
  /** Counts arrivals, so that a step can strike between any two. */
  packets = 0;
  #clock;
  #latency;

  constructor(clock, latency) {
    this.#clock = clock;
    this.#latency = latency;
  }

  /** Calls `arrive` after the latency, but not before `earliest`. Returns that time. */
  transmit(arrive, earliest = 0) {
    const delay = Math.max(this.#latency(), earliest - this.#clock.now);
    this.#clock.setTimeout(() => {
      this.packets += 1;
      arrive();
    }, delay);
    return this.#clock.now + delay;
  }

  /** Stands in for `NApp.open`. */
  dial(host, address, signal) {
    return new Promise((resolve, reject) => {
      const near = new Socket(this, host);
      near.onclose = () => reject(unreachable(address, ""));
      signal.addEventListener("abort", () => near.close());
      this.transmit(() => {
        const target = this.faults.get(address) ?? this.hosts.get(address) ?? "refuse";
        if (target === "ignore" || !near.isOpen) return;
        if (target === "refuse") return near.reset();
        const far = new Socket(this, target);
        [near.other, far.other] = [far, near];
        target.process.queue("input", () => target.accept(far));
        far.transmit(() => near.receive(() => resolve(new WebChannel(near))));
      });
    });
  }

  socketsOf(host) {
    return [...this.sockets].filter((socket) => socket.host === host);
  }
}

/** One end of a connection, with the interface of a WebSocket. */
class Socket {
  #network;
  #lastArrival = 0;
  bufferedAmount = 0;
  /** Whether all that this end sends is lost, including what is under way. */
  isMuted = false;
  other;

  constructor(network, host) {
    this.#network = network;
    this.host = host;
    network.sockets.add(this);
  }

  get isOpen() {
    return this.#network.sockets.has(this);
  }

  get readyState() {
    return this.isOpen ? 1 : 3;
  }

  send(data) {
    if (!this.isOpen) return;
    this.host.onsend?.(data);
    this.transmit(() => this.other.receive(() => this.other.onmessage?.({ data })));
  }

  close() {
    if (!this.isOpen) return;
    this.host.onclose?.();
    this.release();
  }

  /** Closes this end without its program, as the kernel does for a killed process. */
  release() {
    this.#network.sockets.delete(this);
    this.transmit(() => this.other?.reset());
  }

  reset() {
    this.receive(() => {
      this.#network.sockets.delete(this);
      this.onclose?.();
    });
  }

  transmit(arrive) {
    this.#lastArrival = this.#network.transmit(() => this.isMuted || arrive(), this.#lastArrival);
  }

  receive(handle) {
    this.host.process.queue("input", () => this.isOpen && handle());
  }
}
