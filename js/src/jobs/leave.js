// @ts-check

/**
 * Names the method by which a hook lets go of a job: one with a key is detached, and any other is cancelled as by its `AbortSignal`.
 * The symbol is registered, because a bundler may give each entry its own copy of this module.
 */
export const LEAVE = Symbol.for("nacp.leave");
