// A timeline of what each schedule did in the last day, and of its next ticks.

import { html } from "../lib/ui.js";
import { loaded } from "../lib/components.js";
import { Time, formatNumber, formatPeriod, parseDuration } from "../lib/format.js";
import { useList } from "../lib/list.js";
import { useResource } from "../lib/resource.js";
import { link, navigate } from "../lib/router.js";
import { table } from "../lib/table.js";
import { workLink } from "./schedule-results.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Column } from "../lib/table.js" */
/** @typedef {Api<"ScheduleTimeline">} Day */
/** @typedef {Api<"TimelineRow">} Row */

/** The counts of a slot. The first one that is not zero determines the slot's mark. */
const kinds = /** @type {const} */ ([
  "failed",
  "missed",
  "unknown",
  "running",
  "completed",
  "skipped",
  "paused",
  "started",
  "planned",
]);

const hour = 3600_000;
const hourFormat = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });
const every = 30_000;

/** @type {Column<{name: string}>} */
export const nameColumn = {
  title: "Name",
  cell: (s) => html`<a href=${link(["schedules", s.name])} title=${s.name}>${s.name}</a>`,
};

/** @type {Column<{next_at?: string}>} */
export const nextColumn = {
  title: "Next",
  width: "4.2rem",
  wide: true,
  end: true,
  cell: (s) => html`<${Time} at=${s.next_at} ago />`,
};

/**
 * Returns the position of a time on the axis, as a CSS percentage.
 * @param {Day} day
 * @param {number} at  Unix milliseconds.
 */
const position = ({ since, until }, at) =>
  (100 * (at - Date.parse(since))) / (Date.parse(until) - Date.parse(since)) + "%";

/**
 * Returns the totals of the slots, such as "1 failed, 9 completed".
 * @param {Row["slots"]} slots
 */
const describe = (slots) =>
  kinds
    .flatMap((kind) => {
      const count = slots.reduce((n, slot) => n + (slot[kind] ?? 0), 0);
      return count ? `${formatNumber(count)} ${kind}` : [];
    })
    .join(", ");

/** @param {{query: Record<string, string>, empty: import("../lib/ui.js").Children}} props */
export function Timeline({ query, empty }) {
  // The pages of the list load at different times, but must share one axis.
  const axis = useResource("/v1/schedule-timeline", { query: { limit: 1 }, every });
  const list = useList("/v1/schedule-timeline", {
    items: "schedules",
    key: (s) => s.name,
    kind: "schedule",
    query,
    every,
  });
  return loaded(axis, (day) => [
    table({
      label: "Timeline",
      list,
      rows: list.rows,
      rowKey: (s) => s.name,
      onOpen: (s) => navigate(link(["schedules", s.name])),
      empty,
      columns: [
        nameColumn,
        {
          title: "Last 24 hours",
          head: hourLabels(day),
          width: "4fr",
          wide: true,
          cell: (s) => html`<${Track} day=${day} row=${s} />`,
        },
        nextColumn,
      ],
    }),
    html`<p class="bar day-key" aria-hidden="true">
      ${kinds.map((kind) => html`<small><i class=${"slot " + kind} />${kind}</small>`)}
      <small><i class="partial" />incomplete history</small>
    </p>`,
  ]);
}

/** @param {Day} day */
function hourLabels(day) {
  const now = Date.parse(day.now);
  const labels = [];
  // The margins leave room for the first label and for "now".
  for (let at = new Date(day.since).setMinutes(0, 0, 0) + 2 * hour; at < now - 3 * hour; at += hour) {
    if (new Date(at).getHours() % 6 === 0)
      labels.push(html`<span style=${{ left: position(day, at) }}>${hourFormat.format(at)}</span>`);
  }
  return html`<div class="day-axis">${labels}<b style=${{ left: position(day, now) }}>now</b></div>`;
}

/** @param {{day: Day, row: Row}} props */
function Track({ day, row: { name, slots, incomplete_before } }) {
  const step = parseDuration(day.step);
  // A row can have over a hundred marks, so only its latest problem is a tab stop.
  const lastProblem = slots.findLast((s) => s.failed || s.missed);
  const createsJobs = slots.some((s) => s.job);
  const style = { "--now": position(day, Date.parse(day.now)), "--slot": position(day, Date.parse(day.since) + step) };
  return html`<div class="day" role="group" aria-label=${describe(slots) || "No ticks"} style=${style}>
    ${incomplete_before && html`<i class="partial" style=${{ width: position(day, Date.parse(incomplete_before)) }} />`}
    ${slots.map((slot) => {
      const at = Date.parse(slot.at);
      // Results outlive the tick history, which has the IDs.
      const searchable = createsJobs && (slot.failed || slot.completed);
      const filter = `schedule=${name} finished_after=${slot.at} finished_before=${new Date(at + step).toISOString()}`;
      return html`<a
        key=${at}
        class=${"slot " + kinds.find((kind) => slot[kind])}
        style=${{ left: position(day, at) }}
        href=${workLink(slot) || (searchable ? link("jobs", { filter }) : link(["schedules", name]))}
        title=${`${formatPeriod(at, at + step)}: ${describe([slot])}`}
        tabindex=${slot === lastProblem ? 0 : -1}
      />`;
    })}
  </div>`;
}
