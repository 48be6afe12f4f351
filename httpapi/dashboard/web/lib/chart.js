// Time series charts, drawn by uPlot, and sparklines for table cells. Times are Unix milliseconds.

import uPlot from "../vendor/uplot.mjs";
import { cx, html, useLayoutEffect, useRef, useState } from "./ui.js";
import { formatCompact, formatDuration, formatNumber, formatPeriod } from "./format.js";
import { navigate } from "./router.js";
import { isDark } from "./theme.js";

/**
 * @typedef {object} Series
 * @property {string} name
 * @property {"good" | "bad" | "busy" | "waiting" | "accent"} look  The color class.
 * @property {(number | null)[]} values  One value for each step, or null if the step has none.
 *
 * @typedef {object} ChartProps
 * @property {string} label  The chart's accessible name.
 * @property {"counts" | "durations"} kind  Counts are stacked bars. Durations are lines, in milliseconds.
 * @property {number} since  The start of the first step.
 * @property {number} step
 * @property {Series[]} series
 * @property {[since: number, until: number][]} gaps  The periods that have no data.
 * @property {(index: number) => string | undefined} [href]  Returns the page that a click on a step opens.
 * @property {(since: number, until: number) => void} [onZoom]
 */

const height = 140;
const maxBarWidth = 60;
const day = 86_400_000;

/** A click this many pixels away from a step still opens it, and a shorter drag is a click. */
const clickTolerance = 8;

const countTicks = Array.from({ length: 12 }, (_, i) => [1, 2, 5].map((n) => n * 10 ** i)).flat();
const durationTicks = [
  ...countTicks.slice(0, 9),
  ...[1000, 60_000].flatMap((unit) => [1, 2, 5, 10, 20, 30].map((n) => n * unit)),
  ...[1, 2, 6, 12].map((n) => n * 3_600_000),
  ...countTicks.map((n) => n * day),
];

/** @param {ChartProps} props */
const stepCount = ({ series }) => series[0]?.values.length ?? 0;

/**
 * Labels a tick of the time axis with the date at midnight, and otherwise with the time.
 * @param {number} at
 * @param {number} interval  The distance between ticks.
 */
function formatTick(at, interval) {
  const date = new Date(at);
  if (interval >= day || at === new Date(at).setHours(0, 0, 0, 0))
    return date.toLocaleDateString(undefined, { month: "short", day: "numeric" });
  return date.toLocaleTimeString(undefined, { timeStyle: interval < 60_000 ? "medium" : "short" });
}

/**
 * Returns the middle of each step, followed by the series in reverse order. Bars are stacked by
 * drawing running totals, tallest first.
 * @param {ChartProps} props
 * @returns {uPlot.AlignedData}
 */
function plotData(props) {
  const { kind, since, step, series } = props;
  const total = (/** @type {number} */ top, /** @type {number} */ i) =>
    series.slice(0, top + 1).reduce((sum, s) => sum + (s.values[i] ?? 0), 0);
  const drawn = series.map((s, n) => (kind === "counts" ? s.values.map((v, i) => (v ? total(n, i) : null)) : s.values));
  return [Array.from({ length: stepCount(props) }, (_, i) => since + (i + 0.5) * step), ...drawn.reverse()];
}

/**
 * Returns the options that determine a chart's appearance.
 * @param {{current: ChartProps}} props
 * @param {Element} root  The chart's element. A canvas cannot use CSS variables, so colors are read from the legend.
 * @returns {uPlot.Options}
 */
function plotOptions(props, root) {
  const counts = props.current.kind === "counts";
  const style = (/** @type {string} */ selector) => getComputedStyle(root.querySelector(selector) ?? root);
  const { color, borderTopColor, fontFamily } = style(".legend");
  const line = { stroke: borderTopColor, width: 1 };
  const axis = { stroke: color, font: "11px " + fontFamily, grid: line, ticks: { ...line, size: 4 }, gap: 3 };
  const bars = /** @type {uPlot.Series.PathBuilder} */ (uPlot.paths.bars?.({ size: [0.8, maxBarWidth] }));
  return {
    width: root.clientWidth,
    height,
    ms: 1,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    scales: {
      x: { range: () => [props.current.since, props.current.since + stepCount(props.current) * props.current.step] },
      y: { range: (_plot, _min, max) => [0, Math.max(2, max * 1.1)] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        // Even in a chart of few steps, ticks are about one step apart or more.
        space: (_plot, _axis, _min, _max, width) =>
          Math.max(props.current.step < 60_000 ? 75 : 52, (0.9 * width) / stepCount(props.current)),
        values: (_plot, ticks, _axis, _space, interval) => ticks.map((at) => formatTick(at, interval)),
      },
      {
        ...axis,
        size: (_plot, labels) => Math.max(46, ...(labels ?? []).map((label) => 8 + 6.5 * label.length)),
        space: 22,
        incrs: counts ? countTicks : durationTicks,
        values: (_plot, ticks) => ticks.map((n) => (counts || !n ? formatCompact(n) : formatDuration(n))),
      },
    ],
    series: [
      {},
      ...props.current.series.toReversed().map(({ look }) => {
        const fill = style(".legend ." + look).color;
        // Without its point, a duration between two empty steps would be invisible.
        if (!counts) return { stroke: fill, width: 1.5, points: { show: true, size: 3.5, fill } };
        return { fill, width: 0, paths: bars, points: { show: false } };
      }),
    ],
  };
}

/**
 * Hatches the periods that have no data.
 * @param {uPlot} plot
 * @param {ChartProps} props
 */
