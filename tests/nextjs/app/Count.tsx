"use client";
import { useWatch } from "nacp/react";
import { notes } from "./client";

export function Count() {
  const { value } = useWatch(() => notes.count(), []);
  return <output>{value ?? "…"}</output>;
}
