// The waterfall of a run's steps. Loops and child runs expand in place, with one request each.

import { html, useEffect, useMemo, useRef, useState } from "../lib/ui.js";
import { path } from "../lib/api.js";
import { StaleSearchNotice } from "../lib/auto-refresh.js";
import { Card, Loaded, StateBadge } from "../lib/components.js";
import { formatCount, formatDuration, formatNumber, now } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * @typedef {object} Scope  What the rows of one list have in common.
 * @property {number} run  The run that the rows belong to.
 * @property {number} depth
 * @property {number} begin  The start of the time axis, in Unix milliseconds.
 * @property {number} length  The length of the time axis, in milliseconds.
 * @property {string} order  The order of loop items.
 */

const orders = { run_time: "Longest run time", duration: "Longest total time", number: "In order" };
/** The numbers of items that a loop shows, first by default and then after each click on "Show more". */
const itemLimits = [5, 50, 250, 1000];
/** The number of loops that are expanded by default. */
const expandedLoops = 3;

/** @param {string | undefined} at */
const timeOrNow = (at) => (at ? Date.parse(at) : now.value);

/**
 * Loads a timeline. It polls until the work has finished, because a change to a job or a child run
 * is not reported as a change to the run.
 * @param {number} run
 * @param {string | undefined} finishedAt
 * @param {Record<string, string | number>} [query]
 */
export function useTimeline(run, finishedAt, query) {
  const timeline = useResource(path`/v1/runs/${run}/timeline`, { query, watch: ["run:" + run] });
  const seen = useRef(finishedAt);
  useEffect(() => {
    if (seen.current !== finishedAt) timeline.reload();
    seen.current = finishedAt;
    if (finishedAt) return;
    const timer = setInterval(timeline.invalidate, 3000);
    return () => clearInterval(timer);
  }, [finishedAt]);
  return timeline;
}

/** @param {{run: Api<"Run">, timeline: ReturnType<typeof useTimeline>}} props */
export function Timeline({ run, timeline }) {
  const [order, setOrder] = useState("run_time");
  /** @type {Api<"TimelineSpan">[] | undefined} */
  const spans = timeline.data?.spans;
  if (spans?.length === 0) return null;
  const begin = Date.parse(run.created_at);
  const scope = { run: run.id, depth: 0, begin, length: Math.max(1, timeOrNow(run.finished_at) - begin), order };
  const controls = html`<div class="bar">
    ${["waiting", "running", "completed", "failed"].map(
      (look) =>
        html`<small class="timeline-key"
          ><span class="track"><i class=${look}></i></span>${look}</small
        >`,
    )}
    ${
      spans?.some((s) => s.executions || s.run) &&
      html`<select
        aria-label="Order of loop items"
        value=${order}
        onChange=${(/** @type {any} */ e) => setOrder(e.target.value)}
      >
        ${Object.entries(orders).map(([value, label]) => html`<option value=${value}>${label}</option>`)}
      </select>`
    }
  </div>`;
  return html`<${Card} title="Timeline" class="timeline" actions=${controls}>
    <div class="span dim" aria-hidden="true">
      <small>Step</small>
      <span class="time-axis">${[0, 0.5, 1].map((f) => html`<small>${f && formatDuration(f * scope.length)}</small>`)}</span>
      <small class="num">Waited</small><small class="num">Ran</small>
    </div>
    <${Steps} timeline=${timeline} scope=${scope} />
    <${StaleSearchNotice} />
  </>`;
}

/** @param {{timeline: ReturnType<typeof useTimeline>, scope: Scope}} props */
const Steps = ({ timeline, scope }) =>
  html`<${Loaded} of=${timeline}>${(/** @type {Api<"RunTimeline">} */ { spans }) => {
    const expanded = spans.filter((s) => s.executions).slice(0, expandedLoops);
    return html`<ul>
      ${spans.map((s) => html`<${Span} key=${s.step} span=${s} scope=${scope} expanded=${expanded.includes(s)} />`)}
    </ul>`;
  }}</>`;

/** @param {{span: Api<"TimelineSpan">, scope: Scope}} props */
function ChildRun({ span, scope }) {
  const run = span.run ?? 0;
  return html`<${Steps} timeline=${useTimeline(run, span.finished_at)} scope=${{ ...scope, run }} />`;
}

/**
 * Renders the items, repetitions or attempts of a step.
 * @param {{span: Api<"TimelineSpan">, scope: Scope}} props
 */
