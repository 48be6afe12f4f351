// A read-only JSON viewer with collapsible objects and arrays. Large or deeply nested values start
// collapsed, and are rendered only when expanded.

import { html, useState } from "./ui.js";
import { renderAnsi } from "./ansi.js";
import { CopyButton } from "./copy.js";
import { formatNumber } from "./format.js";
import { prettyJson } from "./json.js";

/** @import { Children } from "./ui.js" */

/**
 * The viewer initially renders at most `maxEntries` entries of an object or array, and at most
 * `maxTextLength` characters of a string. The user can click a button to see more.
 */
const maxEntries = 200;
const maxTextLength = 2000;

/**
 * Renders a value with a button that copies all of it, including the collapsed parts.
 * @param {{value: unknown}} props
 */
export const JsonView = ({ value }) =>
  html`<div class="json-view">
    <${JsonNode} value=${value} depth=${0} />
    ${value !== null && html`<${CopyButton} getText=${() => prettyJson(value)} />`}
  </div>`;

/** @param {{value: unknown, name?: string, depth: number}} props */
function JsonNode({ value, name, depth }) {
  const isRaw = value !== null && typeof value === "object" && "rawJSON" in value && Object.isFrozen(value);
  const label = name === undefined ? null : html`<span class="json-name">${name}</span>: `;
  if (typeof value === "string" && (value.length > 500 || value.includes("\n")))
    return html`<${LongText} value=${value} label=${label} />`;
  if (value === null || typeof value !== "object" || isRaw) {
    const kind = value === null ? "null" : isRaw ? "number" : typeof value;
    return html`<div class="json">
      ${label}<span class=${"json-" + kind}>${isRaw ? value.rawJSON : JSON.stringify(value)}</span>
    </div>`;
  }
  return html`<${CollapsibleNode} value=${value} label=${label} depth=${depth} />`;
}

/**
 * Renders a long or multiline string without JSON escapes. A very long string is truncated until
 * the user expands it.
 * @param {{value: string, label: Children}} props
 */
function LongText({ value, label }) {
  const [all, setAll] = useState(false);
  const part = all ? value : value.slice(0, maxTextLength);
  return html`<div class="json">
    ${label}
    <div class="json-text">${renderAnsi(part)}</div>
    ${part.length < value.length && html`<button type="button" onClick=${() => setAll(true)}>Show all ${formatNumber(value.length)} characters</button>`}
  </div>`;
}

/** @param {{value: object, label: Children, depth: number}} props */
function CollapsibleNode({ value, label, depth }) {
  const entries = Object.entries(value);
  const list = Array.isArray(value);
  const [open, setOpen] = useState(depth < 2 && entries.length <= 50);
  const [shown, setShown] = useState(maxEntries);
  const [before, after] = list ? "[]" : "{}";
  if (!entries.length) return html`<div class="json">${label}${before}${after}</div>`;
  return html`<details
    class="json"
    open=${open}
    onToggle=${(/** @type {Event & {target: HTMLDetailsElement}} */ e) => e.target === e.currentTarget && setOpen(e.target.open)}
  >
    <summary>
      ${label}${before}<small>${open ? "" : ` ${entries.length} ${list ? "items" : "fields"} ${after}`}</small>
    </summary>
    ${open && entries.slice(0, shown).map(([k, v]) => html`<${JsonNode} key=${k} value=${v} name=${k} depth=${depth + 1} />`)}
    ${open && entries.length > shown && html`<button type="button" onClick=${() => setShown(shown + maxEntries * 5)}>Show more (${entries.length - shown} remaining)</button>`}
    ${open && after}
  </details>`;
}
