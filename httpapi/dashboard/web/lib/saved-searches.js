// Saved searches, which are named job filters kept in the browser's local storage.

import { loadPreference, savePreference, signal } from "./ui.js";

/** @typedef {{name: string, filter: string}} Search */

export const savedSearches = signal(/** @type {Search[]} */ (loadPreference("jobs.searches", [])));

/** @param {Search[]} next */
export function storeSearches(next) {
  savedSearches.value = next;
  savePreference("jobs.searches", next);
}
