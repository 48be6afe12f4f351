// Keys, and the commands behind them. A page says with useCommands what can be done on it; the palette lists them all.

import { signal, useLayoutEffect } from "./ui.js";

/**
 * @typedef {object} Command
 * @property {string} label
 * @property {() => void} run
 * @property {string} [keys]  "r", "g j" for one after the other, "mod+k" for Ctrl or Cmd.
 * @property {string} [group]
 */

/** All commands that can be given now. */
export const commands = signal(/** @type {Command[]} */ ([]));

/**
 * Offers commands for as long as the component is there.
 * @param {Command[]} list
 * @param {unknown[]} [inputs]  What the commands depend on.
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
  at instanceof HTMLElement && (at.isContentEditable || /^(INPUT|TEXTAREA|SELECT)$/.test(at.tagName));

let pendingPrefix = "";
/** @type {ReturnType<typeof setTimeout> | undefined} */
let prefixTimer;

addEventListener("keydown", (e) => {
  if (e.defaultPrevented || e.altKey) return;
  const key = keyName(e);
  if (!key.startsWith("mod+") && (isTextInput(e.composedPath()[0] ?? null) || document.querySelector("dialog[open]")))
    return;
  // The newest wins: a page may use a key that means something else elsewhere.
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

/** How keys are written for people. @param {string} keys */
export const formatShortcut = (keys) =>
  keys
    .split(" ")
    .map((k) =>
      k
        .replace("mod+", /Mac|iPhone|iPad/.test(navigator.userAgent) ? "⌘" : "Ctrl ")
        .replace(/\b[a-z]$/, (c) => c.toUpperCase()),
    );
