// @ts-check
// Serves a page on which each user follows their own report: `node backend.js HUB USER…`. Prints a sign-in link for each user.

import { randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";

import { NApp } from "nacp";

const [target, ...users] = process.argv.slice(2);
/** Stands in for the site's session store: the user of each token. */
const sessions = new Map(users.map((user) => [String(randomUUID()), user]));

/** @param {string} app A page's app id, `USER/TAB`. */
const userOf = (app) => app.split("/")[0];

const hub = await new NApp().connect(target);
const backend = new NApp("backend", {
  admit: (app, token) => sessions.get(String(token)) === userOf(app),
  jobs: {
    // The key comes from the authenticated app id, so a page cannot name another user's job.
    async *myReport(_, { caller }) {
      const user = userOf(caller);
      const job = hub.run("report", { user, pages: 50 }, { key: user });
      yield* job;
      return job.response();
    },
  },
});
const address = await backend.listen("ws://127.0.0.1:0");

const page = (await readFile(new URL("index.html", import.meta.url), "utf8")).replace("ADDRESS", address);
const server = createServer(async ({ url = "" }, response) => {
  if (url === "/") return response.setHeader("content-type", "text/html").end(page);
  const [, file] = /^\/nacp\/(nacp\.js|src\/\w+\/\w+\.js)$/.exec(url) ?? [];
  const script = file && (await readFile(new URL(file, import.meta.resolve("nacp"))).catch(() => undefined));
  return response.writeHead(script ? 200 : 404, { "content-type": "text/javascript" }).end(script);
});
server.listen(0, "127.0.0.1", () => {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  for (const [token, user] of sessions) console.log(`http://127.0.0.1:${port}/#${new URLSearchParams({ user, token })}`);
});
