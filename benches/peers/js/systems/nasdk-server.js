// @ts-nocheck NASDK is not installed here. `main.js` resolves its packages from the folder that the variable NASDK names.

import WebSocketServer from "@nyirusu/nact-websocket-server";
import { NACAB, NACEB, NApp } from "@nyirusu/nasdk";
import { TERMINAL } from "@nyirusu/nasdk/NACEB";

import { itemsOf } from "../cells.js";

/** @param {number} port */
export async function serve(port) {
  const app = new NApp({ id: "server", server: [{ type: "websocket", provider: { host: "127.0.0.1", port } }] });
  app.nact.use(new WebSocketServer());

  const abilities = new NACAB();
  abilities.register({ name: "echo", description: "", execute: (value) => value });
  abilities.register({ name: "burst", description: "", execute: (order) => itemsOf(order).forEach((item) => app.bus.emit("tick", item)) });
  app.bindProcessor("ability", abilities.nacpAdaptor);

  const task = {
    name: "work",
    async execute() {
      for (const item of itemsOf(this.input)) this.processingResultReport(item);
    },
  };
  const pipeline = {
    name: "work",
    next(result) {
      if (this.state.hasStarted) return { task: TERMINAL, input: result };
      this.state.hasStarted = true;
      return { task: "work", input: this.event.payload };
    },
  };
  const eventAlias = [{ eventName: "work", pipelineName: "work", description: "" }];
  app.bindProcessor("event", new NACEB({ pipelineHandlers: [pipeline], taskHandlers: [task], eventAlias }).nacpAdaptor);
  await app.start();
}
