// The parts that the timelines of runs and jobs share.

import { cx, html, useContext, useEffect, useMemo, useRef, useState } from "../lib/ui.js";
import { StaleSearchNotice } from "../lib/auto-refresh.js";
import { Card, StateBadge } from "../lib/components.js";
import { formatDuration, now } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { currentRoute, link, setQuery } from "../lib/router.js";
import { revealPane, SelectionContext, selectionKey, selectionQuery } from "./timeline-selection.js";
import { DragToZoom, timeOrNow } from "./timeline-zoom.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Path } from "../lib/routes.js" */
/** @import { Children } from "../lib/ui.js" */
/** @import { Selection } from "./timeline-selection.js" */
/** @import { Axis } from "./timeline-zoom.js" */

/** @typedef {Omit<Api<"TimelineSpan">, "step">} Span */

/**
 * Loads a timeline. It polls until the work has finished, because a change to a child is not reported
 * as a change to its parent.
 * @template {Path<"GET">} P
 * @param {P} path
 * @param {string | undefined} finishedAt
 * @param {import("../lib/resource.js").ResourceOptions<P>} options
 */
export function usePolled(path, finishedAt, options) {
  const timeline = useResource(path, options);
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

/** @param {{axis: Axis, controls?: Children, children: Children}} props */
export function TimelineCard({ axis, controls, children }) {
  const key = ["waiting", "running", "completed", "failed"].map(
    (look) =>
      html`<small class="timeline-key"
        ><span class="track"><i class=${look}></i></span>${look}</small
      >`,
  );
  const reset =
    axis.isZoomed && html`<button type="button" class="primary" onClick=${() => axis.zoom(null)}>Reset zoom</button>`;
  // The labels of a zoomed axis are relative to its start, because "4 min" has too few digits to tell them apart.
  const start = axis.isZoomed ? formatDuration(axis.begin - axis.origin) : 0;
  const ticks = [0.5, 1].map((fraction) => (axis.isZoomed ? "+" : "") + formatDuration(fraction * axis.length));

  return html`<${Card} title="Timeline" class="timeline" actions=${html`<div class="bar">${reset}${controls}</div>`}>
    <${DragToZoom} axis=${axis}>
      <div class="span dim" aria-hidden="true">
        <small>Step</small>
        <span class="time-axis">${[start, ...ticks].map((label) => html`<small>${label}</small>`)}</span>
        <small class="num">Waited</small><small class="num">Ran</small>
      </div>
      ${children}
    </>
    <footer class="bar">${key}<small>Drag to zoom, or press Z on a row.</small></footer>
    <${StaleSearchNotice} />
  </>`;
}

/** The number of rows by which each key moves the selection. */
const rowOffsets = new Map([
  ["ArrowUp", -1],
  ["ArrowDown", 1],
]);

/**
 * Focuses and selects a nearby row.
 * @param {HTMLElement} from  A row's link.
 * @param {number} offset
 */
function moveSelection(from, offset) {
  const links = [...(from.closest(".timeline")?.querySelectorAll("a.row-name") ?? [])];
  const to = links[links.indexOf(from) + offset];
  if (!(to instanceof HTMLElement)) return;
  to.focus();
  to.click();
}

/**
 * Renders a row, which can be expanded if it has children. The message is always visible.
 * @param {object} props
 * @param {string} props.name
 * @param {Selection | undefined} props.selects  What the pane shows for this row, if anything.
 * @param {Children} props.note
 * @param {Children} [props.message]
 * @param {Span} props.span
 * @param {Axis} props.axis
 * @param {boolean} props.expanded  Whether the row starts out expanded.
 * @param {Children} props.children
 */
export function Row({ name, selects, note, message, span, axis, expanded, children }) {
  const [toggled, setToggled] = useState(/** @type {boolean | null} */ (null));
  const isOpen = toggled ?? expanded;
  const toggle = html`<button
    type="button"
    class="plain toggle"
    aria-expanded=${isOpen}
    aria-label=${"Show details of " + name}
    onClick=${(/** @type {Event} */ e) => {
      e.stopPropagation();
      setToggled(!isOpen);
    }}
  ></button>`;

  const { root, selected } = useContext(SelectionContext);
  const query = selects && selectionQuery(selects, root);
  const isSelected = !!selects && selectionKey(selects) === selectionKey(selected);
  const select = (/** @type {MouseEvent} */ e) => {
    const opensTab = e.ctrlKey || e.metaKey || e.shiftKey;
    if (!query || opensTab) return;
    e.preventDefault();
    setQuery(query);
    // The arrow keys send an untrusted click, and must leave the focused row in view.
    if (e.isTrusted) revealPane();
  };

  const onKeyDown = (/** @type {KeyboardEvent & {currentTarget: HTMLElement}} */ e) => {
    if (e.ctrlKey || e.metaKey || e.altKey) return;
    const offset = rowOffsets.get(e.key);
    if (offset) moveSelection(e.currentTarget, offset);
    else if (e.key.toLowerCase() === "z" && span.started_at)
      axis.zoom({ from: timeOrNow(span.started_at), to: timeOrNow(span.finished_at) });
    else return;
    e.preventDefault();
  };
  const label = query
    ? html`<a
        class="row-name"
        href=${link(currentRoute.value.path, query)}
        aria-current=${isSelected}
        onKeyDown=${onKeyDown}
        >${name}</a
      >`
    : name;

  return html`<li style=${{ "--depth": axis.depth }}>
    <div class=${cx("span", isSelected && "selected")} onClick=${select}>
      <span class="span-name">
        ${children ? toggle : html`<span class="toggle"></span>`}
        <span title=${name}>${label} <small>${note}</small></span>
        ${!["completed", "running"].includes(span.state) && html`<${StateBadge} of=${span.state} />`}
      </span>
      ${span.started_at ? html`<${Timing} span=${span} axis=${axis} />` : html`<small class="time-axis">No timing is available.</small>`}
    </div>
    ${message && html`<div class="span-detail">${message}</div>`} ${isOpen && children}
  </li>`;
}

/**
 * Renders a span's bar, followed by its wait and run times.
 * @param {{span: Span, axis: Axis}} props
 */
function Timing({ span: s, axis }) {
  const bar = (/** @type {{started_at?: string, finished_at?: string}} */ p, /** @type {string} */ look) => {
    const [from, to] = [timeOrNow(p.started_at), timeOrNow(p.finished_at)];
    if (axis.isZoomed && (to < axis.begin || from > axis.begin + axis.length)) return null;

    const position = (/** @type {number} */ at) => 99.5 * Math.min(1, Math.max(0, (at - axis.begin) / axis.length));
    return html`<i
      class=${look}
      title=${formatDuration(to - from)}
      style=${{ insetInlineStart: `${position(from)}%`, width: `${Math.max(0, position(to) - position(from))}%` }}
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
