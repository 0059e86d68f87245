// Opens pages in a browser, served as whoever installs the package does it.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";

import { browser } from "./browser.js";

const root = new URL("../", import.meta.url);

/** Shows a page to `look`, which gets it as playwright does. */
export async function open(html, look) {
  const server = createServer(async ({ url }, response) => {
    const [, file] = /^\/node_modules\/nacp\/(\w+\.js|src\/\w+\/[\w-]+\.js)$/.exec(url) ?? [];
    response.setHeader("content-type", file ? "text/javascript" : "text/html");
    response.end(file ? await readFile(new URL(file, root)) : html);
  });
  await once(server.listen(0, "localhost"), "listening");
  await visit(`http://localhost:${server.address().port}/`, look).finally(() => server.close());
}

/** Opens a URL, and passes the playwright page to `look`. */
export async function visit(url, look) {
  const page = await browser.newPage();
  try {
    await page.goto(url);
    await look(page);
  } finally {
    await page.close();
  }
}
