// Asks the user before unsaved changes are discarded.

import { useLayoutEffect } from "./ui.js";

let unsaved = false;

addEventListener("beforeunload", (e) => void (unsaved && e.preventDefault()));

/** Reports whether the page may be closed. If it has unsaved changes, the user decides. */
export const confirmLeave = () => !unsaved || confirm("Discard your unsaved changes?");

/**
 * Declares whether the page has unsaved changes. Returns a function to call after saving them.
 * @param {boolean} changed
 */
export function useUnsavedChanges(changed) {
  const clear = () => void (unsaved = false);
  useLayoutEffect(() => {
    unsaved = changed;
    return clear;
  }, [changed]);
  return clear;
}
