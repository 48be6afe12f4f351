// A heat map of how often a schedule fires in each hour of the next two weeks.

import { html } from "../lib/ui.js";
import { formatCount, formatTime } from "../lib/format.js";

const days = 14;
const hour = 3600_000;
const dayName = new Intl.DateTimeFormat(undefined, { weekday: "short", day: "numeric" });

/**
 * @param {object} props
 * @param {{planned_at: string}[]} props.next  The upcoming ticks, in chronological order.
 * @param {boolean} props.more  Whether the list was truncated, so that later ticks are unknown.
 */
export function Calendar({ next, more }) {
  const start = new Date();
  start.setHours(0, 0, 0, 0);
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const { planned_at } of next) {
    const t = new Date(planned_at);
    const key = t.toDateString() + t.getHours();
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  const last = more ? Date.parse(next.at(-1)?.planned_at ?? "") : Infinity;
  const most = Math.max(1, ...counts.values());
  const rows = Array.from({ length: days }, (_, i) => {
    const day = new Date(start);
    day.setDate(day.getDate() + i);
    return day;
  });
  return html`<div
      class="calendar"
      role="img"
      aria-label=${`Next ${formatCount(next.length, "tick")}: ${next
        .slice(0, 5)
        .map((n) => formatTime(n.planned_at))
        .join("; ")}`}
    >
      <div class="hours">
        <span></span>${[0, 6, 12, 18].map((h) => html`<small>${String(h).padStart(2, "0")}:00</small>`)}
      </div>
      ${rows.map(
        (day) =>
          html`<div>
            <small>${dayName.format(day)}</small>
            ${Array.from({ length: 24 }, (_, h) => {
              const at = new Date(day);
              at.setHours(h);
              const n = counts.get(at.toDateString() + h) ?? 0;
              const unknown = at.getTime() + hour > last;
              const title = unknown
                ? "Later ticks are not shown"
                : `${formatTime(at.toISOString())}: ${n ? formatCount(n, "tick") : "no ticks"}`;
              return html`<i
                class=${n ? "fires" : unknown ? "unknown" : at.getTime() + hour < Date.now() ? "past" : ""}
                style=${n ? { opacity: 0.45 + (0.55 * n) / most } : undefined}
                title=${title}
              ></i>`;
            })}
          </div>`,
      )}
    </div>
    <p class="dim">Shown in your browser's time zone, ${dayName.resolvedOptions().timeZone}.</p>`;
}
