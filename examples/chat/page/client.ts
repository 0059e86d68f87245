import { connect } from "nacp/client";

import { Chat } from "./chat";

export const connection = connect("chat@/nacp", { singleton: true });
export const chat = Chat(connection);

/** Logs in or out, and connects again with the resulting session. */
export async function changeSession(path: "/login" | "/logout", body = {}) {
  const response = await fetch(path, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
  if (!response.ok) throw new Error([400, 403].includes(response.status) ? await response.text() : "The server has failed.");
  connection.reauthenticate();
}
