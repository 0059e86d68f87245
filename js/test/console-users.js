// A hub with a policy and several users, and what they do in its console.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { visitConsole } from "./browser.js";
import { hub, member, tempFolder } from "./network.js";

const EVERYTHING = 'run = ["*"]\nwatch = ["*"]\ncontrol = ["*"]';
const RIGHTS = {
  "admin/*": EVERYTHING,
  operator: EVERYTHING,
  viewer: 'watch = ["train"]',
  trainer: 'watch = ["export"]\ncontrol = ["train"]',
  ann: 'run = ["*"]',
  bob: 'run = ["*"]',
  worker: 'offer = ["*"]',
};

/** Starts the hub. `login` returns a user's link, `open` a user's console, and `work` adds a worker for `train`. */
export async function hubWithUsers(t) {
  const folder = await tempFolder(t);
  const secretOf = (user) => join(folder, `${user.replace("/*", "")}.secret`);
  const tables = Object.entries(RIGHTS).map(([user, rights]) => `[apps."${user}"]\nsecret-file = '${secretOf(user)}'\n${rights}\n`);
  await Promise.all(Object.keys(RIGHTS).map((user) => writeFile(secretOf(user), `secret of ${user}`, { mode: 0o600 })));
  await writeFile(join(folder, "hub.toml"), `[hub.jobs.train]\n[hub.jobs.export]\n[apps."*"]\nrun = []\n${tables.join("")}`);
  const server = await hub(t, join(folder, "hub.toml"));
  const credentials = (user) => ["--as", user, "--auth-file", secretOf(user)];
  return {
    ...server,
    credentials,
    login: async (user) => (await member(t, undefined, user, { auth: `secret of ${user}` })).connect(server.target),
    open: (user) => visitConsole(t, server.target, ...credentials(user)),
    work: async (handler, atMost) => (await member(t, server.target, "worker", { auth: "secret of worker" })).job("train", handler, { atMost }),
  };
}

/** Aborts the job of a row, and returns the label of the confirmation. That expires, so both clicks are in one task of the page. */
export function abort(row) {
  return row.getByRole("button", { name: "Abort" }).evaluate((button) => {
    button.click();
    const label = button.textContent;
    button.click();
    return label;
  });
}

/** Resolves with the key of the job whose row has the focus, and the label of its button that has it. */
export function focusOf(page) {
  return page.evaluate(() => {
    const { activeElement } = globalThis.document;
    return [activeElement.closest("li")?.querySelector(".key")?.textContent, activeElement.closest("button")?.textContent];
  });
}
