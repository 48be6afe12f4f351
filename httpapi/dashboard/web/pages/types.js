// The list of job types, with the trend of each and its change since the previous period.

import { html } from "../lib/ui.js";
import { Sparkline } from "../lib/chart.js";
import { Card, loaded, PageHeader, StateBadge } from "../lib/components.js";
import { useResource } from "../lib/resource.js";
import { link, navigate } from "../lib/router.js";
import { table } from "../lib/table.js";
import { TimePicker, timeRange } from "../lib/time-range.js";
import {
  Change,
  formatTotal,
  IncompleteNotice,
  measures,
  pointValues,
  relativeChange,
  useComparableCounts,
  useHistory,
} from "./history.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Column } from "../lib/table.js" */
/** @import { Measure } from "./history.js" */

const maxTypes = 500;

/** Points make up most of a response, so only the busiest types have trends. */
const maxTrends = 100;

/**
 * @param {string} title
 * @param {Measure} measure
 * @returns {Column<Api<"HistorySeries">>}
 */
const totalColumn = (title, measure, showChange = false) => ({
  title,
  width: "7.5rem",
  end: true,
  wide: true,
  sort: (s) => measure.of(s.total),
  cell: (s) => html`${showChange && html`<${Change} series=${s} measure=${measure} />`} ${formatTotal(s, measure)}`,
});

export default function Types() {
  const totals = useHistory({ group_by: "type", compare: true, points: false, max_series: maxTypes });
  const trends = useHistory({ group_by: "type", max_series: maxTrends });
  const comparable = useComparableCounts(totals.data);
  const paused = useResource("/v1/types", { query: { paused: true, limit: maxTypes }, watch: ["type"] }).data?.types;
  const known = useResource("/v1/types", { query: { limit: maxTypes }, watch: ["type"] }).data?.types ?? [];
  const pauseBadge = (/** @type {Api<"HistorySeries">} */ s) =>
    paused?.some((t) => t.name === s.name) && html` <${StateBadge} of="paused" />`;
  const typeLink = (/** @type {Api<"HistorySeries">} */ s) => link(["types", s.name ?? ""], timeRange().query);
  /** @type {(name: string, measure: Measure, look: string) => Column<Api<"HistorySeries">>} */
  const trendColumn = (name, measure, look) => ({
    title: "Trend",
    wide: true,
    cell: (s) => {
      const trend = !trends.loading && trends.data?.series.find((t) => t.name === s.name);
      return (
        trend &&
        html`<${Sparkline} label=${`${name} of ${s.name}`} look=${look} values=${pointValues(trend, measure)} />`
      );
    },
  });
  /** @type {Column<Api<"HistorySeries">>[]} */
  const columns = [
    {
      title: "Type",
      width: "2fr",
      sort: (s) => s.name,
      cell: (s) => html`<a href=${typeLink(s)}>${s.name}</a>${pauseBadge(s)}`,
    },
    totalColumn("Completed", measures.completed, comparable),
    trendColumn("Completed jobs", measures.completed, "good"),
    { ...totalColumn("Failed", measures.failed, comparable), width: "6.5rem" },
    trendColumn("Failed jobs", measures.failed, "bad"),
    {
      ...totalColumn("Run p95", measures.run),
      width: "5.5rem",
      wide: false,
    },
    {
      title: "Change",
      width: "4rem",
      end: true,
      sort: (s) => relativeChange(s, measures.run),
      cell: (s) => html`<${Change} series=${s} measure=${measures.run} />`,
    },
    trendColumn("Run time", measures.run, "accent"),
    { ...totalColumn("Wait p95", measures.wait), width: "5.5rem" },
  ];
  return html`<${PageHeader} title="Types" note="Job types, compared with the previous period of the same length"><${TimePicker} /></>
    <${IncompleteNotice} history=${totals.data} />
    ${loaded(
      totals.loading ? { ...totals, data: undefined } : totals,
      ({ series }) =>
        html`${table({
            label: "Job types",
            rows: series.filter((s) => !s.other),
            rowKey: (s) => s.name ?? "",
            onOpen: (s) => navigate(typeLink(s)),
            columns,
            empty: "No jobs were submitted or run in this period.",
          })}
          ${series.length > maxTrends && html`<p class="dim">This page lists up to ${maxTypes} of the busiest types, with trends for the first ${maxTrends}.</p>`}
          <${OtherTypes} names=${known.map((t) => t.name).filter((name) => !series.some((s) => s.name === name))} />`,
    )}`;
}

/**
 * Links to the definitions and tasks that the table lacks, such as a task that has had no job.
 * @param {{names: string[]}} props
 */
function OtherTypes({ names }) {
  if (!names.length) return null;
  return html`<${Card} title="Other job types">
    <div class="bar">${names.map((name) => html`<a key=${name} href=${link(["types", name])}>${name}</a>`)}</div>
  </>`;
}
