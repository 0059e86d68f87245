import type { ReactNode } from "react";
import { Account } from "./Account";
import { Editor } from "./Editor";
import { Queries } from "./Queries";

export default function Layout({ children }: { children: ReactNode }) {
  return (
    <html lang="en">
      <body>
        {children}
        <Queries><Editor /></Queries>
        <Account />
      </body>
    </html>
  );
}
