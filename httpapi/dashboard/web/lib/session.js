// The user's session.

import { computed, effect, signal } from "./ui.js";
import { get, request, retryDelay, send, unauthorizedCount } from "./api.js";
import { backupTime, now } from "./format.js";
import { toastError } from "./toast.js";
import { allowLeave } from "./unsaved.js";

/** @import { Session } from "./routes.js" */

/** The current session, or null until it has loaded. */
export const session = signal(/** @type {Session | null} */ (null));

/** The error from the last attempt to load the session, or null if it succeeded. */
export const sessionError = signal(/** @type {Error | null} */ (null));

export const mustSignIn = computed(() => session.value !== null && !session.value.signed_in);

/** The tabs of a browser share one cookie, so they notify each other when it changes. */
const otherTabs = new BroadcastChannel("orrery.session");

/** True if this page was loaded because a session had expired or was revoked. */
export const sessionWasLost = history.state?.sessionWasLost === true;

/** Why the cluster could not end the session that the user signed out of before this page was loaded, or "". */
export const signOutError = String(history.state?.signOutError ?? "");

let isDiscarded = false;

/** Set while the user signs out. */
let signingOut = /** @type {{error: string} | null} */ (null);

/**
 * Loads the page again, so that no dialog, message, cached response or pending retry passes to the next user.
 * Until then the page is blank.
 */
export function discardPage() {
  if (isDiscarded) return; // a later response must not replace the message for the next page
  isDiscarded = true;
  history.replaceState({ ...history.state, sessionWasLost: !signingOut, signOutError: signingOut?.error }, "");
  allowLeave();
  document.body.replaceChildren();
  location.reload();
}

export async function initSession() {
  otherTabs.onmessage = loadSession;
  let seen = unauthorizedCount.value;
  effect(() => {
    if (unauthorizedCount.value !== seen) void loadSession();
    seen = unauthorizedCount.value;
  });
  await loadSession();
}

/**
 * Loads the session from the node. If the request fails and no session has been loaded yet, this
 * function tries again after two seconds.
 */
async function loadSession() {
  try {
    const loaded = await get("/dashboard/session");
    if (session.value?.signed_in && (!loaded.signed_in || loaded.name !== session.value.name)) return discardPage();
    session.value = loaded;
    if (session.value?.backup_time) now.value = backupTime.value = Date.parse(session.value.backup_time);
    sessionError.value = null;
  } catch (err) {
    sessionError.value = /** @type {Error} */ (err);
    if (!session.value) setTimeout(loadSession, retryDelay(err, 2000));
  }
}

/** @param {string} token */
export async function signIn(token) {
  await send(request("PUT", "/dashboard/session", { body: { token } }));
  otherTabs.postMessage(null);
  await loadSession(); // check that the browser accepted the cookie
  if (sessionError.value) throw sessionError.value;
  if (mustSignIn.value) throw new Error("The browser rejected the session cookie. Connect to the node over HTTPS.");
}

export async function signOut() {
  const attempt = { error: "" };
  signingOut = attempt;
  await send(request("DELETE", "/dashboard/session")).catch((err) => {
    // The node clears the cookie even if it cannot end the session. The page then reloads, and the toast is lost.
    attempt.error = err.message;
    toastError(err, "Sign out");
  });
  otherTabs.postMessage(null);
  await loadSession();
  signingOut = null;
}
