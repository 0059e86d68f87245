"use client";
import { QueryClient, QueryClientProvider } from "@tanstack/react-query";
import { useUser } from "nacp/react";
import { type ReactNode, useState } from "react";
import { connection } from "./client";

export function Queries({ children }: { children: ReactNode }) {
  const user = useUser(connection);
  return user !== undefined && <Cache key={user}>{children}</Cache>;
}

function Cache({ children }: { children: ReactNode }) {
  const [client] = useState(() => new QueryClient());
  return <QueryClientProvider client={client}>{children}</QueryClientProvider>;
}
