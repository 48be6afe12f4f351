// Who looks at the page, what they may do, and in which namespace.

import { computed, effect, loadPreference, savePreference, signal } from "./ui.js";
import { get, namespace, unauthorizedCount, send } from "./api.js";

/** @typedef {{signed_in: boolean, name?: string, permissions: string[], version: string}} Session */

/** What the node says; null until it has. */
export const session = signal(/** @type {Session | null} */ (null));

/** Why the session isn't known; null when it is. */
export const sessionError = signal(/** @type {Error | null} */ (null));

export const mustSignIn = computed(() => session.value !== null && !session.value.signed_in);

/**
 * Whether a permission is there: view, submit, operate, admin. What may not be done is not offered.
 * @param {string} [permission]
 */
export const hasPermission = (permission) => !permission || !!session.value?.permissions.includes(permission);

export async function initSession() {
  namespace.value = loadPreference("namespace", "default");
  effect(() => savePreference("namespace", namespace.value));
  let seen = unauthorizedCount.value;
  effect(() => {
    if (unauthorizedCount.value !== seen) void loadSession();
    seen = unauthorizedCount.value;
  });
  await loadSession();
}

/** Asks the node who this is; again and again while it can't be reached. */
async function loadSession() {
  try {
    session.value = await get("/dashboard/session");
    sessionError.value = null;
  } catch (err) {
    sessionError.value = /** @type {Error} */ (err);
    if (!session.value) setTimeout(loadSession, 2000);
  }
}

/** @param {string} token */
export async function signIn(token) {
  session.value = await send({ method: "PUT", path: "/dashboard/session", body: { token } });
  await loadSession(); // the cookie may have been refused
  if (mustSignIn.value) throw new Error("The browser has not kept the cookie. Reach the node by https.");
}

export async function signOut() {
  await send({ method: "DELETE", path: "/dashboard/session" });
  await loadSession();
}
