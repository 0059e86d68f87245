// One system's server or client under Node: `process.js SYSTEM-ROLE`. It answers each message of `main.js` with one of its own.

import { registerHooks } from "node:module";
import { pathToFileURL } from "node:url";

import { measure } from "./cells.js";

const parentURL = pathToFileURL(`${process.env.NASDK}/`).href;
const hooks = registerHooks({ resolve: (name, context, next) => next(name, name.startsWith("@nyirusu/") ? { ...context, parentURL } : context) });
const { serve, connect } = await import(`./systems/${process.argv[2]}.js`);
hooks.deregister();

/** @type {Record<string, (argument: any) => unknown>} */
const commands = {
  serve,
  measure: (run) => measure(connect, run),
  cpu() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  },
};

process.on("message", async (/** @type {[string, unknown]} */ [command, argument]) => process.send?.({ result: await commands[command](argument) }));
process.on("disconnect", () => process.exit());
process.send?.({});
