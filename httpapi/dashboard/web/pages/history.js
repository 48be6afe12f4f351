// The history charts of the overview, queue, type and schedule pages.

import { h, html, useLayoutEffect, useRef } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { TimeChart } from "../lib/chart.js";
import { Card, loaded } from "../lib/components.js";
import { formatCompact, formatDuration, formatNumber, parseDuration } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";
import { historyStart, setTimeRange, TimePicker, timeRange, toTimestamp } from "../lib/time-range.js";
import { countedQuery } from "./history-notice.js";

/** @import { QueryOf } from "../lib/routes.js" */
/** @import { Children } from "../lib/ui.js" */
/** @import { Api } from "../lib/api_gen.js" */
/** @typedef {{type?: string, queue?: string, schedule?: string}} Scope */

const steps = ["1m", "2m", "5m", "10m", "30m", "1h", "3h", "6h", "12h"];

/** With more steps than this, the bars would be too narrow to click. */
const maxSteps = 72;

/**
 * Removes the gap at the start of a history, which in a new cluster would fill most of a chart.
 * @param {Api<"History">} history
 * @returns {Api<"History">}
 */
function fromFirstData(history) {
  const [gap, ...gaps] = history.gaps;
  if (gap?.since !== history.since || gap.until === history.until) return history;

  const [since, step] = [Date.parse(history.since), parseDuration(history.step)];
  const skipped = Math.floor((Date.parse(gap.until) - since) / step);
  const series = history.series.map((s) => (s.points ? { ...s, points: s.points.slice(skipped) } : s));
  return { ...history, since: toTimestamp(since + skipped * step), gaps, series };
}

/**
 * Loads the history of the selected time range. It polls, because points appear as time passes. While
 * another range loads, the previous data remains, so that the page keeps its height. Except in a
 * custom range, the history starts at the first data.
 * @param {QueryOf<"GET", "/v1/history">} query
 */
export function useHistory(query) {
  const range = timeRange();
  const step = steps.find((s) => parseDuration(s) * maxSteps >= range.to - range.from) ?? "1d";
  const every = step === "1m" ? 10_000 : 30_000;
  const history = useResource("/v1/history", { query: { ...query, ...range.query, step }, every });
  useLayoutEffect(() => {
    const gap = range.query.since === "24h" && history.data?.gaps[0];
    if (gap && gap.since === history.data?.since) historyStart.value = Date.parse(gap.until);
  }, [history.data]);
  const shown = useRef(/** @type {Api<"History"> | undefined} */ (undefined));
  if (!history.loading) shown.current = history.data && !range.query.until ? fromFirstData(history.data) : history.data;
  return { ...history, data: shown.current };
}

/**
 * Reports whether the previous period has data for at least 90% of its length. Otherwise, as in a
 * new cluster, every count would appear to have grown.
 * @param {Api<"History"> | undefined} history
 */
export function useComparableCounts(history) {
  const [since, until] = history ? [Date.parse(history.since), Date.parse(history.until)] : [0, 0];
  const query = { since: toTimestamp(2 * since - until), until: history?.since, step: history?.step, points: false };
  const previous = useResource(history?.series[0]?.previous ? "/v1/history" : null, { query }).data;
  const missing = previous?.gaps.reduce((sum, g) => sum + Date.parse(g.until) - Date.parse(g.since), 0);
  return missing !== undefined && missing <= (until - since) / 10;
}

/**
 * @typedef {object} Measure
 * @property {(stats: Api<"HistoryStats">) => number | null} of
 * @property {(value: number) => string} format
 * @property {boolean} [neutral]  Whether a change is neither good nor bad. Otherwise, less is better.
 */

/**
 * @param {"run" | "wait"} field
 * @param {"p50" | "p95"} percentile
 * @returns {Measure}
 */
const duration = (field, percentile) => ({
  of: (stats) => (stats[field] ? parseDuration(stats[field][percentile]) : null),
  format: formatDuration,
});

/** @satisfies {Record<string, Measure>} */
export const measures = {
  completed: { of: (s) => s.completed, format: formatCompact, neutral: true },
  failed: { of: (s) => s.failed, format: formatCompact },
  expired: { of: (s) => s.expired ?? 0, format: formatCompact },
  // This is a lower bound, because a job can fail without a failed attempt, if its attempts are lost.
  retried: { of: (s) => Math.max(0, s.failed_attempts - s.failed), format: formatCompact },
  run: duration("run", "p95"),
  wait: duration("wait", "p95"),
};

/**
 * @param {Api<"HistorySeries">} series
 * @param {Measure} measure
 */
export const pointValues = (series, measure) => (series.points ?? []).map((p) => (p.no_data ? null : measure.of(p)));

/**
 * @param {Api<"HistorySeries">} series
 * @param {Measure} measure
 */
export function formatTotal(series, measure) {
  const value = measure.of(series.total);
  return value === null || series.points?.every((p) => p.no_data) ? "–" : measure.format(value);
}

/**
 * Returns the change since the previous period, such as 0.5 for 50% more, or null if it is unknown.
 * @param {Api<"HistorySeries">} series
 * @param {Measure} measure
 */
export function relativeChange({ total, previous }, measure) {
  const [before, after] = [previous ? measure.of(previous) : null, measure.of(total)];
  if (before === null || after === null) return null;
  return after === before ? 0 : after / before - 1;
}

