import type { SubmitEvent } from "react";

import { changeSession } from "./client";
import { useAction } from "./useAction";

export function Login() {
  const login = useAction();
  function submit(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault();
    const fields = Object.fromEntries(new FormData(event.currentTarget));
    login.run(() => changeSession("/login", fields));
  }
  return (
    <form className="centre login" onSubmit={submit}>
      <h1>nacp chat</h1>
      <p className="muted">A new name creates an account.</p>
      <label>Name <input name="name" autoComplete="username" maxLength={32} required autoFocus /></label>
      <label>
        Password <input name="password" type="password" autoComplete="current-password" minLength={8} maxLength={128} required />
      </label>
      {login.error && <p role="alert">{login.error}</p>}
      <button className="primary" disabled={login.isPending}>Log in</button>
    </form>
  );
}
