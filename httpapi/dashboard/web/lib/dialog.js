// Modal dialogs. Opening a dialog returns a promise for its result.

import { html, signal, useId, useLayoutEffect, useRef, useState } from "./ui.js";
import { Icon } from "./icons.js";
import { useGuard } from "./unsaved.js";

/** @import { Children, FieldEvent } from "./ui.js" */

/**
 * @typedef {object} DialogState
 * @property {string} title
 * @property {(close: (result?: unknown) => void) => Children} content
 * @property {boolean} [wide]
 * @property {(result: unknown) => void} resolve
 */

const dialogs = signal(/** @type {DialogState[]} */ ([]));

/**
 * Opens a dialog and returns a promise for the result. The content() function receives a close()
 * callback, and the promise resolves to the value passed to close(). If the user dismisses the
 * dialog, the promise resolves to undefined.
 * @template Result
 * @param {string} title
 * @param {(close: (result?: Result) => void) => Children} content
 * @param {{wide?: boolean}} [options]
 * @returns {Promise<Result | undefined>}
 */
export function openDialog(title, content, options = {}) {
  // A double click on a button that loads something first would open its dialog twice.
  if (dialogs.value.some((d) => d.title === title)) return Promise.resolve(undefined);
  return new Promise((resolve) => {
    const dialog = /** @type {DialogState} */ ({ title, content, resolve, ...options });
    dialogs.value = [...dialogs.value, dialog];
  });
}

/** Dismisses every open dialog. */
export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
}

/** Renders the open dialogs. Mount this component only once in the application. */
export const Dialogs = () => dialogs.value.map((d) => html`<${Dialog} key=${d} of=${d} />`);

/** @param {{of: DialogState}} props */
function Dialog({ of }) {
  const element = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const result = useRef(/** @type {unknown} */ (undefined));
  const title = useId();
  const guard = useGuard();
  useLayoutEffect(() => {
    const before = document.activeElement;
    element.current?.showModal();
    /** @type {HTMLElement | null | undefined} */ (element.current?.querySelector("input, select, textarea"))?.focus();
    return () => {
      if (before instanceof HTMLElement && before.isConnected) before.focus();
    };
  }, []);
  const close = (/** @type {unknown} */ value = undefined) => {
    result.current = value;
    guard.isActive = false;
    element.current?.close();
  };
  // A request that is under way cannot be withdrawn, so its form stays until it has an outcome.
  const isBusy = () => !!element.current?.querySelector("[aria-busy=true]");
  // A dialog with buttons holds input or something that is shown once, which a stray click or key must not discard.
  const hasButtons = () => !!element.current?.querySelector("footer");
  const onMouseDown = (/** @type {MouseEvent} */ e) =>
    e.target === element.current && e.detail < 2 && !hasButtons() && close();
  const dismiss = (/** @type {Event} */ e) => {
    e.preventDefault();
    if (!isBusy() && (!guard.isActive || confirm(guard.question))) close();
  };
  // Browsers do not let a page cancel the second Escape in a row, unless it handles the key itself.
  const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
    if (e.key === "Escape" && !e.defaultPrevented && !e.isComposing) dismiss(e);
  };
  const closed = () => {
    dialogs.value = dialogs.value.filter((d) => d !== of);
    of.resolve(result.current);
  };
  return html`<dialog
    ref=${element}
    class=${of.wide ? "wide" : ""}
    aria-labelledby=${title}
    onClose=${closed}
    onCancel=${(/** @type {Event} */ e) => e.target === element.current && dismiss(e)}
    onKeyDown=${onKeyDown}
    onInput=${() => void (guard.isActive = hasButtons())}
    onMouseDown=${onMouseDown}
  >
    <div class="dialog">
      <header>
        <h2 id=${title}>${of.title}</h2>
        <button type="button" class="plain" aria-label="Close" onClick=${dismiss}>
          <${Icon} name="close" />
        </button>
      </header>
      ${of.content(close)}
    </div>
  </dialog>`;
}

/**
 * Asks the user to confirm an action. The promise resolves to null if the user declines. Otherwise
 * it resolves to the reason that the user entered, which may be empty.
 * @param {{title: string, text?: Children, yes: string, danger?: boolean | undefined, reason?: boolean | undefined, draft?: string | undefined}} question
 *   draft is the reason with which the field starts.
 * @returns {Promise<string | null>}
 */
export async function confirmDialog(question) {
  return (await openDialog(question.title, (close) => html`<${ConfirmForm} ...${question} close=${close} />`)) ?? null;
}

/** @param {{text?: Children, yes: string, danger?: boolean, reason?: boolean, draft?: string, close: (result?: string) => void}} props */
function ConfirmForm({ text, yes, danger, reason, draft = "", close }) {
  const [why, setWhy] = useState(draft);
  return html`<form
    method="dialog"
    onSubmit=${(/** @type {Event} */ e) => {
      e.preventDefault();
      close(why);
    }}
  >
    ${text && html`<div>${text}</div>`}
    ${
      reason &&
      html`<label class="field">
        <span>Reason <small>optional</small></span>
        <input
          autofocus
          maxlength="500"
          value=${why}
          onInput=${(/** @type {FieldEvent} */ e) => setWhy(e.target.value)}
        />
      </label>`
    }
    <footer>
      <button type="button" onClick=${() => close()}>${yes.startsWith("Cancel") ? "Back" : "Cancel"}</button>
      <button class=${danger ? "danger" : "primary"} autofocus=${!reason}>${yes}</button>
    </footer>
  </form>`;
}
