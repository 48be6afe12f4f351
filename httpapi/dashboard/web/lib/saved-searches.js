// Saved searches, which are named job filters. The browser's local storage has a separate list for each user.

import { effect, loadPreference, savePreference, signal } from "./ui.js";
import { session } from "./session.js";

/** @typedef {{name: string, filter: string}} Search */

export const savedSearches = signal(/** @type {Search[]} */ ([]));

const anonymousKey = "jobs.searches";
const storageKey = () => (session.value?.name ? `${anonymousKey}.${session.value.name}` : anonymousKey);

effect(() => {
  if (!session.value?.signed_in) return;
  // The searches that belong to nobody pass to the first user who signs in.
  const searches = loadPreference(storageKey(), loadPreference(anonymousKey, /** @type {Search[]} */ ([])));
  savePreference(anonymousKey, []);
  storeSearches(searches);
});

/** @param {Search[]} next */
export function storeSearches(next) {
  savedSearches.value = next;
  savePreference(storageKey(), next);
}
