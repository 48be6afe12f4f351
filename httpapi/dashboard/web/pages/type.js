// The page of a job type: its options, its history and its errors. A type needs no definition to have a page.

import { errorSummary } from "../lib/format.js";
import { html } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { Actions } from "../lib/action.js";
import { path, request } from "../lib/api.js";
import { Card, ErrorMessage, PageHeader, StateBadge } from "../lib/components.js";
import { EffectiveOptions } from "../lib/effective-options.js";
import { useResource } from "../lib/resource.js";
import { link, navigate } from "../lib/router.js";
import { ErrorGroups } from "./dead-letters.js";
import { HistoryCharts } from "./history.js";

/** @param {{params: Record<string, string>}} props */
export default function Type({ params }) {
  const type = params["name"] ?? "";
  const definition = useResource(path("/v1/types/{name}", type), { watch: ["type:" + type] }).data;
  const dead = useResource(hasPermission("view") ? "/v1/dead-letters" : null, {
    query: { type, limit: 1 },
    watch: ["job"],
  });
  const note = definition?.paused
    ? html`<${StateBadge} of="paused" /> ${definition.pause_reason}`
    : definition?.description;
  const resume = {
    label: "Resume",
    needs: "operate",
    primary: true,
    call: request("POST", path("/v1/types/{name}/resume", type)),
    cli: ["type", "resume", type],
    done: `Job type ${type} resumed`,
  };
  return html`<${PageHeader} title=${type} note=${note}>
      <a href=${link("jobs", { filter: "type=" + type })}>View jobs</a>
      <${Actions} on=${{ type }} of=${[definition?.paused && resume]} />
    </>
    ${definition?.circuit_breaker && html`<${Circuit} type=${type} open=${Boolean(definition.circuit_opened_at)} />`}
    <${HistoryCharts} scope=${{ type }} />
    ${definition?.effective_options?.map(
      ({ queues, options }) =>
        html`<${Card} title=${queues ? "Options of jobs submitted to " + queues.join(", ") : "Defaults in every queue"}>
          <${EffectiveOptions} of=${options} />
        </>`,
    )}
    ${dead.error && html`<${ErrorMessage} error=${dead.error} retry=${dead.reload} />`}
    <${ErrorGroups}
      title="Errors in the dead-letter queue"
      groups=${dead.data?.groups}
      omitted=${dead.data?.omitted_groups}
      filter=${{ type }}
      onOpen=${(/** @type {string} */ id) => navigate(link("dead-letters", { filter: `type=${type} error_group=${id}` }))}
    />`;
}

/** @param {{type: string, open: boolean}} props */
function Circuit({ type, open }) {
  const snoozed = useResource(open && hasPermission("view") ? "/v1/jobs" : null, {
    query: { type, brief: true, state: "scheduled" },
    watch: ["job"],
  });
  if (!open) return html`<p class="dim">The circuit breaker is on, and its circuit is closed.</p>`;
  const example = snoozed.data?.jobs.find((j) => j.error);
  return html`<p role="status">
    <strong>Circuit open.</strong> Most jobs failed, so dispatch has stopped until a probe job succeeds.${" "}
    ${example && html`<a href=${link("jobs/" + example.id)}>${errorSummary(example.error)}</a>`}
  </p>`;
}
