/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The form that asks for a token, and the header's control that signs out.

import { useState } from "hono/jsx/dom";
import { storedToken, storeToken } from "./client.ts";
import type { Live } from "./live.ts";
import { useAutofocus } from "./ui.tsx";
import { confirmDiscard } from "./unsaved_edit.ts";

export function TokenForm({ live }: { live: Live }) {
  const [token, setToken] = useState("");
  const had = storedToken() !== "";
  const ref = useAutofocus<HTMLFormElement>();
  return (
    <main>
      <form
        class="card token"
        ref={ref}
        onSubmit={(event: Event) => {
          event.preventDefault();
          storeToken(token.trim());
          live.restart();
        }}
      >
        <h2>This cluster requires a token</h2>
        <p class="dim">
          Viewing needs the read role, editing keys needs write, and cluster operations need admin.
          The token is stored only in this tab, until it is closed.
        </p>
        {had ? <p class="failure" role="alert">{live.reason}</p> : null}
        <label>
          Token
          <input
            id="token"
            type="password"
            autocomplete="off"
            autofocus
            value={token}
            onInput={(event: Event) => setToken((event.target as HTMLInputElement).value)}
          />
        </label>
        <div class="actions">
          <button type="submit" class="primary" disabled={token.trim() === ""}>Continue</button>
        </div>
      </form>
    </main>
  );
}

/** Names the tab's token, if it has one. Signing out reloads the page, which drops all its data. */
export function SignOut({ live }: { live: Live }) {
  if (storedToken() === "") return null;
  const name = live.connection === "refused" ? undefined : live.tokenName;
  const signOut = () => {
    if (!confirmDiscard()) return;
    storeToken("");
    location.reload();
  };
  return (
    <span class="signed-in">
      {name !== undefined && <span title={`Signed in with the token ${name}`}>{name}</span>}
      <button type="button" onClick={signOut}>Sign out</button>
    </span>
  );
}
