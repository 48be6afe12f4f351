// The workflow page: a workflow's step graph, definition, version history and runs.

import { h, html, useState } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { cliFlags, get, path, request } from "../lib/api.js";
import { useResource } from "../lib/resource.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { hasPermission } from "../lib/access.js";
import { Card, PageHeader, loaded } from "../lib/components.js";
import { Time } from "../lib/format.js";
import { returnToList } from "../lib/link.js";
import { Diff } from "./workflow-diff.js";
import { Graph, stepKindLabel } from "./workflow-graph.js";
import { Editor } from "./workflow-source.js";
import { mayAllowOldVersions, startRun } from "./run-start.js";
import { RunTable, versionColumn } from "./runs.js";
import { openStates } from "./workflows.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {{params: Record<string, string>, query: Record<string, string>}} props */
export default function Workflow({ params, query }) {
  const name = params["name"] ?? "";
  const at = path("/v1/workflows/{name}", name);
  const watch = ["workflow:" + name, "run"];
  const latest = useResource(at, { watch });
  const version = Number(query["version"]) || undefined;
  const chosen = useResource(version ? at : null, { query: { version }, watch });
  return loaded(latest, (newest) =>
    loaded(version ? chosen : latest, (w) => h(WorkflowDetails, { workflow: w, latest: newest, query })),
  );
}

/**
 * Returns the confirmation for deleting a workflow.
 * @param {string} name
 */
async function reviewDeletion(name) {
  const found = hasPermission("view") ? (await get("/v1/schedules", { text: name, limit: 500 })).schedules : [];
  const schedules = found.filter((s) => s.workflow === name).map((s) => s.name);
  const warning = schedules.length ? ` These schedules start it, and will fail: ${schedules.join(", ")}.` : "";
  return { confirm: `This permanently deletes all versions of the workflow. Finished runs are kept.${warning}` };
}

/** @param {{workflow: Api<"Workflow">, latest: Api<"Workflow">, query: Record<string, string>}} props */
function WorkflowDetails({ workflow: w, latest, query }) {
  const newest = latest.version;
  const { version } = w;
  const oldVersion = version === newest ? undefined : version;
  const run = () => startRun(w.name, { version: oldVersion });
  const tab = query["tab"] ?? "graph";
  const step = w.steps?.find((s) => s.id === query["step"]);
  const tabs = { graph: "Graph", source: "Definition", versions: "Versions" };
  return html`<${PageHeader} title=${w.name} note=${w.description}>
      <${Actions}
        on=${{ workflow: w.name }}
        of=${[
          {
            label: oldVersion ? `Run version ${version}` : "Run",
            needs: "submit",
            primary: !oldVersion,
            unavailable:
              !!oldVersion &&
              !mayAllowOldVersions(latest) &&
              "An old version can run only if the latest one sets allow_old_versions.",
            call: request("POST", path("/v1/workflows/{name}/runs", w.name), { body: { version: oldVersion } }),
            cli: ["workflow", "run", w.name, ...cliFlags({ version: oldVersion })],
            run,
          },
          {
            label: "Edit",
            needs: "operate",
            call: request("GET", path("/v1/workflows/{name}", w.name)),
            cli: ["workflow", "show", w.name],
            run: () => navigate(link(["workflows", w.name, "edit"], { version: oldVersion?.toString() })),
          },
          !openStates.some((state) => w.runs[state]) && {
            label: "Delete",
            needs: "operate",
            danger: true,
            review: () => reviewDeletion(w.name),
            done: `Workflow ${w.name} deleted`,
            call: request("DELETE", path("/v1/workflows/{name}", w.name)),
            seen: { revision: w.revision },
            cli: ["workflow", "rm", w.name],
            leave: () => returnToList("workflows"),
          },
        ]}
      />
    </>
    <div class="bar tabs" role="group" aria-label="View">
      ${Object.entries(tabs).map(
        ([key, title]) =>
          html`<button
            type="button"
            aria-pressed=${tab === key}
            onClick=${() => setQuery({ tab: key === "graph" ? "" : key })}
          >
            ${title}
          </button>`,
      )}
      <span class="dim">
        ${oldVersion ? html`<b>Version ${version} of ${newest}</b> (<a href=${link(["workflows", w.name], { tab })}>view latest</a>)` : html`Version ${version}, updated <${Time} at=${w.updated_at} ago />${w.updated_by && ` by ${w.updated_by}`}`}
      </span>
    </div>
    ${
      tab === "graph" &&
      html`<${Card} title=${step ? html`${step.id} <small>${stepKindLabel(step)}</small>` : "Steps"}>
        <${Graph} steps=${w.steps ?? []} selected=${step?.id} onSelect=${(/** @type {string} */ s) => setQuery({ step: s })} />
      </>`
    }
    ${tab === "source" && html`<${Card} title="Definition"><${Editor} key=${version} value=${w.source ?? ""} /></>`}
    ${tab === "versions" && html`<${Versions} key=${w.name} name=${w.name} version=${version} newest=${newest} source=${w.source} />`}
    <${Card} title="Runs" class="holds-table" actions=${html`<a href=${link("runs", { filter: "workflow=" + w.name })}>View all</a>`}>
      <${RunTable}
        query=${{ workflow: w.name }}
        about=${[versionColumn]}
        empty=${html`<p>This workflow has not run yet.</p>
          ${hasPermission("submit", { workflow: w.name }) && html`<button type="button" class="primary" onClick=${run}>Start a run</button>`}`}
      />
    </>`;
}

/**
 * Renders the list of the workflow's versions, and the changes made in the selected version. The
 * first version has nothing to be compared with, so its full definition is shown instead.
 * @param {{name: string, version: number, newest: number, source: string}} props
 */
function Versions({ name, version, newest, source }) {
  const [cursor, setCursor] = useState("");
  const list = useResource(path("/v1/workflows/{name}/versions", name), {
    query: { cursor },
    watch: ["workflow:" + name],
  });
  const next = list.data?.next_cursor;
  // Determine whether the selected version is the workflow's first version. The first version is
  // not always number 1, because version numbers skip ahead after a backup is restored.
  const first = version === 1 || (!next && list.data?.versions.at(-1)?.version === version);
  return html`<div class="beside picks">
    <${Card} title="Versions">
      ${loaded(
        list,
        (l) =>
          html`<ul class="versions">
            ${l.versions.map(
              (v) =>
                html`<li key=${v.version}>
                  <a
                    aria-current=${v.version === version ? "true" : undefined}
                    href=${link(["workflows", name], { tab: "versions", version: v.version === newest ? "" : String(v.version) })}
                  >
                    Version ${v.version}
                    <small><${Time} at=${v.created_at} ago />${v.created_by && ` by ${v.created_by}`}</small>
                  </a>
                </li>`,
            )}
          </ul>`,
      )}
      ${cursor && html`<button type="button" onClick=${() => setCursor("")}>Newest</button>`}
      ${next && html`<button type="button" onClick=${() => setCursor(next)}>Older</button>`}
    </>
    <${Card} title=${first ? `Version ${version}` : `Changes in version ${version}`}>
      ${!first ? html`<${Diff} name=${name} version=${version} />` : html`<${Editor} key=${version} value=${source} />`}
    </>
  </div>`;
}
