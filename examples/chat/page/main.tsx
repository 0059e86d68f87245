import { useConnectionState, useUser } from "nacp/react";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";

import { connection } from "./client";
import { Conversation } from "./Conversation";
import { Login } from "./Login";

function App() {
  const state = useConnectionState(connection);
  const user = useUser(connection);
  return (
    <>
      {state === "offline" && <p className="banner" role="status">Offline. The page continues when the connection returns.</p>}
      {state === "closed" && <p className="banner" role="status">Disconnected. Reload the page.</p>}
      {/* The key discards all that the previous user has seen or typed. */}
      {user ? <Conversation key={user} /> : state === "unauthorized" ? <Login /> : <p className="centre muted">Connecting…</p>}
    </>
  );
}

createRoot(document.getElementById("app")!).render(<StrictMode><App /></StrictMode>);
