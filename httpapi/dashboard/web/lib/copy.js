// The button that copies text to the clipboard.

import { html, useState } from "./ui.js";
import { Icon } from "./icons.js";
import { toast } from "./toast.js";

/**
 * Copies text by selecting it in a temporary field, and reports whether the browser allowed that.
 * @param {string} text
 * @param {HTMLElement} button  The field is placed next to it, because everything outside a modal dialog is inert.
 */
function copyBySelection(text, button) {
  const field = document.createElement("textarea");
  field.className = "hidden";
  field.readOnly = true; // keeps a phone's keyboard closed
  field.value = text;
  button.after(field);
  field.select();

  const copied = document.execCommand("copy");
  field.remove();
  button.focus();
  return copied;
}

/**
 * @param {string} text
 * @param {HTMLElement} button
 */
async function copyText(text, button) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // navigator.clipboard is missing on plain HTTP, except on localhost.
    return copyBySelection(text, button);
  }
}

/** @param {{getText: () => string}} props  getText is called on a click, because a large value is slow to format. */
export function CopyButton({ getText }) {
  const [copied, setCopied] = useState(false);
  const copy = async (/** @type {Event & {currentTarget: HTMLElement}} */ e) => {
    if (!(await copyText(getText(), e.currentTarget))) {
      toast({
        kind: "error",
        text: "The browser blocked access to the clipboard.",
        detail: "Select the text and copy it manually.",
      });
      return;
    }
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  return html`<button type="button" class="plain" aria-label=${copied ? "Copied" : "Copy"} title="Copy" onClick=${copy}>
    <${Icon} name=${copied ? "check" : "copy"} />
  </button>`;
}
