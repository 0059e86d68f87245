import type { NextConfig } from "next";

export default {
  rewrites: async () => [{ source: "/nacp", destination: `${process.env.NOTES_URL}/nacp` }],
} satisfies NextConfig;
