// @ts-check

/** The longest time that a timer takes, in milliseconds. */
export const MAX_TIMER = 2 ** 31 - 1;

/**
 * Like `setTimeout`, but does not keep a Node process alive.
 * @param {() => void} callback
 * @param {number} delay In milliseconds.
 * @returns {ReturnType<typeof setTimeout>}
 */
export function backgroundTimer(callback, delay) {
  const timer = setTimeout(callback, delay);
  /** @type {{ unref?: () => void }} */ (timer).unref?.();
  return timer;
}
