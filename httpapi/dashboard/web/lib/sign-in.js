// The sign-in page, which prompts for a token and offers single sign-on.

import { html, useState } from "./ui.js";
import { session, sessionWasLost, signIn, signOutError } from "./session.js";
import { currentRoute, link } from "./router.js";
import { ssoLink } from "./sso.js";

/** @import { FieldEvent } from "./ui.js" */

export function SignIn() {
  const [token, setToken] = useState("");
  const [error, setError] = useState(/** @type {Error | null} */ (null));
  const [busy, setBusy] = useState(false);
  const submit = async (/** @type {Event} */ e) => {
    e.preventDefault();
    setBusy(true);
    try {
      await signIn(token);
    } catch (err) {
      setError(/** @type {Error} */ (err));
    }
    setBusy(false);
  };
  const { path, query } = currentRoute.value;
  const hint = session.value?.backup_time
    ? 'Use the token that "orrery backup open" printed.'
    : "Use a token from an administrator or from the node's --token-file.";
  return html`<main class="sign-in">
    <form class="card" onSubmit=${submit}>
      <h1>Orrery</h1>
      ${sessionWasLost && html`<p role="status">Your session has expired, was revoked or was signed out in another tab.</p>`}
      ${signOutError && html`<p class="wrong" role="alert">This browser is signed out, but the cluster could not end the session (${signOutError}). The session stays valid until it expires. To end it, sign in and revoke it under Tokens.</p>`}
      ${session.value?.sso_url && html`<a class="button" href=${ssoLink(session.value.sso_url, link(path, query))}>Sign in with SSO</a>`}
      <div class="field">
        <label for="token">Token</label>
        <input
          id="token"
          type="password"
          autocomplete="current-password"
          required
          autofocus
          aria-invalid=${!!error}
          aria-describedby="token-about"
          value=${token}
          onInput=${(/** @type {FieldEvent} */ e) => setToken(e.target.value)}
        />
        <small id="token-about">${hint}</small>
      </div>
      ${error && html`<p class="wrong" role="alert">${error.message}</p>`}
      ${!isSecureContext && html`<p class="wrong">This connection is not encrypted. Others on the network could read your token.</p>`}
      <button class="primary" disabled=${busy}>Sign in</button>
    </form>
  </main>`;
}
