// The waterfall of a run's steps. Loops and child runs expand in place, with one request each.

import { html, useContext, useState } from "../lib/ui.js";
import { path } from "../lib/api.js";
import { loaded } from "../lib/components.js";
import { formatCount, formatNumber } from "../lib/format.js";
import { Row, TimelineCard, usePolled } from "./timeline.js";
import { hasFailed, jobOrRun, SelectionContext } from "./timeline-selection.js";
import { useAxis } from "./timeline-zoom.js";

/** @import { QueryOf } from "../lib/routes.js" */
/** @import { FieldEvent } from "../lib/ui.js" */
/** @import { Api } from "../lib/api_gen.js" */

/**
 * Renders the durable steps of a span's job. It is passed in because job-steps.js imports this module.
 * @typedef {(props: {span: Api<"TimelineSpan">, scope: Scope}) => import("../lib/ui.js").Children} JobSteps
 *
 * What the rows of one list have in common: their axis, their run and the order of loop items.
 * @typedef {import("./timeline-zoom.js").Axis & {run: number, order: string, JobSteps: JobSteps}} Scope
 */

const orders = { run_time: "Longest run time", duration: "Longest total time", number: "In order" };
/** The numbers of items that a loop shows, first by default and then after each click on "Show more". */
const itemLimits = [5, 50, 250, 500];
/** The number of loops that are expanded by default. */
const expandedLoops = 3;
/** `after` is the number of items that earlier pages examined. */
const firstPage = { cursor: "", after: 0 };

/**
 * @param {number} run
 * @param {string | undefined} finishedAt
 * @param {QueryOf<"GET", "/v1/runs/{id}/timeline">} [query]
 */
export const useTimeline = (run, finishedAt, query) =>
  usePolled(path("/v1/runs/{id}/timeline", run), finishedAt, { query, watch: ["run:" + run] });

/** @param {{run: Api<"Run">, timeline: ReturnType<typeof useTimeline>, JobSteps: JobSteps}} props */
export function Timeline({ run, timeline, JobSteps }) {
  const [order, setOrder] = useState("run_time");
  const axis = useAxis(run);
  const spans = timeline.data?.spans;
  if (spans?.length === 0) return null;
  const scope = { ...axis, run: run.id, order, JobSteps };
  const select =
    spans?.some((s) => s.executions || s.run) &&
    html`<select
      aria-label="Order of loop items"
      value=${order}
      onChange=${(/** @type {FieldEvent} */ e) => setOrder(e.target.value)}
    >
      ${Object.entries(orders).map(([value, label]) => html`<option value=${value}>${label}</option>`)}
    </select>`;
  return html`<${TimelineCard} axis=${scope} controls=${select}><${Steps} timeline=${timeline} scope=${scope} /></>`;
}

/** @param {{timeline: ReturnType<typeof useTimeline>, scope: Scope}} props */
const Steps = ({ timeline, scope }) =>
  loaded(timeline, ({ spans }) => {
    const expanded = [spans.find(hasFailed), ...spans.filter((s) => s.executions).slice(0, expandedLoops)];
    return html`<ul>
      ${spans.map((s) => html`<${Span} key=${s.step} span=${s} scope=${scope} expanded=${expanded.includes(s)} />`)}
    </ul>`;
  });

/** @param {{span: Api<"TimelineSpan">, scope: Scope}} props */
export function ChildRun({ span, scope }) {
  const run = span.run ?? 0;
  return html`<${Steps} timeline=${useTimeline(run, span.finished_at)} scope=${{ ...scope, run }} />`;
}

/**
 * Renders the items, repetitions or attempts of a step.
 * @param {{span: Api<"TimelineSpan">, scope: Scope}} props
 */
function Executions({ span, scope }) {
  const [size, setSize] = useState(0);
  const [{ cursor, after }, setPage] = useState(firstPage);
  const query = { step: span.step, order: scope.order, limit: itemLimits[size] ?? 1, cursor };
  const timeline = useTimeline(scope.run, span.finished_at, query);
  const button = (/** @type {string} */ label, /** @type {() => void} */ onClick) =>
    html`<button type="button" onClick=${onClick}>${label}</button>`;
  return loaded(timeline, (t) => {
    const { spans, examined, next_cursor: next } = t;
    const inOrder = scope.order === "number";
    const range =
      !inOrder && (after || next) ? ` among items ${formatNumber(after + 1)} to ${formatNumber(after + examined)}` : "";
    const which = spans.every(hasFailed) ? " failed" : spans.some(hasFailed) ? " failed or slowest" : " slowest";
    const shown = formatNumber(spans.length) + (!inOrder && spans.length < examined ? which : "");
    const failure = spans.find(hasFailed);
    const note = range ? `Showing the ${shown}${range}.` : `Showing ${shown} of ${formatNumber(span.executions)}.`;
    // A short loop is easier to follow in its original order.
    const rows = examined <= 5 && !failure ? spans.toSorted((a, b) => (a.number ?? 0) - (b.number ?? 0)) : spans;
    return html`<ul>
      ${rows.map((s) => html`<${Span} key=${s.number} span=${s} scope=${scope} expanded=${s === failure} />`)}
      ${
        spans.length < (span.executions ?? 0) &&
        html`<li class="bar span-name" style=${{ "--depth": scope.depth + 1 }}>
          <small>${note}${t.partial && !next && " Not all were examined."}</small>
          ${(spans.length < examined || !!next) && size < itemLimits.length - 1 && button("Show more", () => setSize(size + 1))}
          ${!!next && button("Show later items", () => setPage({ cursor: next, after: after + examined }))}
          ${after > 0 && button("Show first items", () => setPage(firstPage))}
        </li>`
      }
    </ul>`;
  });
}

/** @param {{span: Api<"TimelineSpan">, scope: Scope, expanded?: boolean}} props */
function Span({ span: s, scope, expanded = false }) {
  const Children = s.executions ? Executions : s.run ? ChildRun : s.has_steps ? scope.JobSteps : null;
  const name = s.step.replace(/^~/, "compensate ") + (s.number ? ` #${s.number}` : "");
  const note = s.executions
    ? `× ${formatNumber(s.executions)}`
    : (s.attempts ?? 0) > 1
      ? formatCount(s.attempts ?? 0, "attempt")
      : s.agent && `on ${s.agent}`;

  const step = { run: scope.run, step: s.step };
  const selects = s.number ? (jobOrRun(s.job, s.run) ?? { ...step, item: s.number }) : step;
  const { selected } = useContext(SelectionContext);
  const [wasLinked] = useState(!!selected?.step && (selected.run ?? selected.job) === (s.run ?? s.job));

  return html`<${Row} name=${name} selects=${selects} note=${note} span=${s} axis=${scope} expanded=${expanded || wasLinked}>
    ${Children && html`<${Children} key=${s.executions ? scope.order : s.run} span=${s} scope=${{ ...scope, depth: scope.depth + 1 }} />`}
  </>`;
}
