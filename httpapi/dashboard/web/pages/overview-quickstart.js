// What to do first with a node that has nothing to do.

import { html, loadPreference, savePreference, useEffect, useState } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { namespace } from "../lib/api.js";
import { link, navigate } from "../lib/router.js";
import { hasPermission } from "../lib/session.js";
import { Card } from "../lib/components.js";

/** @type {{text: string, action: import("../lib/action.js").Action}[]} */
const quickstartSteps = [
  {
    text: "A job is stored, given to an agent, and its result is kept.",
    action: {
      label: "Submit a job",
      needs: "submit",
      primary: true,
      call: { method: "POST", path: "/v1/jobs", body: { type: "echo", payload: { hello: "world" } } },
      cli: ["job", "submit", "echo", "--payload", '{"hello":"world"}'],
      then: (job) => navigate(link(["jobs", job.id])),
    },
  },
  {
    text: "Every ten seconds a job comes into being, whichever node is there.",
    action: {
      label: "Make a schedule",
      needs: "operate",
      call: {
        method: "PUT",
        path: "/v1/schedules/first",
        body: { expressions: ["@every 10s"], template: { type: "echo", payload: { from: "a schedule" } } },
      },
      cli: ["schedule", "create", "first", "--every", "10s", "--type", "echo"],
      done: "A job comes every ten seconds",
      then: () => navigate(link("jobs", { filter: "schedule=first" })),
    },
  },
  {
    text: "An attempt that hangs is killed after two seconds, and retried until the job is a dead letter.",
    action: {
      label: "Kill an attempt",
      needs: "submit",
      call: {
        method: "POST",
        path: "/v1/jobs",
        body: { type: "sleep", payload: { for: "1m" }, timeout: "2s", max_attempts: 3 },
      },
      cli: ["job", "submit", "sleep", "--payload", '{"for":"1m"}', "--timeout", "2s", "--max-attempts", 3],
      then: (job) => navigate(link(["jobs", job.id])),
    },
  },
];

/** It appears while there are no jobs, and stays until it is dismissed. @param {{empty: boolean}} props */
export function Quickstart({ empty }) {
  const key = "try." + namespace.value;
  const [shown, show] = useState(() => empty || loadPreference(key, false));
  useEffect(() => savePreference(key, shown), [shown]);
  if (!shown || !hasPermission("submit")) return null;
  return html`<${Card} title="Try it" class="try" actions=${html`<button type="button" class="plain" onClick=${() => show(false)}>Dismiss</button>`}>
    <ol>
      ${quickstartSteps.map(
        ({ text, action }) =>
          html`<li>
            <p>${text}</p>
            <${Actions} of=${[action]} />
          </li>`,
      )}
    </ol>
  </>`;
}
