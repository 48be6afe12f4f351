// Formats numbers, sizes, durations and timestamps for display.

import { html, signal } from "./ui.js";

const integerFormat = new Intl.NumberFormat(undefined, { maximumFractionDigits: 0 });
const compactFormat = new Intl.NumberFormat(undefined, { notation: "compact", maximumFractionDigits: 1 });

/** @param {number | undefined} n */
export const formatNumber = (n) => (n === undefined ? "–" : integerFormat.format(n));

/**
 * Formats a number for a narrow space, such as "1.2M".
 * @param {number | undefined} n
 */
export const formatCompact = (n) =>
  n === undefined ? "–" : Math.abs(n) < 10_000 ? integerFormat.format(n) : compactFormat.format(n);

/**
 * Formats a count with a singular or plural noun, such as "1 job" or "1,200 jobs".
 * @param {number} n
 * @param {string} one
 * @param {string} [many]
 */
export const formatCount = (n, one, many = one + "s") => `${formatNumber(n)} ${n === 1 ? one : many}`;

/** @param {number | undefined} n */
export function formatBytes(n) {
  if (n === undefined) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${n >= 100 || i === 0 ? Math.round(n) : n.toFixed(1)} ${units[i]}`;
}

/**
 * Formats a duration in milliseconds, such as "5 ms", "1.3 s", "4 min 10 s" or "5 d 4 h".
 * @param {number} ms
 */
export function formatDuration(ms) {
  if (ms < 0) ms = 0;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const s = ms / 1000;
  if (s < 10) return `${s.toFixed(1)} s`;
  if (s < 60) return `${Math.floor(s)} s`;
  /** @type {[number, string][]} */
  const units = [
    [86400, "d"],
    [3600, "h"],
    [60, "min"],
    [1, "s"],
  ];
  const first = units.findIndex(([size]) => s >= size);
  const [size, name] = units[first] ?? [1, "s"];
  const next = units[first + 1];
  const rest = next ? Math.floor((s % size) / next[0]) : 0;
  return `${Math.floor(s / size)} ${name}` + (rest && next ? ` ${rest} ${next[1]}` : "");
}

/** @type {Record<string, number>} */
const unitMilliseconds = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/**
 * Converts an API duration string, such as "1m3.5s", to milliseconds.
 * @param {string | undefined} text
 */
export const parseDuration = (text) =>
  [...(text ?? "").matchAll(/([\d.]+)(ms|s|m|h|d)/g)].reduce(
    (sum, [, n, unit]) => sum + Number(n) * (unitMilliseconds[unit ?? ""] ?? 0),
    0,
  );

/** The Unix time in milliseconds of the read-only backup that the node serves, or 0 for a live cluster. */
export const backupTime = signal(0);

/** Returns the current Unix time in milliseconds. In a backup, time stands still. */
export const clusterNow = () => backupTime.value || Date.now();

/**
 * The current Unix time in milliseconds. The value is updated every second while the tab is
 * visible. Each update rerenders the components that read the value.
 */
export const now = signal(Date.now());
setInterval(() => {
  if (!document.hidden) now.value = clusterNow();
}, 1000);

const timeFormat = new Intl.DateTimeFormat(undefined, { timeStyle: "medium" });
const dateTimeFormat = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

/**
 * Formats a timestamp in the browser's time zone. The date is omitted if it is today.
 * @param {string} at
 */
export function formatTime(at) {
  const t = new Date(at);
  return (t.toDateString() === new Date().toDateString() ? timeFormat : dateTimeFormat).format(t);
}

const periodFormat = new Intl.DateTimeFormat(undefined, {
  month: "short",
  day: "numeric",
  hour: "2-digit",
  minute: "2-digit",
});

/**
 * Formats the period between two Unix times in milliseconds, such as "29 Dec, 03:00–03:30".
 * @param {number} from
 * @param {number} to
 */
export const formatPeriod = (from, to) => (to - from < 60_000 ? timeFormat : periodFormat).formatRange(from, to);

/**
 * Formats a duration in milliseconds using only its largest unit, such as "4 min".
 * @param {number} ms
 */
export const formatRoughDuration = (ms) =>
  ms < 1000 ? formatDuration(ms) : formatDuration(ms).split(" ").slice(0, 2).join(" ").replace(/\.\d/, "");

/** @param {{at: string}} props */
function RelativeTime({ at }) {
  const ms = now.value - Date.parse(at);
  if (ms < -900) return html`in ${formatRoughDuration(-ms)}`;
  return ms < 1500 ? html`just now` : html`${formatRoughDuration(ms)} ago`;
}

/**
 * Renders a timestamp in the browser's time zone, with UTC in the tooltip. If the `ago` prop is
 * set, the timestamp appears as a relative time that updates every second.
 * @param {{at?: string | undefined, ago?: boolean}} props
 */
export function Time({ at, ago }) {
  if (!at) return html`<span class="dim">–</span>`;
  const title = `${dateTimeFormat.format(new Date(at))}\n${new Date(at).toISOString().replace("T", " ").replace("Z", " UTC")}`;
  return html`<time datetime=${at} title=${title}>${ago ? html`<${RelativeTime} at=${at} />` : formatTime(at)}</time>`;
}

/**
 * Returns the milliseconds between two timestamps, or undefined if there is no start.
 * @param {string} [from]
 * @param {string} [to]  The default is the current time.
 */
export const elapsed = (from, to) => (from ? (to ? Date.parse(to) : clusterNow()) - Date.parse(from) : undefined);

/**
 * Renders the duration between two timestamps. If the `to` prop is omitted, the duration ends at
 * the current time and keeps counting up.
 * @param {{from?: string | undefined, to?: string | undefined}} props
 */
export function Elapsed({ from, to }) {
  if (!from) return html`<span class="dim">–</span>`;
  return html`<span class="num">${formatDuration((to ? Date.parse(to) : now.value) - Date.parse(from))}</span>`;
}

/**
 * Renders a message from the server, converting its UTC timestamps to local time.
 * @param {{text: string}} props
 */
export const TextWithTimes = ({ text }) =>
  text
    .split(/(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z)/)
    .map((part, i) => (i % 2 ? html`<${Time} at=${part} />` : part));

/**
 * Renders a reason or suggestion from the server as a sentence. Text in backticks is shown as code.
 * @param {{text: string}} props
 */
export const Sentence = ({ text }) =>
  (text.charAt(0).toUpperCase() + text.slice(1) + (/[.!?]$/.test(text) ? "" : "."))
    .split(/`([^`]+)`/)
    .map((part, i) => (i % 2 ? html`<code>${part}</code>` : html`<${TextWithTimes} text=${part} />`));

/**
 * Returns the text for an error that is shown without its kind, like `Failure.Summary` in Go.
 * @param {{kind: string, message: string, base_kinds?: string[]} | null} [error]
 */
export function errorSummary(error) {
  if (!error) return undefined;
  const { kind, message, base_kinds: bases = [] } = error;
  if (kind === "exit") return message.split("\n")[0];
  if (bases.includes("Failure") || bases.includes("JobError")) return message;
  const name = kind === "error" ? bases[0] : kind !== kind.toLowerCase() && kind;
  if (!name || name === "Error" || name === "Exception" || message.includes(name)) return message;
  return message ? `${name}: ${message}` : name;
}
