// Shows agents as tiles, arranged in groups. A large group shows only some of its agents. Clicking
// a group's name filters the page to that group.

import { cx, html } from "../lib/ui.js";
import { link } from "../lib/router.js";
import { Card } from "../lib/components.js";
import { formatCount, formatNumber } from "../lib/format.js";

/** @import { Api } from "../lib/api_gen.js" */

/** Tiles show agent IDs only if at most this many agents match the selector. */
const maxNamedTiles = 60;

/** @param {{fleet: Api<"AgentGroups">, by: string, color: string, selector: string}} props */
export function AgentMap({ fleet, by, color, selector }) {
  if (!fleet.total) return html`<div class="empty">No agents match the selector.</div>`;
  const top = Math.max(1, fleet.max);
  return html`<div class="cards">
    ${fleet.groups.map(({ name, count: size, offline, mean, agents }) => {
      const value = /[,|*"]/.test(name) ? JSON.stringify(name) : name;
      const select = by === "status" || !name ? selector : [selector, `${by}=${value}`].filter(Boolean).join(",");
      return html`<${Card}
        key=${name}
        title=${html`<a href=${link("agents", { select, by, color })}>${name || `(no ${by})`}</a>`}
        actions=${html`<small>${formatCount(size, "agent")}, ${offline > 0 && `${formatNumber(offline)} offline, `}${formatGauge(mean, color)} on average</small>`}
      >
        <div class="tiles">
          ${agents.map((a) => html`<${Tile} key=${a.id} agent=${a} color=${color} top=${top} named=${fleet.total <= maxNamedTiles} />`)}
          ${size > agents.length && html`<small>and ${formatNumber(size - agents.length)} more</small>`}
        </div>
      </>`;
    })}
    ${fleet.omitted_groups && html`<small>and ${formatCount(fleet.omitted_groups, "more group")}</small>`}
  </div>`;
}

/** @param {number} value @param {string} color */
const formatGauge = (value, color) =>
  color === "busy"
    ? Math.round(value * 100) + "% busy"
    : `${color} ${value >= 100 ? formatNumber(value) : value.toFixed(2).replace(/\.?0+$/, "")}`;

/** @param {{agent: Api<"AgentValue">, color: string, top: number, named: boolean}} props */
function Tile({ agent: a, color, top, named }) {
  const { value, state } = a;
  const away = state === "lost" || state === "disconnected" || state === "left";
  const summary = `${a.id}: ${state}${value === undefined || away ? "" : ", " + formatGauge(value, color)}`;
  return html`<a
    class=${cx("tile", named && "named", away && "away", state === "cordoned" && "cordoned")}
    href=${link(["agents", a.id])}
    title=${summary}
    aria-label=${named ? undefined : summary}
    style=${away || value === undefined ? undefined : { "--part": Math.round((Math.min(value, top) / top) * 100) + "%" }}
    >${named && html`<b>${a.id}</b><small>${value === undefined || a.state !== "ready" ? a.state : formatGauge(value, color)}</small>`}</a
  >`;
}
