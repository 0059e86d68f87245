// Helpers for tests that play the gateways of an app, and the apps behind them.

import { WireApp, native } from "./apps.js";
import { crash } from "./network.js";
import { requestsTo, virtualTime } from "./scenario.js";

export const introductions = (wire) => requestsTo(wire, "NApp.introduce");

/** Lets a gateway's connection name the user of an app, by default of the one that it speaks as. */
export function nameSender(wire, user, app = wire.name) {
  const { name } = wire;
  Object.assign(wire, { name: wire.ownName }).say("notify", { meta: { parentId: "1", targetSubName: "NApp.sender" }, payload: { app, user } });
  wire.name = name;
}

/** Each returned wire is a gateway's connection, and speaks as the app `peer`. */
export async function setUp(t, options, names = ["gateway"], announced = {}) {
  const advance = virtualTime(t);
  const handled = [];
  const app = new WireApp("app", { abilities: { note: (n) => handled.push(n) }, ...options });
  t.after(() => crash(app));
  const wires = [];
  for (const name of names) {
    const connecting = app.connect(`${name}@${name}`);
    const wire = await app.dials();
    await wire.admit(native("1", { isGateway: true, ...announced }));
    await connecting;
    await advance(1);
    wire.answer(requestsTo(wire, "NApp.heartbeat")[0]);
    wires.push(Object.assign(wire, { name: "peer", ownName: name }));
  }
  const reach = (info = native("1")) => {
    const reaching = app.reach("peer");
    wires[0].answer(introductions(wires[0]).at(-1), info);
    return reaching;
  };
  return { app, wires, wire: wires[0], handled, advance, reach };
}
