// Pauses many schedules for maintenance, and resumes them.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { cliFlags, request, send } from "../lib/api.js";
import { openFormDialog, rejectNewMatches } from "../lib/form-dialog.js";
import { Time, formatCount } from "../lib/format.js";
import { toast } from "../lib/toast.js";

/** @import { Api } from "../lib/api_gen.js" */

const maxNames = 20;

/** @param {string[]} names */
const listNames = (names) => names.slice(0, maxNames).join(", ") + (names.length > maxNames ? ", …" : "");

/**
 * Returns the action that pauses the named schedules or, without names, all that match the filter.
 * @param {Record<string, string>} filter
 * @param {string[]} names
 * @param {() => void} onPaused
 */
export function pauseAction(filter, names, onPaused) {
  const filtered = Object.keys(filter).length > 0;
  const query = names.length ? { name: names.join(",") } : filtered ? filter : { all: true };
  const call = request("POST", "/v1/schedules/pause", { query });
  const cli = ["schedule", "pause", ...(names.length ? names : cliFlags(query))];
  const pause = async () => {
    const match = async () => (await send({ ...call, query: { ...query, dry_run: true } })).schedules;
    const schedules = await match();
    const paused = await openFormDialog({
      title: "Pause for maintenance",
      text: `This pauses ${listNames(schedules)}. Running jobs continue. Schedules that are already paused stay paused afterward.`,
      schema: {
        properties: {
          reason: { type: "string", title: "Reason" },
          for: {
            type: "string",
            title: "Resume after",
            description: "A duration such as 2h. Leave it empty to resume manually.",
          },
        },
      },
      prepare: async () => rejectNewMatches(schedules, await match()),
      yes: "Pause " + formatCount(schedules.length, "schedule"),
      call: (/** @type {Record<string, string>} */ body) => ({ ...call, body }),
      cli: (body) => [...cli, ...cliFlags(body)],
    });
    if (!paused) return;
    toast({ text: formatCount(paused.schedules.length, "schedule") + " paused" });
    onPaused();
  };
  const label = names.length ? "Pause selected" : filtered ? "Pause matching" : "Pause all";
  return { label, needs: "operate", call, cli, run: pause };
}

/** @param {{pause: Api<"SchedulePause">}} props */
export const PauseText = ({ pause: { window, by, at, reason, until } }) =>
  html`Paused${window && " for maintenance"}${by && ` by ${by}`} <${Time} at=${at} ago />${reason && `: ${reason}`}.
    ${until && html` The pause ends at <${Time} at=${until} />.`}`;

/**
 * Renders each maintenance window that affects the schedules, with a button that ends it.
 * @param {{schedules: Api<"Schedule">[]}} props
 */
export function MaintenanceWindows({ schedules }) {
  const windows = new Map(schedules.flatMap((s) => s.pauses ?? []).map((p) => [p.window, p]));
  return [...windows].map(([window, pause]) => {
    if (!window) return null;
    const resume = {
      label: "End maintenance",
      needs: "operate",
      confirm:
        "This ends the pause for all of its schedules, including any that the filter hides. Other pauses continue.",
      call: request("POST", "/v1/schedules/resume", { query: { window } }),
      cli: ["schedule", "resume", "--window", window],
      then: reportResumed,
    };
    return html`<div class="bulk" key=${window}>
      <span><${PauseText} pause=${pause} /></span><${Actions} of=${[resume]} />
    </div>`;
  });
}

/** @param {Api<"MaintenanceResult">} result */
function reportResumed({ changed, schedules, also_paused = [] }) {
  const paused = also_paused.map((s) => s.name).filter((name) => schedules.includes(name));
  toast({
    text: formatCount(changed - paused.length, "schedule") + " resumed",
    detail: paused.length ? "Still paused: " + listNames(paused) : "",
  });
}
