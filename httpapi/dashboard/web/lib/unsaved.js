// Asks the user before unsaved changes or a running call are discarded.

import { useLayoutEffect, useRef } from "./ui.js";

const discardQuestion = "Discard your unsaved changes?";

/** @typedef {{isActive: boolean, question: string}} Guard  It is active while leaving the page would lose something. */

const guards = /** @type {Set<Guard>} */ (new Set());

const questions = () => new Set([...guards].filter((guard) => guard.isActive).map((guard) => guard.question));

addEventListener("beforeunload", (e) => void (questions().size && e.preventDefault()));

/** Reports whether the page may be closed. If it has unsaved changes, the user decides. */
export const confirmLeave = () => !questions().size || confirm([...questions()].join("\n"));

/** Lets the page close without a question. */
export const allowLeave = () => guards.forEach((guard) => (guard.isActive = false));

/**
 * Returns a guard for a form to activate on an input event. That does not render the form again, which would reset a
 * checkbox or a list before its change event.
 * @returns {Guard}
 */
export function useGuard(question = discardQuestion) {
  const guard = useRef({ isActive: false, question }).current;
  useLayoutEffect(() => {
    guards.add(guard);
    return () => void guards.delete(guard);
  }, []);
  return guard;
}

/**
 * Declares whether a component has unsaved changes. Dialogs and useForm do so for what the user enters. The leave
 * option of useForm does not ask.
 * @param {boolean} changed
 */
export function useUnsavedChanges(changed, question = discardQuestion) {
  const guard = useGuard(question);
  useLayoutEffect(() => void (guard.isActive = changed), [changed]);
}
