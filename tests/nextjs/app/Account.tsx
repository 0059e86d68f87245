"use client";
import { useRouter } from "next/navigation";
import { connection } from "./client";

/** Stands in for the end of a login, which has changed the cookie. */
export function Account() {
  const router = useRouter();
  function reauthenticate() {
    connection.reauthenticate();
    router.refresh();
  }
  return <button onClick={reauthenticate}>Reauthenticate</button>;
}
