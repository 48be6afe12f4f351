// The signed-in user's roles. Pages use them to hide what the user may not do.

import { batch, effect, signal, untracked } from "./ui.js";
import { get, namespace } from "./api.js";
import { onChanges } from "./changes.js";
import { grantingBindings, isAllowed } from "./roles.js";
import { session } from "./session.js";

/** @typedef {import("./roles.js").Target} Target */

/** The user's identity and role bindings, or null until they have loaded. */
export const principal = signal(/** @type {import("./roles.js").Principal | null} */ (null));

/** The error from the last attempt to load the roles, or null if it succeeded. */
export const principalError = signal(/** @type {Error | null} */ (null));

/**
 * Reports whether the user has a permission, such as "view" or "operate", for a target in the
 * selected namespace.
 * @param {string} [permission]
 * @param {Target} [target]
 */
export const hasPermission = (permission, target = {}) =>
  !permission || (!!principal.value && isAllowed(principal.value, permission, namespace.value, target));

/**
 * @param {{queue: string, type: string, created_by?: string}} job
 * @returns {Target}
 */
export const jobTarget = (job) => ({ queue: job.queue, type: job.type, creator: job.created_by ?? "" });

/**
 * @param {{workflow: string, created_by?: string}} run
 * @returns {Target}
 */
export const runTarget = (run) => ({ workflow: run.workflow, creator: run.created_by ?? "" });

/**
 * Returns the filter with which the list of jobs or runs opens. A narrowed role may use these lists
 * only with a filter that the role covers.
 * @param {"jobs" | "runs"} list
 */
export function initialFilter(list) {
  if (!principal.value || hasPermission("view")) return "";
  const exact = (/** @type {string[]} */ patterns = []) => patterns.filter((p) => !p.endsWith("*"));
  const filters = grantingBindings(principal.value, "view", namespace.value, { part: true }).map((b) =>
    Object.entries(
      list === "jobs" ? { queue: exact(b.queues), type: exact(b.types) } : { workflow: exact(b.workflows).slice(0, 1) },
    )
      .filter(([, names]) => names.length)
      .map(([term, names]) => `${term}=${names.join(",")}`)
      .join(" "),
  );
  return filters.find(Boolean) ?? "";
}

let latestLoad = 0;

/** Loads the roles, and selects another namespace if the user may not view the selected one. */
async function loadPrincipal() {
  const load = ++latestLoad;
  try {
    /** @type {import("./roles.js").Principal} */
    const loaded = await get("/v1/auth/whoami");
    if (load !== latestLoad) return;
    const mayView = (/** @type {string} */ name) => isAllowed(loaded, "view", name, { part: true });
    batch(() => {
      if (!mayView(namespace.value))
        namespace.value = loaded.roles.map((b) => b.namespace).find(mayView) ?? namespace.value;
      if (JSON.stringify(loaded) !== JSON.stringify(principal.value)) principal.value = loaded;
      principalError.value = null;
    });
  } catch (err) {
    if (load !== latestLoad) return;
    principalError.value = /** @type {Error} */ (err);
    if (!principal.value) setTimeout(() => load === latestLoad && loadPrincipal(), 2000);
  }
}

/** Keeps `principal` up to date while the user is signed in. */
export function trackPrincipal() {
  effect(() => {
    if (session.value?.signed_in) return void untracked(loadPrincipal);
    latestLoad++;
    principal.value = null;
  });
  // A change of roles ends the user's streams. The change stream sets `all` when it has reconnected.
  onChanges((c) => c.all && session.value?.signed_in && void loadPrincipal());
}
