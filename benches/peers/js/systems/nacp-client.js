import { NApp } from "../../../../js/nacp.js";

/**
 * @param {string} address
 * @returns {Promise<import("../cells.js").Client>}
 */
export async function connect(address) {
  const app = new NApp();
  const link = await app.connect(`server@${address}`);
  return {
    call: (name, argument) => link.request(name, argument),
    job: (order, onprogress) => follow(link.run("work", order), onprogress),
    subscribe: async (onevent) => void read(await link.subscribe("tick"), onevent),
    download: (order, onitem) => follow(link.stream("download", order), onitem),
    upload: (file) => link.stream("upload", {}, { input: file }).response(),
    async watch(onvalue) {
      const watch = link.watch("value");
      await watch.recv();
      // It fails when the app closes.
      read(watch, onvalue).catch(() => {});
    },
    close: () => app.close(),
  };
}

/** @type {(items: AsyncIterable<unknown>, onitem: (item: unknown) => void) => Promise<void>} */
async function read(items, onitem) {
  for await (const item of items) onitem(item);
}

/** @type {(job: AsyncIterable<unknown> & { response(): Promise<unknown> }, onitem: () => void) => Promise<unknown>} */
async function follow(job, onitem) {
  await read(job, onitem);
  return job.response();
}
