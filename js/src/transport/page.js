// @ts-check
// The events of a browser after which connections may be dead, or possible again.

import { withoutQuery } from "../base/error.js";

/** Milliseconds in which a tab's next page may take an app id. Later, the tab may have been duplicated with it. */
const HANDOVER = 30_000;

/**
 * Calls `onchange` when the page becomes visible, or when it or a web worker goes online. Returns the function that ends this.
 * @param {() => void} onchange
 */
export function watchPage(onchange) {
  const scope = /** @type {Partial<EventTarget> & { document?: Partial<EventTarget> & { hidden: boolean } }} */ (globalThis);
  const onvisibility = () => scope.document?.hidden || onchange();
  scope.addEventListener?.("online", onchange);
  scope.document?.addEventListener?.("visibilitychange", onvisibility);
  return () => {
    scope.removeEventListener?.("online", onchange);
    scope.document?.removeEventListener?.("visibilitychange", onvisibility);
  };
}

/**
 * Calls `onend` when the page is closed or reloaded, but not when it enters the back/forward cache. Returns the function that ends this.
 * @param {() => void} onend
 */
export function watchPageEnd(onend) {
  const scope = /** @type {Partial<EventTarget>} */ (globalThis);
  const onhide = (/** @type {Event & { persisted?: boolean }} */ event) => event.persisted || onend();
  scope.addEventListener?.("pagehide", onhide);
  return () => scope.removeEventListener?.("pagehide", onhide);
}

/**
 * Leaves an app id for this tab's next page.
 * @param {string} target
 * @param {string} app
 */
export function leaveAppId(target, app) {
  withTabStorage((storage) => storage.setItem(keyOf(target), JSON.stringify({ app, at: Date.now() })));
}

/**
 * Returns and removes the app id that this tab's previous page has just left.
 * @param {string} target
 */
export function takeAppId(target) {
  return withTabStorage((storage) => {
    const { app, at } = JSON.parse(storage.getItem(keyOf(target)) ?? "{}");
    storage.removeItem(keyOf(target));
    return typeof app === "string" && Date.now() - at < HANDOVER ? app : undefined;
  });
}

/** @param {string} target Its query may have a token. */
function keyOf(target) {
  return `nacp:${withoutQuery(target)}`;
}

/**
 * @template T
 * @param {(storage: { getItem(key: string): string | null, setItem(key: string, value: string): void, removeItem(key: string): void }) => T} use
 */
function withTabStorage(use) {
  try {
    return use(Reflect.get(globalThis, "sessionStorage"));
  } catch {
    // There is none outside a page, and the user may have disabled it. The server's grace period then ends the link.
    return undefined;
  }
}
