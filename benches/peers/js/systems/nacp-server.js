import { EventEmitter, on } from "node:events";

import { NApp } from "../../../../js/nacp.js";
import { INPUTS, itemsOf } from "../cells.js";

/** @import { Order } from "../cells.js" */

/** @param {number} port */
export async function serve(port) {
  const changes = new EventEmitter();
  const app = new NApp("server");
  app.ability("echo", (value) => value);
  app.ability("burst", (/** @type {Order} */ order) => itemsOf(order).forEach((item) => app.emit("tick", item)));
  app.ability("set", (/** @type {Order} */ { input }) => void changes.emit("change", INPUTS[input]));
  app.job("work", (/** @type {Order} */ order, { progress }) => itemsOf(order).forEach((item) => progress(item)));
  app.stream("download", (/** @type {Order} */ order) => itemsOf(order).values());
  app.stream("upload", async (_, { input }) => {
    let size = 0;
    for await (const chunk of input) size += chunk.length;
    return size;
  }, { takesInput: true });
  // On the wire, a watch is a stream that starts with the current value.
  app.stream("value", async function* (_, { signal }) {
    const values = on(changes, "change", { signal });
    yield null;
    for await (const [value] of values) yield value;
  });
  await app.listen(`ws://127.0.0.1:${port}`);
}
