// One agent: what it can do, how busy it is, what it should be, and what a person can do about it.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { path } from "../lib/api.js";
import { askForm } from "../lib/ask-form.js";
import { JsonView } from "../lib/json-view.js";
import { useResource } from "../lib/resource.js";
import { go, link } from "../lib/router.js";
import { Card, Facts, Head, Loaded, State } from "../lib/states.js";
import { toast } from "../lib/toast.js";
import { Time, number } from "../lib/units.js";
import { Call } from "./agent-call.js";

/** @param {{params: Record<string, string>}} props */
export default function Agent({ params }) {
  const id = params["id"] ?? "";
  const agent = useResource(path`/v1/agents/${id}`, { watch: ["agent:" + id], every: 5000 });
  return html`<${Loaded} of=${agent}>${(/** @type {any} */ a) => html`<${Shown} agent=${a} />`}</>`;
}

/** @param {{agent: any}} props */
function Shown({ agent: a }) {
  const at = path`/v1/agents/${a.id}`;
  const gone = !["ready", "draining"].includes(a.status);
  const uncordon = { method: "POST", path: at + "/uncordon" };
  const cordon = { method: "POST", path: at + "/cordon" };
  const note = html`<${State} of=${a.cordoned ? "cordoned" : a.status} />
    ${a.cordoned && html`since <${Time} at=${a.cordoned.at} ago />${a.cordoned.by && ` by ${a.cordoned.by}`}${a.cordoned.reason && `: ${a.cordoned.reason}`}`}
    ${a.order && `is told to ${a.order.restart ? "restart" : "end"} after its last job`}`;
  return html`<${Head} title=${a.id} note=${note}>
      <${Actions}
        of=${[
          a.cordoned
            ? {
                label: "Uncordon",
                needs: "operate",
                primary: true,
                call: uncordon,
                undo: cordon,
                cli: ["agents", "uncordon", a.id],
                done: `${a.id} is given jobs again`,
              }
            : {
                label: "Cordon",
                needs: "operate",
                reason: true,
                confirm: "It is given no more jobs. Those that it has go on.",
                call: cordon,
                undo: uncordon,
                cli: ["agents", "cordon", a.id],
                done: `${a.id} is given no more jobs`,
              },
          {
            label: "Restart",
            needs: "operate",
            reason: true,
            confirm: "It finishes its jobs, and begins anew.",
            call: { method: "POST", path: at + "/restart" },
            cli: ["agents", "restart", a.id],
            done: `${a.id} restarts after its last job`,
          },
          {
            label: "Shut down",
            needs: "operate",
            reason: true,
            danger: true,
            confirm: "It finishes its jobs, and ends.",
            call: { method: "POST", path: at + "/shutdown" },
            cli: ["agents", "shutdown", a.id],
            done: `${a.id} ends after its last job`,
          },
          gone && {
            label: "Forget",
            needs: "operate",
            danger: true,
            call: { method: "DELETE", path: at },
            cli: ["agents", "rm", a.id],
            done: `${a.id} is forgotten`,
            then: () => go(link("agents")),
          },
        ]}
      />
    </>
    ${a.load?.held_back && html`<p class="card why waiting">${a.load.held_back.reason ?? "It is given less than it has slots."}</p>`}
    <div class="beside">
      <${Card} title="Now">
        <${Facts}
          of=${[
            [
              "Jobs",
              html`<a href=${link("jobs", { filter: `agent=${a.id} state=running,dispatched` })}
                >${number(a.load?.held ?? 0)} of ${number(a.slots)}</a
              >`,
            ],
            ...Object.entries(a.load?.gauges ?? {}).map(([k, v]) => [
              k,
              typeof v === "number" ? Math.round(v * 100) / 100 : v,
            ]),
            a.load?.last_heartbeat && ["Heard of", html`<${Time} at=${a.load.last_heartbeat} ago />`],
            ["Node", a.node],
          ]}
        />
      </>
      <${Card} title="About">
        <${Facts}
          of=${[
            [
              "Handles",
              a.capabilities.map((/** @type {any} */ c) => c.type + (c.version ? "@" + c.version : "")).join(", "),
            ],
            ["Queues", a.queues.join(", ")],
            ["Version", a.version],
            ["Connected", html`<${Time} at=${a.connected_at} ago />`],
            ["First seen", html`<${Time} at=${a.first_seen_at} ago />`],
            ...Object.entries({ ...a.labels, ...a.server_labels }),
          ]}
        />
      </>
    </div>
    <${Twin} id=${a.id} />
    ${!gone && html`<${Call} types=${a.capabilities.map((/** @type {any} */ c) => c.type).sort()} total=${1} first=${a.id} selector=${"id=" + (/[,|*"]/.test(a.id) ? JSON.stringify(a.id) : a.id)} />`}`;
}

/** What it should be, and what it says it is. @param {{id: string}} props */
function Twin({ id }) {
  const at = path`/v1/agents/${id}/twin`;
  const { data: twin, reload } = useResource(at, { watch: ["twin:" + id, "agent:" + id] });
  const edit = async () => {
    const { desired } = twin ?? {};
    const answer = await askForm({
      title: `What ${id} should be`,
      text: "A connected agent is told at once, others when they come back.",
      schema: null,
      value: desired?.state ?? {},
      yes: "Say so",
      call: (value) => ({
        method: "PUT",
        path: at + "/desired",
        body: value ?? {},
        headers: desired?.version ? { "If-Match": `"${desired.version}"` } : {},
      }),
    });
    if (answer) toast({ text: `${id} is told` });
    reload();
  };
  const change = {
    label: twin?.desired.version ? "Change" : "Say what it should be",
    needs: "operate",
    call: { method: "PUT", path: at + "/desired", body: {} },
    cli: ["twin", "set", id, "FIELD=VALUE"],
    run: () => void edit(),
  };
  if (!twin?.desired.version && !twin?.reported.version)
    return html`<${Card} title="Twin" actions=${html`<${Actions} of=${[change]} />`}><p class="dim">Nobody has said what it should be.</p></>`;
  const differs = twin.difference !== undefined;
  return html`<${Card} title=${html`Twin <small>${differs ? "is not as it should be" : "is as it should be"}</small>`} actions=${html`<${Actions} of=${[change]} />`}>
    ${twin.error && html`<p class="wrong">${twin.error}</p>`}
    <div class="cards">
      <div><h3>Should be</h3><${JsonView} value=${twin.desired.state ?? null} /></div>
      <div><h3>Says it is</h3><${JsonView} value=${twin.reported.state ?? null} /></div>
      ${
        differs &&
        html`<div>
          <h3>Difference</h3>
          <${JsonView} value=${twin.difference} />
        </div>`
      }
    </div>
  </>`;
}
