// @ts-nocheck NASDK is not installed here. `main.js` resolves its packages from the folder that the variable NASDK names.

import WebSocketClient from "@nyirusu/nact-websocket-client";
import { NApp } from "@nyirusu/nasdk";

/**
 * @param {string} address
 * @returns {Promise<import("../cells.js").Client>}
 */
export async function connect(address) {
  const app = new NApp({ id: crypto.randomUUID() });
  app.nact.use(new WebSocketClient());
  await app.start();
  await app.connect("server", { type: "websocket", provider: { url: address } });
  return {
    call: (target, payload) => app.request("server", { kind: "ability", target, payload }).response,
    async job(payload, onprogress) {
      const { stream, response } = app.request("server", { kind: "event", target: "work", payload });
      await Promise.all([read(stream, onprogress), response]);
    },
    async subscribe(onevent) {
      const { stream, response } = app.subscribe("server", "tick");
      await response;
      read(stream, onevent);
    },
    close: () => app.terminate(),
  };
}

async function read(messages, onitem) {
  for await (const { payload } of messages) onitem(payload);
}
