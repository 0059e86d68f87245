// @ts-check
// Stands in for the handlers and the router in an app that serves nothing and uses no gateway.

import { failure } from "../base/error.js";

const nothing = () => undefined;
const never = () => false;

/** @type {import("../app/core.js").Handlers} */
export const NO_HANDLERS = {
  decl: { events: [], abilities: [] },
  hasWork: false,
  serve(link, { id, kind, target }) {
    const refusal = failure({ error: "this app is a client without handlers", kind: "not-found" });
    link.respond(id, target === "NApp.health" ? { kind } : { ...refusal, kind });
  },
  lingeringOf: () => 0,
  cancel: () => nothing,
  close: () => nothing,
};

/** @type {import("../app/core.js").Router} */
export const NO_ROUTER = {
  isGateway: never,
  wasGateway: never,
  wants: never,
  lastError: nothing,
  halfOpenBy: nothing,
  leaveHalfOpen: nothing,
  update: nothing,
  forget: nothing,
  reviewHeld: nothing,
  reviveRefused: nothing,
  skipBackoff: nothing,
  endPause: nothing,
};
