import { io } from "socket.io-client";

/** An upload has so many chunks of this size in flight. A message may have 1 MB by default. */
const [CHUNKS, CHUNK] = [4, 256 << 10];

/**
 * @param {string} address
 * @returns {Promise<import("../cells.js").Client>}
 */
export async function connect(address) {
  const socket = io(address, { transports: ["websocket"], forceNew: true });
  await new Promise((resolve, reject) => socket.once("connect", () => resolve(undefined)).once("connect_error", reject));
  const jobs = new Map();
  let nextId = 0;
  socket.on("progress", (id) => jobs.get(id)());
  return {
    call: (name, argument) => socket.emitWithAck(name, argument),
    async job(order, onprogress) {
      const id = nextId++;
      jobs.set(id, onprogress);
      await socket.emitWithAck("work", id, order);
      jobs.delete(id);
    },
    subscribe: async (onevent) => socket.on("tick", onevent),
    async download(order, onitem) {
      socket.on("item", (_, acknowledge) => (onitem(), acknowledge?.()));
      await socket.emitWithAck("download", order);
      socket.off("item");
    },
    async upload(file) {
      let [offset, size] = [0, 0];
      await Promise.all(Array.from({ length: CHUNKS }, async () => {
        while (offset < file.size) {
          const length = await socket.emitWithAck("chunk", await file.slice(offset, (offset += CHUNK)).arrayBuffer());
          size += length;
        }
      }));
      return size;
    },
    watch: async (onvalue) => socket.on("value", onvalue),
    close: () => socket.close(),
  };
}
