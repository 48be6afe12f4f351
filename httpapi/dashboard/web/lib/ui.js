// What every part of the page is written with: components as functions, HTML as tagged templates, signals.

import { h, render } from "../vendor/preact.mjs";
import htm from "../vendor/htm.mjs";

/** @typedef {import("../vendor/preact.mjs").ComponentChildren} Children */

export { render };
export { useEffect, useErrorBoundary, useLayoutEffect, useMemo, useRef, useState, useId } from "../vendor/hooks.mjs";
export { batch, computed, effect, signal, untracked, useComputed, useSignal } from "../vendor/signals.mjs";

/** Makes elements from a template: html`<b class=${c}>${text}</b>`. Texts are texts, never markup. */
export const html = /** @type {(parts: TemplateStringsArray, ...values: unknown[]) => any} */ (htm.bind(h));

/**
 * Joins the names of classes, without those that are not meant.
 * @param {...(string | false | null | undefined)} names
 */
export const cx = (...names) => names.filter(Boolean).join(" ");

/**
 * Reads what was stored in this browser.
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
    return otherwise; // a browser that stores nothing
  }
}

/**
 * Stores something in this browser.
 * @param {string} key
 * @param {unknown} value
 */
export function savePreference(key, value) {
  try {
    localStorage.setItem("orrery." + key, JSON.stringify(value));
  } catch {
    // It is forgotten with the page.
  }
}
