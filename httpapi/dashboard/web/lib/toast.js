// Toast notifications. A toast reports a result, an error or progress. It can also offer an action,
// such as Undo.

import { html, signal } from "./ui.js";
import { Icon } from "./icons.js";

/** @import { Children } from "./ui.js" */

/**
 * @typedef {object} Toast
 * @property {Children} text
 * @property {"done" | "error" | "busy"} [kind]
 * @property {Children} [detail]
 * @property {import("./api.js").Problem["hintParts"]} [hintParts]
 * @property {number} [progress]  The completed fraction, from 0 to 1.
 * @property {{label: string, run: () => void}} [action]  An optional button, such as Undo, Stop or View.
 */

const toasts = signal(/** @type {{id: number, toast: Toast}[]} */ ([]));
let lastToastId = 0;

/**
 * Shows a toast, and returns a function that updates it. Pass new content to that function to
 * replace the toast's content. Pass null to remove the toast.
 * @param {Toast} toast
 */
export function toast(toast) {
  const id = ++lastToastId;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const change = (/** @type {Toast | null} */ next) => {
    clearTimeout(timer);
    const others = toasts.value.filter((t) => t.id !== id);
    toasts.value = next ? [...others, { id, toast: next }].sort((a, b) => a.id - b.id).slice(-5) : others;
    // Only success toasts disappear after a timeout. An error or progress toast stays until it is
    // dismissed or replaced.
    if (next && (next.kind ?? "done") === "done") timer = setTimeout(() => change(null), next.action ? 10_000 : 5000);
  };
  change(toast);
  return change;
}

/**
 * Shows an error as a toast.
 * @param {unknown} err
 * @param {string} [actionName]  The name of the action that failed.
 */
export function toastError(err, actionName) {
  const p = /** @type {import("./api.js").Problem} */ (err);
  toast({
    kind: "error",
    text: actionName ? `${actionName}: ${p.message}` : p.message,
    detail: p.hint,
    hintParts: p.hintParts,
  });
}

/**
 * Renders the toasts. Mount this component only once in the application.
 * @param {{HintActions?: Function}} props  HintActions renders the actions of an error. It cannot be imported
 *   here, because actions show toasts.
 */
export const Toasts = ({ HintActions }) =>
  html`<div class="toasts" role="status" aria-live="polite">
    ${toasts.value.map(
      ({ id, toast: t }) =>
        html`<div key=${id} class=${"toast " + (t.kind ?? "done")}>
          <div>
            ${t.text} ${t.detail && html`<small>${t.detail}</small>`}
            ${HintActions && html`<${HintActions} parts=${t.hintParts} />`}
            ${t.progress !== undefined && html`<progress max="1" value=${t.progress} aria-label="Progress"></progress>`}
          </div>
          ${t.action && html`<button type="button" onClick=${() => dismiss(id, t.action?.run)}>${t.action.label}</button>`}
          <button type="button" class="plain" aria-label="Dismiss" onClick=${() => dismiss(id)}>
            <${Icon} name="close" />
          </button>
        </div>`,
    )}
  </div>`;

/**
 * @param {number} id
 * @param {() => void} [run]
 */
function dismiss(id, run) {
  toasts.value = toasts.value.filter((t) => t.id !== id);
  run?.();
}
