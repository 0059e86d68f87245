// Apps for tests, which end with them: some talk to each other, some to the test itself.

import { after } from "node:test";

import { decode, encode } from "../src/wire/cbor.js";
import { Assembler, frames } from "../src/wire/frames.js";
import { NApp } from "../nacp.js";
import { Stream } from "../src/base/stream.js";
import { reservedAddress } from "./port.js";

const apps = [];
after(async () => {
  await Promise.all(apps.map((app) => app.terminate()));
  for (const app of apps) app.stop?.();
});

export function made(App, name, options) {
  const app = new App(name, options);
  apps.push(app);
  return app;
}

/** An app whose connection can be cut. */
export class CutApp extends NApp {
  async open(address, signal) {
    return (this.channel = await super.open(address, signal));
  }

  cut() {
    this.channel.close();
  }
}

/** Two apps, the first of which has dialled the second. */
export async function pair(worker, caller) {
  const one = made(NApp, "worker", worker);
  const address = await one.listen(await reservedAddress());
  const other = made(CutApp, "caller", caller);
  return { worker: one, caller: other, address, link: await other.connect(`worker@${address}`) };
}

export const never = () => new Promise(() => {});

export const until = async (isSo) => {
  while (!isSo()) await new Promise((resolve) => setTimeout(resolve, 1));
};

/** A connection to an app whose other end the test holds: it says what it likes as the app `name`, and sees what comes. */
export class Wire {
  /** Every message that has come. */
  heard = [];
  /** Why the app has closed it. */
  closed;
  written = 0;
  unsent = 0;
  #assembler = new Assembler();
  #waiting = [];

  constructor(name, to) {
    this.name = name;
    this.to = to;
  }

  send(frame) {
    this.written += frame.length;
    const whole = this.#assembler.push(frame);
    if (!whole) return;
    const message = decode(whole);
    this.heard.push(message);
    this.#changed();
    if (message.type === "unregister") queueMicrotask(() => this.answer(message));
  }

  close(reason = "closed") {
    const tell = this.onclose;
    this.onframe = this.onclose = null;
    this.closed = reason;
    this.#changed();
    tell?.(reason);
  }

  /** The connection breaks. */
  cut() {
    this.onclose?.("transport-closed");
  }

  #changed() {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  say(type, { id = crypto.randomUUID(), t = 0, meta = {}, payload = {} } = {}) {
    const message = { v: { major: 2, minor: 1 }, type, id, from: this.name, to: this.to, t, meta, payload };
    for (const frame of frames(encode(message), 1 << 20)) this.onframe?.(frame);
    return id;
  }

  answer({ id }, payload = {}, meta = {}) {
    this.say("response", { meta: { parentId: id, isOk: true, ...meta }, payload });
  }

  /** The first message that has come, or comes, for which this is so. */
  async hears(isSo) {
    for (;;) {
      const found = this.heard.find(isSo);
      if (found) return found;
      await new Promise((resolve) => this.#waiting.push(resolve));
    }
  }

  hearsType(type) {
    return this.hears((message) => message.type === type);
  }

  /** Completes with the reason when the app has closed it. */
  async closes() {
    while (!this.closed) await new Promise((resolve) => this.#waiting.push(resolve));
    return this.closed;
  }

  /** Registers with an app that somebody else has started. Resolves with why not, or undefined. */
  async register(app, payload) {
    app.accept(this);
    const id = this.say("register", { payload });
    const { meta } = await this.hears(({ meta }) => meta.parentId === id && meta.isOk !== undefined);
    return meta.whyNotOk;
  }

  /** Lets the app in that has dialled. */
  async admit(payload) {
    this.answer(await this.hearsType("register"), payload);
  }
}

/** An app that dials the test: `const wire = await app.dials()`. */
export class WireApp extends NApp {
  #wires = new Stream();

  async open(address) {
    const wire = new Wire(address, this.app);
    this.#wires.push(wire);
    return wire;
  }

  async dials() {
    return (await this.#wires.next()).value;
  }
}

/** What an app of this package tells of itself when it registers. */
export const native = (link, more) => ({ instance: "1", link, wire: 2, ...more });

/** An app that has dialled a worker, which the test is. */
export async function dialled(options) {
  const caller = made(WireApp, "caller", options);
  const connecting = caller.connect("worker@worker");
  const wire = await caller.dials();
  await wire.admit(native("1"));
  return { caller, wire, link: await connecting };
}
