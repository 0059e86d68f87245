import { useWatch } from "nacp/react";
import { type SubmitEvent, useState } from "react";

import { Answer } from "./Answer";
import { changeSession, chat } from "./client";
import { useAction } from "./useAction";

export function Conversation() {
  const { value: history, error } = useWatch(() => chat.history(), []);
  const logout = useAction();
  const problem = error?.message ?? logout.error;
  return (
    <>
      <header>
        <h1>nacp chat</h1>
        <span className="muted">{history?.name}</span>
        <button onClick={() => logout.run(() => changeSession("/logout"))}>Log out</button>
      </header>
      {problem && <p className="banner" role="alert">{problem}</p>}
      <main>
        {history?.entries.length === 0 && (
          <div className="centre">
            <h2>Ask anything</h2>
            <p className="muted">Then reload the page, open a second tab or restart the server while the answer is being written.</p>
          </div>
        )}
        <div>{history?.entries.toReversed().map((entry) => <Answer key={entry.id} entry={entry} />)}</div>
      </main>
      <Composer />
    </>
  );
}

function Composer() {
  const [question, setQuestion] = useState("");
  const asking = useAction();
  function submit(event: SubmitEvent) {
    event.preventDefault();
    asking.run(async () => {
      const id = crypto.randomUUID();
      await chat.ask({ id, question }, { key: id }).response();
      setQuestion("");
    });
  }
  return (
    <form className="composer" onSubmit={submit}>
      {asking.error && <p role="alert">Not sent: {asking.error}</p>}
      <input
        aria-label="Question" placeholder="Tides, in 300 words" maxLength={1000} autoFocus
        value={question} onChange={(event) => setQuestion(event.target.value)} readOnly={asking.isPending}
      />
      <button className="primary" disabled={asking.isPending || !question.trim()}>{asking.isPending ? "Sending…" : "Ask"}</button>
      <p className="muted">A generator of random phrases stands in for a model.</p>
    </form>
  );
}