function markGaps(plot, props) {
  const percent = (/** @type {number} */ ms) => (100 * ms) / (stepCount(props) * props.step) + "%";
  plot.under.replaceChildren(
    ...props.gaps.map(([since, until]) => {
      const mark = document.createElement("div");
      mark.className = "no-data";
      Object.assign(mark.style, { left: percent(since - props.since), width: percent(until - since) });
      return mark;
    }),
  );
}

/**
 * Returns the step under the pointer, or a nearby step if only that one has a link.
 * @param {uPlot} plot
 * @param {ChartProps} props
 */
function pointedStep(plot, { href }) {
  const { left = -1 } = plot.cursor;
  if (left < 0) return null;
  const nearby = [0, -0.5, 0.5, -1, 1].map((n) => plot.posToIdx(left + n * clickTolerance));
  return nearby.find((i) => href?.(i)) ?? plot.posToIdx(left);
}

/**
 * Renders a chart. The pointer or the arrow keys choose a step, whose values appear in the legend. A
 * click or the Enter key opens the step's link, and dragging zooms in.
 * @param {ChartProps} props
 */
export function TimeChart(props) {
  const { label, kind, since, step, series, gaps, href } = props;
  const latest = useRef(props);
  latest.current = props;
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  const [chosen, choose] = useState(/** @type {number | null} */ (null));
  const open = (/** @type {number | null} */ i) => {
    const to = i !== null && latest.current.href?.(i);
    if (to) navigate(to);
  };

  useLayoutEffect(() => {
    const element = box.current;
    if (!element?.parentElement) return;
    const zoom = (/** @type {uPlot} */ u) => {
      const { left, width } = u.select;
      const { since, step, onZoom } = latest.current;
      u.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
      if (width) onZoom?.(since + u.posToIdx(left) * step, since + (u.posToIdx(left + width) + 1) * step);
    };
    const drag = { x: !!props.onZoom, setScale: false, dist: clickTolerance, click: () => {} };
    const u = new uPlot(
      {
        ...plotOptions(latest, element.parentElement),
        cursor: { y: false, points: { show: false }, drag },
        hooks: { setCursor: [(u) => choose(pointedStep(u, latest.current))], setSelect: [zoom] },
      },
      plotData(props),
      element,
    );
    let pressedAt = 0;
    u.over.addEventListener("mousedown", (e) => (pressedAt = e.clientX));
    u.over.addEventListener("click", (e) => {
      if (Math.abs(e.clientX - pressedAt) < clickTolerance) open(pointedStep(u, latest.current));
    });
    const observer = new ResizeObserver(() => u.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    plot.current = u;
    return () => {
      observer.disconnect();
      u.destroy();
    };
  }, [isDark(), series.length]);
  useLayoutEffect(() => {
    if (!plot.current) return;
    plot.current.setData(plotData(props));
    markGaps(plot.current, props);
  }, [isDark(), JSON.stringify([since, step, series, gaps])]);

  const last = stepCount(props) - 1;
  const index = Math.min(chosen ?? last, last);
  const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
    if (e.altKey || e.metaKey) return;
    const to = { ArrowLeft: Math.max(0, index - 1), ArrowRight: Math.min(last, index + 1), Home: 0, End: last }[e.key];
    if (to !== undefined) {
      plot.current?.setCursor({ left: plot.current.valToPos(since + (to + 0.5) * step, "x"), top: 0 }, false);
      choose(to);
    } else if (e.key === "Enter") open(index);
    else return;
    e.preventDefault();
  };
  const start = since + index * step;
  const period = formatPeriod(start, start + step);
  const inGap = gaps.some(([from, to]) => from <= start && to >= start + step);
  const valueText = (/** @type {Series} */ { values }) => {
    const value = values[index] ?? null;
    return value === null ? "–" : kind === "counts" ? formatNumber(value) : formatDuration(value);
  };
  return html`<div class="chart" dir="ltr">
    <div
      ref=${box}
      class=${cx("plot", chosen !== null && href?.(index) && "opens")}
      role="slider"
      tabindex="0"
      aria-label=${label}
      aria-valuemin="0"
      aria-valuemax=${last}
      aria-valuenow=${index}
      aria-valuetext=${`${period}: ${inGap ? "no data" : series.map((s) => `${s.name} ${valueText(s)}`).join(", ")}`}
      onKeyDown=${onKeyDown}
    ></div>
    <p class="legend" aria-hidden="true">
      ${series.map((s) => html`<span><i class=${s.look}></i>${s.name} <b>${chosen !== null && valueText(s)}</b></span>`)}
      ${(chosen === null ? gaps.length > 0 : inGap) && html`<span><i class="no-data"></i>no data</span>`}
      ${chosen !== null && html`<span class="period">${period}</span>`}
    </p>
  </div>`;
}

/**
 * Renders a bar chart without axes. Zero is a thin line, and null is blank.
 * @param {{label: string, values: (number | null)[], look: Series["look"]}} props
 */
export function Sparkline({ label, values, look }) {
  const most = Math.max(1, ...values.map(Number));
  const bars = values.map((v, i) => (v ? `M${i} 20h1v-${Math.max(2, (20 * v) / most)}h-1z` : ""));
  const zeros = values.map((v, i) => (v === 0 ? `M${i} 20h1v-1h-1z` : ""));
  return html`<svg class="sparkline" viewBox=${`0 0 ${values.length} 20`} preserveAspectRatio="none" role="img">
    <title>${label}</title>
    <path class="zero" d=${zeros.join("")} />
    <path class=${look} d=${bars.join("")} />
  </svg>`;
}
