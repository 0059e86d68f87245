// The members of `NApp` that other modules of this package use. `nacp.d.ts` hides them from the type checker.

import type { Throttle } from "./src/transport/admission.js";
import type { Limits } from "./src/base/limits.js";
import type { UserLink as Link } from "./src/link/userlink.js";
import type { Logins } from "./src/link/logins.js";
import type { Memory } from "./src/base/memory.js";
import type { Decl, Options, Warning } from "./nacp.js";

export interface App extends Pick<Options, "admit"> {
  app: string;
  decl: Decl;
  hasPolicy: boolean;
  isClosed: boolean;
  limits: Limits;
  links: Map<string, Link>;
  logins: Logins;
  memory: Memory;
  options: { grace: number; heartbeatInterval: number; maxReconnectDelay: number };
  relayedThrottle: Throttle;
  throttle: Throttle;
  cancelAttempts(link: Link, reason: string): void;
  isReserved(app: string): boolean;
  keeps(link: Link): boolean;
  redials(link: Link): boolean;
  encode(message: object): Uint8Array;
  link(app: string): Link;
  message(type: string, to: string, meta: object, payload?: unknown): { id: string };
  session(link: Link): object;
  warn(warning: Warning, text?: string): void;
}
