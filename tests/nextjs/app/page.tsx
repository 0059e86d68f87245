import { connect } from "nacp/client";
import { headers } from "next/headers";
import { Count } from "./Count";
import { Notes } from "./notes";

export default async function Page() {
  const cookie = (await headers()).get("cookie") ?? "";
  const connection = connect(`notes@${process.env.NOTES_URL}/nacp`, { httpHeaders: { cookie } });
  const list = await Notes(connection).list({}, { timeout: 5000 })
    .catch((error) => (connection.state === "unauthorized" ? undefined : Promise.reject(error)))
    .finally(() => void connection.close());
  if (!list) return <h1>Please log in</h1>;
  return <main><h1>{list[0] ?? "No notes"}</h1><Count /></main>;
}
