// Draws a workflow's steps as a graph. If the graph is for a workflow run, it also shows the state
// of each step.

import { cx, html, useLayoutEffect, useMemo, useRef, useState } from "../lib/ui.js";
import { Elapsed, formatNumber } from "../lib/format.js";
import { describeRollback } from "./run-rollback.js";
import { layout } from "./workflow-layout.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {import("./workflow-layout.js").Step} Step */
/** @typedef {Omit<Api<"RunStep">, "state"> & {state: string, summary?: string}} StepState  Only a step in a loop has a summary. */

/**
 * Display names for step kinds. Other kinds are shown unchanged.
 * @type {Record<string, string>}
 */
const kindLabels = { steps: "group", set: "value", log: "note", until: "wait", delay: "wait", succeed: "finish early" };

/** @param {Step} s */
export const stepKindLabel = (s) =>
  [s.rollout ? "rollout" : s.loop ? "loop" : "", kindLabels[s.kind] ?? s.kind, s.name].filter(Boolean).join(" · ");

/**
 * @param {object} props
 * @param {Step[]} props.steps
 * @param {StepState[]} [props.states]  The state of each step, when the graph shows a run.
 * @param {string} [props.selected]
 * @param {(id: string) => void} [props.onSelect]
 */
export function Graph({ steps, states = [], selected, onSelect }) {
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const [room, setRoom] = useState(Infinity);
  const [zoomed, setZoomed] = useState(0);
  useLayoutEffect(() => setRoom((box.current?.clientWidth ?? Infinity) - 8), []);
  // Compute the layout again only if the content of the steps array has changed. Comparing the
  // array by identity would not work, because each reload of a workflow run creates a new array.
  const l = useMemo(() => layout(steps), [JSON.stringify(steps)]);
  // Unless the user has zoomed, shrink the graph to fit the available width. Do not shrink it below
  // 70%, so that the text stays legible.
  const zoom = zoomed || Math.max(0.7, Math.min(1, room / l.width));
  const of = new Map(states.map((s) => [s.id, s]));
  return html`<div class="zoom" role="group" aria-label="Zoom">
      <button type="button" class="plain" aria-label="Zoom out" onClick=${() => setZoomed(Math.max(0.1, zoom / 1.25))}>
        −
      </button>
      <button type="button" class="plain" title="Reset zoom" onClick=${() => setZoomed(0)}>
        ${Math.round(zoom * 100)}%
      </button>
      <button type="button" class="plain" aria-label="Zoom in" onClick=${() => setZoomed(Math.min(2, zoom * 1.25))}>
        +
      </button>
    </div>
    <div class="graph" role="group" aria-label="Steps" ref=${box}>
      <div dir="ltr" style=${{ width: l.width + "px", height: l.height + "px", zoom: String(zoom) }}>
        ${l.boxes.filter((b) => b.group).map((b) => html`<div key=${b.step.id} class="group" style=${boxStyle(b)}></div>`)}
        <svg width=${l.width} height=${l.height} aria-hidden="true">
          ${l.lines.map((x) => html`<path key=${x.from + " " + x.to} d=${x.path} class=${((of.get(x.from)?.finished_at && of.has(x.to)) || !!of.get(x.to)?.summary) && "done"} />`)}
        </svg>
        ${l.labels.map((x) => html`<small style=${{ left: x.x + "px", top: x.y + "px" }}>${x.text}</small>`)}
        ${l.boxes.map(
          (b) =>
            html`<${Node}
              key=${b.step.id}
              box=${b}
              state=${of.get(b.step.id)}
              undone=${of.get("~" + b.step.id)}
              selected=${b.step.id === selected}
              onSelect=${onSelect}
            />`,
        )}
      </div>
    </div>`;
}

/** @param {{x: number, y: number, width: number, height: number}} b */
const boxStyle = (b) => ({ left: b.x + "px", top: b.y + "px", width: b.width + "px", height: b.height + "px" });

/** @param {NonNullable<StepState["items"]>} items */
function describeItems({ completed, total, failed, cancelled }) {
  const parts = [`${formatNumber(completed)} of ${formatNumber(total)}`];
  if (failed) parts.push(`${formatNumber(failed)} failed`);
  if (cancelled) parts.push(`${formatNumber(cancelled)} cancelled`);
  return parts.join(", ");
}

/** @param {{box: import("./workflow-layout.js").Box, state?: StepState, undone?: StepState, selected: boolean, onSelect?: (id: string) => void}} props */
function Node({ box, state, undone, selected, onSelect }) {
  const s = box.step;
  const items = state?.items;
  const rollback = describeRollback(undone);
  const summary = undone
    ? `${undone.state === "completed" ? "compensated" : "compensation " + undone.state}`
    : state?.state.replaceAll("_", " ");
  return html`<button
    type="button"
    class=${cx("node", state?.state, undone && "undone")}
    style=${boxStyle(box.group ? { ...box, height: 44 } : box)}
    aria-pressed=${selected}
    title=${s.id}
    onClick=${() => onSelect?.(s.id)}
  >
    <span class="mark" aria-hidden="true"></span>
    <b>${s.id}</b>
    <small>${rollback?.counts ?? (items ? describeItems(items) : state?.summary || stepKindLabel(s))}</small>
    ${state && html`<span class="hidden">${summary}</span>`}
    ${state?.started_at && state.state !== "skipped" && html`<small class="took"><${Elapsed} from=${state.started_at} to=${state.finished_at} /></small>`}
  </button>`;
}