function Executions({ span, scope }) {
  const [size, setSize] = useState(0);
  const [after, setAfter] = useState(0);
  const query = { step: span.step, order: scope.order, limit: itemLimits[size] ?? 1, after };
  const timeline = useTimeline(scope.run, span.finished_at, query);
  const button = (/** @type {string} */ label, /** @type {() => void} */ onClick) =>
    html`<button type="button" onClick=${onClick}>${label}</button>`;
  return html`<${Loaded} of=${timeline}>${(/** @type {Api<"RunTimeline">} */ t) => {
    const { spans, examined, next_after: next } = t;
    const inOrder = scope.order === "number";
    const range =
      !inOrder && (after || next)
        ? ` among items ${formatNumber(after + 1)} to ${formatNumber(next ?? after + examined)}`
        : "";
    const shown = `${formatNumber(spans.length)}${!inOrder && spans.length < examined ? " slowest" : ""}`;
    const note = range ? `Showing the ${shown}${range}.` : `Showing ${shown} of ${formatNumber(span.executions)}.`;
    // A short loop is easier to follow in its original order.
    const rows = examined <= 5 ? spans.toSorted((a, b) => (a.number ?? 0) - (b.number ?? 0)) : spans;
    return html`<ul>
      ${rows.map((s) => html`<${Span} key=${s.number} span=${s} scope=${scope} />`)}
      ${
        spans.length < (span.executions ?? 0) &&
        html`<li class="bar span-name" style=${{ "--depth": scope.depth + 1 }}>
          <small>${note}${t.partial && !next && " Not all were examined."}</small>
          ${(spans.length < examined || !!next) && size < itemLimits.length - 1 && button("Show more", () => setSize(size + 1))}
          ${!!next && button("Show later items", () => setAfter(next))}
          ${after > 0 && button("Show first items", () => setAfter(0))}
        </li>`
      }
    </ul>`;
  }}</>`;
}

/** @param {{span: Api<"TimelineSpan">, scope: Scope, expanded?: boolean}} props */
function Span({ span: s, scope, expanded = false }) {
  const [toggled, setToggled] = useState(/** @type {boolean | null} */ (null));
  const isOpen = toggled ?? expanded;
  const Children = s.executions ? Executions : s.run ? ChildRun : null;
  const name = s.step.replace(/^~/, "compensate ") + (s.number ? ` #${s.number}` : "");
  const href = s.job ? link(["jobs", s.job]) : s.run ? link(["runs", s.run]) : "";
  const note = s.executions
    ? `× ${formatNumber(s.executions)}`
    : (s.attempts ?? 0) > 1
      ? formatCount(s.attempts ?? 0, "attempt")
      : s.agent && `on ${s.agent}`;
  return html`<li>
    <div class="span">
      <span class="span-name" style=${{ "--depth": scope.depth }}>
        ${
          Children
            ? html`<button
                type="button"
                class="plain toggle"
                aria-expanded=${isOpen}
                aria-label=${"Show details of " + name}
                onClick=${() => setToggled(!isOpen)}
              ></button>`
            : html`<span class="toggle"></span>`
        }
        <span title=${name}>${href ? html`<${Link} href=${href}>${name}</>` : name} <small>${note}</small></span>
        ${!["completed", "running"].includes(s.state) && html`<${StateBadge} of=${s.state} />`}
      </span>
      ${s.started_at ? html`<${Timing} span=${s} scope=${scope} />` : html`<small class="time-axis">No timing is available.</small>`}
    </div>
    ${isOpen && Children && html`<${Children} key=${s.executions ? scope.order : s.run} span=${s} scope=${{ ...scope, depth: scope.depth + 1 }} />`}
  </li>`;
}

/**
 * Renders a span's bar, followed by its wait and run times.
 * @param {{span: Api<"TimelineSpan">, scope: Scope}} props
 */
function Timing({ span: s, scope }) {
  const bar = (/** @type {{started_at?: string, finished_at?: string}} */ p, /** @type {string} */ look) => {
    const [from, to] = [timeOrNow(p.started_at), timeOrNow(p.finished_at)];
    const percent = (/** @type {number} */ ms) => `${Math.min(99.5, Math.max(0, (99.5 * ms) / scope.length))}%`;
    return html`<i
      class=${look}
      title=${formatDuration(to - from)}
      style=${{ insetInlineStart: percent(from - scope.begin), width: percent(to - from) }}
    ></i>`;
  };
  const total = timeOrNow(s.finished_at) - timeOrNow(s.started_at);
  // Work that is still running has continued since the response was computed.
  const runningSince = s.periods?.find((p) => !p.finished_at)?.started_at;
  const loadedAt = useMemo(Date.now, [s]);
  const ran = s.run_time_ms + (runningSince ? Math.max(0, now.value - loadedAt) : 0);
  const time = (/** @type {string} */ label, /** @type {number} */ ms) =>
    html`<span class="num"><span class="hidden">${label} </span>${ms > 0 ? formatDuration(ms) : "–"}</span>`;
  return html`<span class="track" aria-hidden="true">
      ${bar(s, s.group ? "encloses" : "waiting")}
      ${s.periods?.map((p) => bar(p, p.failed ? "failed" : p.finished_at ? "completed" : "running"))}
    </span>
    ${s.group ? html`<span class="num total dim">${formatDuration(total)} in total</span>` : [time("waited", total - ran), time("ran", ran)]}`;
}
