// The time range of a page's charts. It is kept in the URL, as ?since=7d or ?since=TIME&until=TIME.

import { html, signal, useState } from "./ui.js";
import { openDialog } from "./dialog.js";
import { clusterNow, formatPeriod, parseDuration } from "./format.js";
import { currentRoute, setQuery } from "./router.js";

/** @import { FieldEvent } from "./ui.js" */

const presets = { "1h": "1 hour", "6h": "6 hours", "24h": "24 hours", "7d": "7 days", "30d": "30 days" };
const maxRangeDuration = parseDuration("30d");

/** When the cluster's history starts, in Unix milliseconds, or 0 unless it is known to be within the last day. */
export const historyStart = signal(0);

/**
 * Returns the selected range, as query parameters and in Unix milliseconds. If the URL has no valid
 * range, it is the last 24 hours, or a shorter range that covers the whole history of a new cluster.
 * @returns {{query: {since: string, until?: string}, from: number, to: number}}
 */
export function timeRange() {
  const { since = "", until = "" } = currentRoute.value.query;
  const [from, to] = [Date.parse(since), Date.parse(until)];
  if (from < to) return { query: { since, until }, from, to };
  const now = clusterNow();
  const fitting = ["1h", "6h"].find((p) => now - parseDuration(p) <= historyStart.value) ?? "24h";
  const preset = Object.hasOwn(presets, since) ? since : fitting;
  return { query: { since: preset }, from: now - parseDuration(preset), to: now };
}

/** @param {number} ms */
export const toTimestamp = (ms) => new Date(ms).toISOString().replace(".000", "");

/**
 * @param {number} from
 * @param {number} to
 */
export const setTimeRange = (from, to) => setQuery({ since: toTimestamp(from), until: toTimestamp(to) });

export function TimePicker() {
  const { query, from, to } = timeRange();
  const edit = () => openDialog("Custom range", (close) => html`<${RangeForm} close=${close} />`);
  const zoomOut = () => {
    const end = Math.min(to + (to - from), Math.ceil(clusterNow() / 60_000) * 60_000);
    setTimeRange(end - Math.min(3 * (to - from), maxRangeDuration), end);
  };
  return html`<div class="tabs time-picker" role="group" aria-label="Time range">
    ${Object.entries(presets).map(
      ([since, name]) =>
        html`<button
          type="button"
          title=${"Last " + name}
          aria-pressed=${query.since === since}
          onClick=${() => setQuery({ since, until: undefined })}
        >
          ${since}
        </button>`,
    )}
    <button type="button" aria-pressed=${!!query.until} onClick=${edit}>
      ${query.until ? formatPeriod(from, to) : "Custom"}
    </button>
    ${query.until && html`<button type="button" onClick=${zoomOut}>Zoom out</button>`}
  </div>`;
}

/** Formats a time for a datetime-local input. */
const toLocalTime = (/** @type {number} */ ms) =>
  new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

/** @param {{close: () => void}} props */
function RangeForm({ close }) {
  const [text, setText] = useState({ From: toLocalTime(timeRange().from), To: toLocalTime(timeRange().to) });
  const [from, to] = [Date.parse(text.From), Date.parse(text.To)];
  const problem =
    (!(from < to) && "Choose a start that is before the end.") ||
    (from > clusterNow() && "Choose a start in the past.") ||
    (to - from > maxRangeDuration && "Choose a range of at most 30 days.");
  const submit = (/** @type {Event} */ e) => {
    e.preventDefault();
    setTimeRange(from, to);
    close();
  };
  return html`<form onSubmit=${submit}>
    ${Object.entries(text).map(
      ([name, value]) =>
        html`<label class="field">
          <span>${name}</span>
          <input
            type="datetime-local"
            value=${value}
            onInput=${(/** @type {FieldEvent} */ e) => setText({ ...text, [name]: e.target.value })}
          />
        </label>`,
    )}
    <p class=${problem ? "wrong" : "dim"} role="status">
      ${problem || `The time zone is ${Intl.DateTimeFormat().resolvedOptions().timeZone}.`}
    </p>
    <footer>
      <button type="button" onClick=${() => close()}>Cancel</button>
      <button class="primary" disabled=${!!problem}>Apply</button>
    </footer>
  </form>`;
}
