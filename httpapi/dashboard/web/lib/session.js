// The user's session.

import { computed, effect, signal } from "./ui.js";
import { get, request, send, unauthorizedCount } from "./api.js";
import { backupTime, now } from "./format.js";
import { toastError } from "./toast.js";

/** @import { Session } from "./routes.js" */

/** The current session, or null until it has loaded. */
export const session = signal(/** @type {Session | null} */ (null));

/** The error from the last attempt to load the session, or null if it succeeded. */
export const sessionError = signal(/** @type {Error | null} */ (null));

export const mustSignIn = computed(() => session.value !== null && !session.value.signed_in);

export async function initSession() {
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
    session.value = await get("/dashboard/session");
    if (session.value?.backup_time) now.value = backupTime.value = Date.parse(session.value.backup_time);
    sessionError.value = null;
  } catch (err) {
    sessionError.value = /** @type {Error} */ (err);
    if (!session.value) setTimeout(loadSession, 2000);
  }
}

/** @param {string} token */
export async function signIn(token) {
  session.value = await send(request("PUT", "/dashboard/session", { body: { token } }));
  await loadSession(); // check that the browser accepted the cookie
  if (mustSignIn.value) throw new Error("The browser rejected the session cookie. Connect to the node over HTTPS.");
}

export async function signOut() {
  await send(request("DELETE", "/dashboard/session")).catch((err) => toastError(err, "Sign out"));
  await loadSession();
}