/** Smaller changes are not highlighted, because percentiles are estimates. */
const notableChange = 0.2;

/** @param {{series: Api<"HistorySeries">, measure: Measure}} props */
export function Change({ series, measure }) {
  const change = relativeChange(series, measure);
  if (change === null || !series.previous || formatTotal(series, measure) === "–") return null;
  const before = measure.of(series.previous) ?? 0;
  if (!before && !change) return null;
  const percent = Math.round(Math.abs(change) * 100);
  const sign = !percent ? "±" : change > 0 ? "+" : "−";
  const text = !before ? "from 0" : change >= 9 ? `×${formatNumber(change + 1)}` : `${sign}${percent}%`;
  const look = measure.neutral || Math.abs(change) < notableChange ? "quiet" : change > 0 ? "bad" : "good";
  return html`<span class=${"state " + look} title=${`${measure.format(before)} in the previous period`}
    >${text}</span
  >`;
}

/** @param {{history: Api<"History"> | undefined}} props */
export const IncompleteNotice = ({ history }) =>
  history?.incomplete &&
  html`<p class="card why waiting">
    Some jobs may be missing here. This namespace has too many types, queues and schedules to record each one
    separately.
  </p>`;

/**
 * Renders a time picker and the charts of the jobs in a scope.
 * @param {{scope?: Scope, runs?: boolean}} props  runs is true for a schedule that starts a workflow.
 */
export function HistoryCharts({ scope = {}, runs = false }) {
  const history = useHistory({ ...scope, compare: true });
  return html`<section class="history" aria-busy=${history.loading}>
    <header>
      <${TimePicker} />
      <small>${!runs && "Click a chart to see its jobs. "}Drag to zoom.</small>
    </header>
    <${IncompleteNotice} history=${history.data} />
    ${loaded(history, (data) => h(Charts, { history: data, scope, runs }))}
  </section>`;
}

/** @param {{history: Api<"History">, scope: Scope, runs: boolean}} props */
function Charts({ history, scope, runs }) {
  const comparable = useComparableCounts(history);
  const [all] = history.series;
  if (!all) return null;
  const [since, step] = [Date.parse(history.since), parseDuration(history.step)];
  const gaps = history.gaps.map((g) => [Date.parse(g.since), Date.parse(g.until)]);
  const scopeTerms = Object.entries(scope)
    .map(([name, value]) => `${name}=${value} `)
    .join("");
  const start = (/** @type {number} */ i) => toTimestamp(since + i * step);
  const finishedIn = (/** @type {number} */ i) =>
    `${scopeTerms}finished_after=${start(i)} finished_before=${start(i + 1)}`;

  /**
   * @param {string} title
   * @param {"counts" | "durations"} kind
   * @param {[name: string, look: string, measure: Measure][]} lines  The first is summarized in the heading.
   * @param {(index: number, value: number) => string} href
   */
  const chart = (title, kind, lines, href) => {
    const [name, , measure] = /** @type {(typeof lines)[0]} */ (lines[0]);
    const series = lines.map(([name, look, measure]) => ({ name, look, values: pointValues(all, measure) }));
    const linkTo = (/** @type {number} */ i) => {
      const value = series[0]?.values[i] ?? null;
      return runs || value === null || (kind === "counts" && !value) ? undefined : href(i, value);
    };
    const summary = html`<span class="total">
      ${kind === "durations" && html`<small>${name}</small>`}<b>${formatTotal(all, measure)}</b>${(comparable || kind === "durations") && html`<${Change} series=${all} measure=${measure} />`}
    </span>`;
    return html`<${Card} title=${title} actions=${summary}>
      <${TimeChart} label=${title} ...${{ kind, since, step, gaps, series }} href=${linkTo} onZoom=${setTimeRange} />
    </>`;
  };
  /** @type {(title: string, field: "run" | "wait", sort: string, filter: (index: number) => string) => Children} */
  const durationChart = (title, field, sort, filter) =>
    chart(
      title,
      "durations",
      [
        ["p95", "accent", measures[field]],
        ["p50", "busy", duration(field, "p50")],
      ],
      (i) => link("jobs", { filter: filter(i), sort, ...countedQuery("attempts") }),
    );
  const noun = runs ? "runs" : "jobs";
  /** @type {[string, string, Measure][]} */
  const failures = [["failed", "bad", measures.failed]];
  if (!runs) failures.push(["retried (at least)", "waiting", measures.retried]);
  if (all.total.expired) failures.push(["expired", "accent", measures.expired]);
  const charts = [
    chart("Completed " + noun, "counts", [["completed", "good", measures.completed]], (i, count) =>
      link("jobs", { filter: "state=completed " + finishedIn(i), ...countedQuery(count) }),
    ),
    chart("Failed " + noun, "counts", failures, (i, count) =>
      hasPermission("view")
        ? link("dead-letters", { filter: finishedIn(i), ...countedQuery(count) })
        : link("jobs", { filter: "state=failed,timed_out " + finishedIn(i), ...countedQuery(count) }),
    ),
    durationChart("Run time", "run", "-duration", finishedIn),
    // A wait is recorded when the attempt starts. The job can finish in any later step.
    durationChart(
      "Wait time",
      "wait",
      "-wait-time",
      (i) => `${scopeTerms}finished_after=${start(i)} created_before=${start(i + 1)}`,
    ),
  ];
  return html`<div class="beside even">${charts}</div>`;
}
