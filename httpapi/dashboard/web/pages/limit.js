// The limit page, which shows the limits set for one key and the key's current usage.

import { h, html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { path, request } from "../lib/api.js";
import { useResource } from "../lib/resource.js";
import { navigate, link } from "../lib/router.js";
import { Card, DetailList, PageHeader, loaded, StateBadge } from "../lib/components.js";
import { Time, formatNumber } from "../lib/format.js";
import { editLimit, formatRate } from "./limits.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {{params: Record<string, string>}} props */
export default function Limit({ params }) {
  const key = params["key"] ?? "";
  const limit = useResource(path("/v1/limits/{key}", key), { watch: ["limit:" + key, "job"] });
  // A key without a limit, a pause or jobs is not stored, as after it has been resumed.
  if (limit.error?.status === 404) return h(LimitDetails, { limit: { key, declared: false, revision: 0 } });
  return loaded(limit, (l) => h(LimitDetails, { limit: l }));
}

/** @param {{limit: Api<"Limit">}} props */
function LimitDetails({ limit: l }) {
  const at = path("/v1/limits/{key}", l.key);
  const pause = request("POST", path("/v1/limits/{key}/pause", l.key));
  const resume = request("POST", path("/v1/limits/{key}/resume", l.key));
  const { paused } = l;
  const isQueue = l.key.startsWith("queue:"); // a queue is paused on its own page
  /** @type {Partial<NonNullable<typeof l.usage>>} */
  const usage = l.usage ?? {};
  const most = l.concurrency ?? usage.concurrency;
  return html`<${PageHeader}
      title=${l.key}
      note=${paused ? html`<${StateBadge} of="paused" /> <${Time} at=${paused.at} ago />${paused.by && ` by ${paused.by}`}${paused.reason && `: ${paused.reason}`}` : (l.description ?? (!l.declared && "No limit is declared for this key."))}
    >
      <${Actions}
        of=${[
          {
            label: l.declared ? "Edit" : "Set limit",
            needs: "operate",
            primary: !paused,
            call: request("PUT", at, { body: { concurrency: most ?? 1 } }),
            cli: ["limit", "set", l.key, "--concurrency", most ?? 1],
            run: () => editLimit(l),
          },
          paused
            ? {
                label: "Resume",
                needs: "operate",
                primary: true,
                call: resume,
                undo: pause,
                cli: ["limit", "resume", l.key],
                done: `Limit ${l.key} resumed`,
              }
            : !isQueue && {
                label: "Pause",
                needs: "operate",
                reason: true,
                confirm: "Jobs that use this key will not start until you resume the limit.",
                call: pause,
                undo: resume,
                cli: ["limit", "pause", l.key],
                done: `Limit ${l.key} paused`,
              },
          l.declared && {
            label: "Delete",
            needs: "operate",
            danger: true,
            confirm: "Jobs with this key will go back to the limits that they were submitted with.",
            call: request("DELETE", at),
            seen: { revision: l.revision },
            cli: ["limit", "rm", l.key],
            done: `Limit ${l.key} deleted`,
            leave: () => navigate(link("limits")),
          },
        ]}
      />
    </>
    <${Card} title="Usage">
      ${!!most && html`<div class="parts-bar" role="img" aria-label=${`${usage.running ?? 0} of ${most} in use`}>${!!usage.running && html`<i class="busy" style=${{ flexGrow: usage.running }}></i>`}<i style=${{ flexGrow: Math.max(0, most - (usage.running ?? 0)) }}></i></div>`}
      <${DetailList}
        of=${[
          ["In use", `${formatNumber(usage.running ?? 0)} of ${most ?? "unlimited"}`],
          ["Waiting", formatNumber(usage.waiting ?? 0) + (usage.waiting_is_lower_bound ? " or more" : "")],
          ["Rate limit", formatRate(l.rate ?? usage.rate)],
          usage.starts_in && ["Next start in", usage.starts_in],
          l.weight && ["Fair queue weight", formatNumber(l.weight)],
          l.updated_at && ["Updated", html`<${Time} at=${l.updated_at} ago />${l.updated_by && ` by ${l.updated_by}`}`],
        ]}
      />
    </>
    ${
      !!usage.tenant_usage?.length &&
      html`<${Card} title="Tenant usage by queue">
        <${DetailList} of=${usage.tenant_usage.map((t) => [t.queue, `${formatNumber(t.running)} active, weight ${formatNumber(t.weight)}`])} />
      </>`
    }`;
}
