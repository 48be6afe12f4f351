// The parts that the timelines of runs and jobs share.

import { html, useEffect, useMemo, useRef, useState } from "../lib/ui.js";
import { StaleSearchNotice } from "../lib/auto-refresh.js";
import { Card, StateBadge } from "../lib/components.js";
import { formatDuration, now } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { useResource } from "../lib/resource.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Path } from "../lib/routes.js" */
/** @import { Children } from "../lib/ui.js" */

/**
 * @typedef {object} Axis
 * @property {number} depth  The indentation of a row.
 * @property {number} begin  The start of the time axis, in Unix milliseconds.
 * @property {number} length  The length of the time axis, in milliseconds.
 *
 * @typedef {Omit<Api<"TimelineSpan">, "step">} Span
 */

/** @param {string | undefined} at */
const timeOrNow = (at) => (at ? Date.parse(at) : now.value);

/**
 * Returns the axis that covers a job or run.
 * @param {{created_at: string, finished_at?: string}} work
 * @returns {Axis}
 */
export function axisOf(work) {
  const begin = Date.parse(work.created_at);
  return { depth: 0, begin, length: Math.max(1, timeOrNow(work.finished_at) - begin) };
}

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
  return html`<${Card} title="Timeline" class="timeline" actions=${html`<div class="bar">${key}${controls}</div>`}>
    <div class="span dim" aria-hidden="true">
      <small>Step</small>
      <span class="time-axis">${[0, 0.5, 1].map((f) => html`<small>${f && formatDuration(f * axis.length)}</small>`)}</span>
      <small class="num">Waited</small><small class="num">Ran</small>
    </div>
    ${children}
    <${StaleSearchNotice} />
  </>`;
}

/**
 * Renders a row, which can be expanded if it has children. The message is always visible.
 * @param {{name: string, href: string, note: Children, message?: Children, span: Span, axis: Axis, expanded: boolean, children: Children}} props
 */
export function Row({ name, href, note, message, span, axis, expanded, children }) {
  const [toggled, setToggled] = useState(/** @type {boolean | null} */ (null));
  const isOpen = toggled ?? expanded;
  const toggle = html`<button
    type="button"
    class="plain toggle"
    aria-expanded=${isOpen}
    aria-label=${"Show details of " + name}
    onClick=${() => setToggled(!isOpen)}
  ></button>`;
  return html`<li style=${{ "--depth": axis.depth }}>
    <div class="span">
      <span class="span-name">
        ${children ? toggle : html`<span class="toggle"></span>`}
        <span title=${name}>${href ? html`<${Link} href=${href}>${name}</>` : name} <small>${note}</small></span>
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
    const percent = (/** @type {number} */ ms) => `${Math.min(99.5, Math.max(0, (99.5 * ms) / axis.length))}%`;
    return html`<i
      class=${look}
      title=${formatDuration(to - from)}
      style=${{ insetInlineStart: percent(from - axis.begin), width: percent(to - from) }}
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
