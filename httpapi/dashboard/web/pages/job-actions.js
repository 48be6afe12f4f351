// What can be done with a job, as it stands.

import { cliFlags, path } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { submissionFromJob } from "../lib/resubmit.js";
import { navigate, link } from "../lib/router.js";
import { toast } from "../lib/toast.js";

/** @import { Api } from "../lib/api_gen.js" */

/** What of a waiting job can be changed: see PATCH /v1/jobs/{id}. */
const jobPatchSchema = {
  type: "object",
  properties: {
    priority: { type: "integer", minimum: 0, maximum: 9, title: "Priority", description: "Higher first." },
    queue: { type: "string", title: "Queue" },
    delay: { type: "string", title: "Run in", description: "A duration such as 10m; 0s is now.", examples: ["10m"] },
    payload: { title: "Payload" },
  },
};

/** @param {Api<"Job">} job */
async function editJob(job) {
  const changed = (/** @type {object} */ value) =>
    Object.fromEntries(
      Object.entries(value).filter(([k, v]) => JSON.stringify(v) !== JSON.stringify(/** @type {any} */ (job)[k])),
    );
  const headers = { "If-Match": `"${job.revision}"` };
  const answer = await openFormDialog({
    title: `Change job ${job.id}`,
    schema: jobPatchSchema,
    value: { priority: job.priority, queue: job.queue, payload: job.payload },
    yes: "Change",
    call: (value) => ({ method: "PATCH", path: path`/v1/jobs/${job.id}`, body: changed(value), headers }),
    cli: ({ delay, ...value }) => ["job", "set", job.id, ...cliFlags({ ...changed(value), run_at: delay })],
  });
  if (answer) toast({ text: `Job ${job.id} is changed` });
}

/**
 * @param {Api<"Job">} job
 * @returns {(import("../lib/action.js").Action | false)[]}
 */
export function jobActions(job) {
  const { id, state } = job;
  const waits = state === "pending" || state === "scheduled";
  const post = (/** @type {string} */ verb) => ({ method: "POST", path: path`/v1/jobs/${id}` + "/" + verb });
  return [
    !!job.finished_at &&
      state !== "completed" && {
        label: "Run again",
        needs: "submit",
        primary: true,
        call: post("retry"),
        cli: ["job", "retry", id],
        done: `Job ${id} runs again`,
      },
    state === "scheduled" && {
      label: "Run now",
      needs: "submit",
      primary: true,
      call: post(job.failures || job.lost ? "retry" : "promote"),
      cli: ["job", job.failures || job.lost ? "retry" : "promote", id],
      done: `Job ${id} runs as soon as an agent is free`,
    },
    waits &&
      !job.paused && {
        label: "Pause",
        needs: "submit",
        reason: true,
        call: post("pause"),
        undo: post("resume"),
        cli: ["job", "pause", id],
        done: `Job ${id} is paused`,
      },
    waits &&
      !!job.paused && {
        label: "Resume",
        needs: "submit",
        primary: true,
        call: post("resume"),
        cli: ["job", "resume", id],
        done: `Job ${id} goes on`,
      },
    waits && {
      label: "Change …",
      needs: "submit",
      run: () => void editJob(job),
      call: { method: "PATCH", path: path`/v1/jobs/${id}`, body: { priority: 9 } },
      cli: ["job", "set", id, "--priority", 9],
    },
    !job.finished_at && {
      label: "Cancel",
      needs: "submit",
      danger: true,
      reason: true,
      confirm: waits ? "" : "The agent is asked to stop, and gets some time for it.",
      call: post("cancel"),
      cli: ["job", "cancel", id],
      done: waits ? `Job ${id} is cancelled` : `Job ${id} was asked to stop`,
    },
    {
      label: "Submit again …",
      needs: "submit",
      run: () => navigate(link("jobs/new", { from: String(id) })),
      call: { method: "POST", path: "/v1/jobs", body: submissionFromJob(job) },
      cli: ["job", "submit", job.type, ...cliFlags({ payload: job.payload, queue: job.queue })],
    },
    !!job.finished_at && {
      label: "Delete",
      needs: "operate",
      danger: true,
      confirm: "The job goes with its log and its result, for good.",
      call: { method: "DELETE", path: path`/v1/jobs/${id}` },
      cli: ["job", "delete", id],
      done: `Job ${id} is deleted`,
      then: () => navigate(link("jobs")),
    },
  ];
}
