// Loopback ports for listeners that restart.

import { once } from "node:events";
import { connect, createServer } from "node:net";

/**
 * Returns an address that refuses connections unless the test listens on it. An idle connection from its port keeps the system from
 * giving that to anyone else until this process exits. A listener can share it, because both sockets have `SO_REUSEADDR`.
 */
export async function reservedAddress() {
  const host = "127.0.0.1";
  const server = createServer((socket) => socket.unref());
  await once(server.listen(0, host), "listening");
  const holder = connect({ host, port: server.address().port, localAddress: host });
  await Promise.all([once(holder, "connect"), once(server, "connection")]);
  server.close();
  return `${host}:${holder.unref().localPort}`;
}
