// The UI primitives that every module uses: Preact components and hooks, htm templates and signals.

import { createContext, h, render } from "../vendor/preact.mjs";
import htm from "../vendor/htm.mjs";

/** @typedef {import("../vendor/preact.mjs").ComponentChildren} Children */

/** @typedef {Event & {target: HTMLInputElement}} FieldEvent  An event of a form control. */

export { createContext, h, render };
export {
  useContext,
  useEffect,
  useErrorBoundary,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
  useId,
} from "../vendor/hooks.mjs";
export { batch, computed, effect, signal, untracked, useComputed, useSignal } from "../vendor/signals.mjs";

/**
 * Creates elements from a template, as in html`<b class=${c}>${text}</b>`. Interpolated strings are
 * never parsed as HTML. The type checker cannot see the props in a template, as it can in h(Component, props).
 */
export const html = /** @type {(parts: TemplateStringsArray, ...values: unknown[]) => Children} */ (htm.bind(h));

/**
 * Joins CSS class names, skipping falsy values.
 * @param {...(string | false | null | undefined)} names
 */
export const cx = (...names) => names.filter(Boolean).join(" ");

/**
 * Reads a value from local storage. If the value is missing or unreadable, returns the default
 * value given in `otherwise`.
 * @template T
 * @param {string} key
 * @param {T} otherwise
 * @returns {T}
 */
export function loadPreference(key, otherwise) {
  try {
    const text = localStorage.getItem("orrery." + key);
    return text === null ? otherwise : JSON.parse(text);
  } catch {
    return otherwise; // local storage is unavailable or the value is corrupt
  }
}

/**
 * Writes a value to local storage.
 * @param {string} key
 * @param {unknown} value
 */
export function savePreference(key, value) {
  try {
    localStorage.setItem("orrery." + key, JSON.stringify(value));
  } catch {
    // Local storage is unavailable or full, so the preference lasts only until the page is
    // reloaded.
  }
}
