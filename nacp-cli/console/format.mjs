// @ts-check
// Formats durations, dates, counts, errors and the output of programs.

/** @param {number} ms */
export function age(ms) {
  const seconds = Math.max(Math.round(ms / 1000), 0);
  const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3600)];
  if (minutes === 0) return `${seconds} s`;
  if (hours === 0) return `${minutes} min ${seconds % 60} s`;
  return hours < 24 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/** @param {number | undefined} time */
export function millis(time) {
  return time === undefined ? "–" : `${time < 10 ? time.toFixed(2) : time.toFixed(0)} ms`;
}

/** @param {number} count */
export const number = (count) => count.toLocaleString("en");

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/**
 * @param {number} count
 * @param {string} noun
 */
export const plural = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;

const DATE = new Intl.DateTimeFormat("en-GB", {
  year: "numeric", month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", timeZoneName: "short",
});

/**
 * Formats a time in the browser's time zone.
 * @param {number} time
 */
export const date = (time) => (Number.isNaN(new Date(time).getTime()) ? String(time) : DATE.format(time));

/* eslint-disable no-control-regex -- A terminal's escape sequences consist of control characters. */
/** A control sequence, such as a colour; a command, such as a link; or a short escape (ECMA-48). */
const ESCAPE = /\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(?:\x07|\x1b\\)|[ -/]*[0-Z\\^-~])/g;
const UNFINISHED_ESCAPE = /\x1b(?:\[[ -?]{0,64}|\][^\x07\x1b\n]{0,2048}\x1b?|[ -/]{0,2})$/;
/* eslint-enable no-control-regex */

/**
 * Removes a terminal's escape sequences. `rest` is the start of one at the end, which belongs in front of the text that follows.
 * @param {string} output
 */
export function stripEscapes(output) {
  const rest = UNFINISHED_ESCAPE.exec(output)?.[0] ?? "";
  return { text: output.slice(0, output.length - rest.length).replace(ESCAPE, ""), rest };
}
