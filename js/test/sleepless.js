// For `node --import`: ends each sleep of an example at once. With `?sleeps=N`, those after the first N last until SIGTERM.

import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";

let left = Number(new URL(import.meta.url).searchParams.get("sleeps") ?? Infinity);
const terminated = new Promise((resolve) => process.once("SIGTERM", resolve));
timers.setTimeout = async () => {
  if (left-- <= 0) await terminated;
};
syncBuiltinESMExports();
