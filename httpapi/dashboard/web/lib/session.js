// Who looks at the page, what they may do, and in which namespace.

import { computed, effect, recall, remember, signal } from "./ui.js";
import { get, namespace, refused, send } from "./api.js";

/** @typedef {{signed_in: boolean, name?: string, permissions: string[], version: string}} Session */

/** What the node says; null until it has. */
export const session = signal(/** @type {Session | null} */ (null));

/** Why the session isn't known; null when it is. */
export const unreachable = signal(/** @type {Error | null} */ (null));

export const mustSignIn = computed(() => session.value !== null && !session.value.signed_in);

/**
 * Whether a permission is there: view, submit, operate, admin. What may not be done is not offered.
 * @param {string} [permission]
 */
export const may = (permission) => !permission || !!session.value?.permissions.includes(permission);

export async function begin() {
  namespace.value = recall("namespace", "default");
  effect(() => remember("namespace", namespace.value));
  let seen = refused.value;
  effect(() => {
    if (refused.value !== seen) void who();
    seen = refused.value;
  });
  await who();
}

/** Asks the node who this is; again and again while it can't be reached. */
async function who() {
  try {
    session.value = await get("/dashboard/session");
    unreachable.value = null;
  } catch (err) {
    unreachable.value = /** @type {Error} */ (err);
    if (!session.value) setTimeout(who, 2000);
  }
}

/** @param {string} token */
export async function signIn(token) {
  session.value = await send({ method: "PUT", path: "/dashboard/session", body: { token } });
  await who(); // the cookie may have been refused
  if (mustSignIn.value) throw new Error("The browser has not kept the cookie. Reach the node by https.");
}

export async function signOut() {
  await send({ method: "DELETE", path: "/dashboard/session" });
  await who();
}
