// A chart of jobs per second over the last minute. The chart is drawn from the event counts that
// the change stream reports, so it needs no extra requests. It starts when the page is opened.

import { html, useEffect, useMemo } from "../lib/ui.js";
import { TimeChart } from "../lib/chart.js";
import { onChanges } from "../lib/changes.js";
import { now } from "../lib/format.js";

const windowSeconds = 60;

export function ThroughputChart() {
  /**
   * Event counts by type for each recent second, keyed by Unix time.
   * @type {Map<number, Record<string, number>>}
   */
  const counts = useMemo(() => new Map(), []);
  useEffect(
    () =>
      onChanges(({ events }) => {
        const second = Math.floor(Date.now() / 1000);
        const sums = counts.get(second) ?? {};
        for (const [type, n] of Object.entries(events)) sums[type] = (sums[type] ?? 0) + n;
        counts.set(second, sums);
        for (const old of counts.keys()) if (old < second - windowSeconds) counts.delete(old);
      }),
    [],
  );
  const opened = useMemo(() => Math.floor(Date.now() / 1000), []);
  const end = Math.floor(now.value / 1000);
  const first = Math.max(opened, end - windowSeconds);
  const sum = (/** @type {string[]} */ ...types) =>
    Array.from({ length: Math.max(1, end - first) }, (_, i) =>
      types.reduce((n, t) => n + (counts.get(first + i)?.[t] ?? 0), 0),
    );
  const series = [
    { name: "completed", look: "good", values: sum("job.completed") },
    { name: "retried", look: "waiting", values: sum("job.retrying") },
    { name: "failed", look: "bad", values: sum("job.failed", "job.timed_out") },
  ];
  return html`<${TimeChart}
    label="Jobs per second"
    kind="counts"
    since=${first * 1000}
    step=${1000}
    series=${series}
    gaps=${[]}
  />`;
}
