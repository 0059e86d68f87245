// Helpers for tests that play the peer of an app through a `Wire`.

import { createHash } from "node:crypto";

import { install } from "@sinonjs/fake-timers";

import { NApp } from "../nacp.js";
import { Wire, made, native } from "./apps.js";

/** Resolves once all pending microtasks have run. A `Wire` is synchronous, so the app has then reacted completely. */
export const settled = () => new Promise(setImmediate);

/** The parent id of a receipt (specification, section 4.8). */
export const RECEIPT = "ffffffff-ffff-8ffc-8000-000000000000";

export const range = (length) => Array.from({ length }, (_, n) => n);
export const tagOf = (user) => createHash("sha256").update(user).digest("hex").slice(0, 32);
export const ack = (wire, id) => wire.say("ack", { meta: { parentId: id } });
export const ofType = (wire, wanted) => wire.heard.filter(({ type }) => type === wanted);
export const requestsTo = (wire, target) => wire.heard.filter(({ meta }) => meta.target === target);
export const responseTo = (wire, id) => wire.hears(({ type, meta }) => type === "response" && meta.parentId === id);

/** Sends a request and returns its id. */
export function request(wire, target, payload = {}, { id, ...meta } = {}) {
  return wire.say("request", { id, meta: { kind: "ability", target, ...meta }, payload });
}

/** Starts an app. `connect` registers a peer with it, and returns the peer's `Wire` with the `refusal`, if any. */
export function scenario(t, options) {
  const app = made(NApp, "app", options);
  const warnings = [];
  app.onwarning = (warning) => warnings.push(warning);
  const connect = async (info = native("1"), name = "peer", source = undefined) => {
    const wire = Object.assign(new Wire(name, "app"), { source });
    wire.refusal = await wire.register(app, info);
    return wire;
  };
  t.after(() => app.links.forEach((link) => link.drop("terminated")));
  return { app, warnings, connect };
}

/** Replaces timers and the monotonic clock. Returns a function that advances both by some milliseconds. */
export function virtualTime(t) {
  let now = 0;
  // With Node's mock timers, clearing a timer of an earlier test cancels one of this test.
  const clock = install({ toFake: ["setTimeout", "clearTimeout"], shouldClearNativeTimers: true });
  t.after(() => {
    // A spy on `setTimeout` would otherwise restore the fake one afterwards.
    t.mock.reset();
    clock.uninstall();
  });
  t.mock.method(performance, "now", () => now);
  return async (time) => {
    await settled();
    now += time;
    clock.tick(time);
    await settled();
  };
}

/** Records how a promise settles: `state` is `pending`, `resolved`, or the kind or reason of its error. */
export function watch(promise) {
  const watched = { state: "pending" };
  promise.then(() => (watched.state = "resolved"), (error) => (watched.state = error.kind ?? error.reason));
  return watched;
}
