// Keeps the route during single sign-on. The identity provider always returns to the start page at
// one address, which may belong to another node. Session storage is separate for each address, so a
// sign-in first opens the dashboard at that address, with the query "?sso", and saves the route there.

/** @import { Session } from "./routes.js" */

const storageKey = "orrery.sso-route";

/**
 * Returns the URL that starts single sign-on and ends on the given page.
 * @param {string} ssoUrl  The session's sso_url.
 * @param {string} hash  A URL returned by link.
 */
export const ssoLink = (ssoUrl, hash) => new URL("../?sso" + hash, ssoUrl).href;

/**
 * Saves the route and continues to the identity provider, if the page was opened through ssoLink.
 * @param {Session | null} session
 */
export function continueSso(session) {
  if (location.search !== "?sso") return;
  history.replaceState(history.state, "", location.pathname + location.hash);
  if (!session?.sso_url || session.signed_in) return;
  try {
    sessionStorage.setItem(storageKey, location.hash);
  } catch {
    // Session storage is unavailable, so the sign-in ends on the start page.
  }
  location.replace(session.sso_url);
}

/** Puts the saved route back in the address bar, unless the address already has a route. */
export function restoreSsoRoute() {
  try {
    const hash = sessionStorage.getItem(storageKey);
    sessionStorage.removeItem(storageKey);
    if (hash && !location.hash) history.replaceState(null, "", hash);
  } catch {
    // Session storage is unavailable.
  }
}
