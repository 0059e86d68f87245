// @ts-check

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
