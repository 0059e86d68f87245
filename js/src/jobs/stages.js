// @ts-check

/** Translates the states of `NApp.jobs` to the stages of `NApp.history`. */
export const STAGES = Object.freeze(/** @type {const} */ ({ runs: "running", waits: "queued", paused: "paused" }));
