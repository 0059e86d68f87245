import { resume } from "nacp/client";
import { useStream } from "nacp/react";
import { useState } from "react";

import type { Entry, Token } from "./chat";
import { chat } from "./client";
import { useAction } from "./useAction";

export function Answer({ entry }: { entry: Entry }) {
  const { id, question, is_stopped, lapsed_at } = entry;
  const { text, isDone, error } = useText(id);
  const stopping = useAction();

  // Starts the answer again if its producer has died. A server retains each key's outcome, also a failure, so each try has a new key.
  const restart = useStream(() => (lapsed_at ? chat.ask({ id, question }, { key: crypto.randomUUID() }) : undefined), [id, lapsed_at]);

  const problem = error?.message ?? restart.error?.message ?? stopping.error;
  return (
    <article id={id} aria-busy={!isDone}>
      <p className="question">{question}</p>
      <p className="answer">{text}</p>
      {problem && <p role="alert">{problem}</p>}
      {!isDone && <button disabled={stopping.isPending} onClick={() => stopping.run(() => chat.stop({ id }))}>Stop</button>}
      {isDone && is_stopped && <p className="muted">Stopped</p>}
    </article>
  );
}

/** Reads an answer through any interruption. If it has started again, this discards the text and reads the new one. */
function useText(id: string) {
  const [attempt, setAttempt] = useState(0);
  const { items, isDone, error } = useStream(() => resume((last?: Token) => chat.answer({ id, after: last?.cursor })), [id, attempt]);
  if (chat.answer.isError(error) && error.value === "Restarted") setAttempt(attempt + 1);
  return { text: items.map((token) => token.text).join(""), isDone, error };
}
