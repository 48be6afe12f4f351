// Keyboard shortcuts. Pages register commands with useCommands, and the command palette lists all
// registered commands.

import { signal, useLayoutEffect } from "./ui.js";

/**
 * @typedef {object} Command
 * @property {string} label
 * @property {() => void} run
 * @property {string} [keys]  The shortcut: a key ("r"), a sequence ("g j"), or a key with Ctrl or Cmd ("mod+k").
 * @property {string} [group]
 */

/** The commands that are currently available. */
export const commands = signal(/** @type {Command[]} */ ([]));

/**
 * Registers commands while the calling component is mounted.
 * @param {Command[]} list
 * @param {unknown[]} [inputs]  The hook's dependencies. The commands are registered again when one changes.
 */
export function useCommands(list, inputs = []) {
  useLayoutEffect(() => {
    commands.value = [...commands.peek(), ...list];
    return () => void (commands.value = commands.peek().filter((c) => !list.includes(c)));
  }, inputs);
}

/** @param {KeyboardEvent} e */
const keyName = (e) => (e.ctrlKey || e.metaKey ? "mod+" : "") + (e.key === " " ? "space" : e.key.toLowerCase());

/** @param {EventTarget | null} at */
const isTextInput = (at) =>
  at instanceof HTMLElement && (at.isContentEditable || at.matches("input:not([type=radio]), textarea, select"));

let pendingPrefix = "";
/** @type {ReturnType<typeof setTimeout> | undefined} */
let prefixTimer;

addEventListener("keydown", (e) => {
  if (e.defaultPrevented || e.altKey) return;
  const key = keyName(e);
  if (!key.startsWith("mod+") && (isTextInput(e.composedPath()[0] ?? null) || document.querySelector("dialog[open]")))
    return;
  // If several commands have the same shortcut, use the command that was registered last. This lets
  // a page override a global shortcut.
  const find = (/** @type {string} */ keys) => commands.value.findLast((c) => c.keys === keys);
  const command = (pendingPrefix && find(pendingPrefix + " " + key)) || find(key);
  clearTimeout(prefixTimer);
  pendingPrefix = "";
  if (command) {
    e.preventDefault();
    command.run();
  } else if (!key.startsWith("mod+") && key.length === 1) {
    pendingPrefix = key;
    prefixTimer = setTimeout(() => (pendingPrefix = ""), 1200);
  }
});

/**
 * Returns the display label of each key in a shortcut.
 * @param {string} keys
 */
export const formatShortcut = (keys) =>
  keys
    .split(" ")
    .map((k) =>
      k
        .replace("mod+", /Mac|iPhone|iPad/.test(navigator.userAgent) ? "⌘" : "Ctrl ")
        .replace(/\b[a-z]$/, (c) => c.toUpperCase()),
    );
