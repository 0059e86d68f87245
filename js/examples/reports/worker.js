// @ts-check
// Renders reports for a hub: `node worker.js HUB`. Run any number of these.

import { setTimeout as sleep } from "node:timers/promises";

import { NApp } from "nacp";

const app = new NApp();
app.job("report", async function* ({ user, pages }, { lastCheckpoint = 0, checkpoint, log }) {
  for (let page = lastCheckpoint + 1; page <= pages; page++) {
    await sleep(100); // Stands in for the real work.
    log(`rendered page ${page}\n`);
    await checkpoint(page);
    yield { done: page, total: pages };
  }
  return `${pages} pages for ${user}`;
}, { atMost: 2 });

await app.connect(process.argv[2]);
process.once("SIGTERM", () => app.drain());
