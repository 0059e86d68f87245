import { once } from "node:events";
import { createServer } from "node:http";

import { Server } from "socket.io";

import { INPUTS, itemsOf } from "../cells.js";

/** @import { Order } from "../cells.js" */

/** Socket.IO has no flow control, so a download waits for an acknowledgement after about so many bytes. */
const WINDOW = 1 << 20;

/** @type {(value: unknown) => number} */
const sizeOf = (value) => (value instanceof Uint8Array ? value : JSON.stringify(value)).length;
const SIZES = Object.fromEntries(Object.entries(INPUTS).map(([name, value]) => [name, sizeOf(value)]));

/** @param {number} port */
export async function serve(port) {
  const http = createServer();
  const io = new Server(http, { transports: ["websocket"] });
  io.on("connection", (socket) => {
    socket.on("echo", (value, respond) => respond(value));
    socket.on("burst", (order, respond) => respond(itemsOf(order).forEach((item) => io.emit("tick", item))));
    socket.on("set", (/** @type {Order} */ { input }, respond) => respond(io.emit("value", INPUTS[input])));
    socket.on("work", (id, order, respond) => respond(itemsOf(order).forEach((item) => socket.emit("progress", id, item))));
    socket.on("download", async (/** @type {Order} */ order, respond) => {
      const perWindow = Math.ceil(WINDOW / SIZES[order.input]);
      for (const [index, item] of itemsOf(order).entries()) {
        if ((index + 1) % perWindow === 0) await socket.emitWithAck("item", item);
        else socket.emit("item", item);
      }
      respond();
    });
    socket.on("chunk", (chunk, respond) => respond(chunk.length));
  });
  await once(http.listen(port, "127.0.0.1"), "listening");
}
