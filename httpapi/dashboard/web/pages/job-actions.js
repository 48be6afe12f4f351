// The actions that are available for a job in its current state.

import { cliFlags, get, path, request } from "../lib/api.js";
import { jobTarget, executionTarget } from "../lib/access.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { submissionFromJob } from "../lib/resubmit.js";
import { navigate, link } from "../lib/router.js";
import { atRevision } from "../lib/mutate.js";
import { toast } from "../lib/toast.js";
import { submitCommand } from "../lib/submit-command.js";
import { retryFromAction, retryRecordedAction, retryWarning } from "./job-retry.js";
import { jobWarnings } from "../lib/job-warnings.js";
import {
  describeRollback,
  endsAfterRollback,
  isCancelledSaga,
  isInSaga,
  isRollingBack,
  owedSteps,
  owesRollback,
} from "../lib/sagas.js";
import { fieldOf, sameJson } from "../lib/json.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {Api<"Job">} job */
const isDelayed = (job) => job.state === "scheduled" && !job.paused && !job.job_ahead && !isRollingBack(job);

/** @param {Api<"Job">} job */
const awaitsStepRetry = (job) => !!job.steps?.waits?.some((w) => w.retry);

/**
 * Returns what the user overrides by running a scheduled job now, apart from a delay.
 * @param {Api<"Job">} job
 */
function promotionEffects({ steps, awaits_turn, schedule, waiting_for }) {
  const racesWithTimers = steps?.child_steps?.filter((s) => s.waits?.some((w) => w.until)) ?? [];
  const waits = steps?.suspended ? [steps, ...racesWithTimers].flatMap((s) => s.waits ?? []) : [];
  const signals = waits.flatMap((w) => w.signal ?? []).join(", ");
  const effects = [
    signals &&
      `The job stops waiting for signal ${signals}, as if the wait had timed out. Its handler may then fail or treat the request as rejected.`,
    awaits_turn && `This overrides the overlap policy of schedule ${schedule}, so its jobs may run at the same time.`,
    waiting_for?.length && "The job starts although the jobs that it depends on have not completed.",
  ];
  return effects.filter(Boolean).join(" ");
}

/**
 * Reports whether the handler of a cancelled job may still run steps.
 * @param {Api<"Job">} job
 */
export const isCleaningUp = (job) => !!job.steps?.cleanup?.until && !job.finished_at && !job.cancel_requested;

/** @param {Api<"Job">} job */
const isUncancelled = (job) => !job.finished_at && !job.cancel_requested;

/**
 * Reports, for each action that also exists in bulk, whether a job's state allows it.
 * @satisfies {Record<string, (job: Api<"Job">) => boolean>}
 */
export const jobAllows = {
  retry: (job) =>
    job.finished_at
      ? job.state !== "completed" && !job.run_step
      : isDelayed(job) && (!job.steps?.suspended || awaitsStepRetry(job)),
  set: (job) => (job.state === "pending" || job.state === "scheduled") && !endsAfterRollback(job),
  cancel: (job) => isUncancelled(job) && !job.steps?.sagas?.cancel_requested && !endsAfterRollback(job),
  delete: (job) => !!job.finished_at,
};

export const pinnedVersionField = {
  type: "string",
  title: "Pinned version",
  description: "The handler version that must continue the job, or none for any. Renamed steps run again.",
};

/** The editable fields of a waiting job. See PATCH /v1/jobs/{id}. */
const jobPatchSchema = {
  type: "object",
  properties: {
    priority: {
      type: "integer",
      minimum: 0,
      maximum: 9,
      title: "Priority",
      description: "Jobs with a higher priority run first.",
    },
    queue: { type: "string", title: "Queue" },
    delay: {
      type: "string",
      title: "Delay",
      description: "A duration such as 10m. Use 0s to remove the delay.",
      examples: ["10m"],
    },
    payload: { title: "Payload" },
  },
};

/**
 * Removes the fields that the node would refuse to change in a job.
 * @param {Api<"Job">} job
 * @param {Record<string, object>} fields
 */
function editableFields(job, fields) {
  const { done, more, waits, child_steps, continuations } = job.steps ?? {};
  const keepsPayload = [job.parent, job.collected, job.checkpoint, done, more, waits, child_steps, continuations].some(
    Boolean,
  );
  const fixed = job.run_step ? ["queue", "payload"] : keepsPayload ? ["payload"] : [];
  return Object.fromEntries(Object.entries(fields).filter(([name]) => !fixed.includes(name)));
}

/**
 * Opens a form that sends the fields of a job that the user changes.
 * @param {number} id
 * @param {string} title
 * @param {{properties: Record<string, object>, required: string[]}} schema
 */
function openPatchForm(id, title, schema) {
  const at = path("/v1/jobs/{id}", id);
  let stored = {};
  const load = async () => {
    const job = await get(at);
    stored = Object.fromEntries(Object.entries(job).filter(([name]) => name in schema.properties));
    return { value: stored, revision: job.revision };
  };
  const changes = (/** @type {object} */ value) =>
    Object.fromEntries(Object.entries(value).filter(([name, v]) => !sameJson(v, fieldOf(stored, name))));

  return openFormDialog({
    title,
    schema,
    load,
    yes: "Save",
    prepare: async (value) => {
      if (!Object.keys(changes(value)).length) throw new Error("Nothing to save, because the job has these values.");
    },
    call: (/** @type {Api<"JobPatch">} */ value) => request("PATCH", at, { body: changes(value) }),
    cli: ({ delay, ...value }) => ["job", "set", id, ...cliFlags({ ...changes(value), run_at: delay })],
    done: `Job ${id} updated`,
  });
}

/** @param {Api<"Job">} job */
const editJob = (job) =>
  openPatchForm(job.id, `Edit job ${job.id}`, {
    properties: editableFields(job, jobPatchSchema.properties),
    required: ["priority", "queue", ...(job.payload === undefined ? [] : ["payload"])], // none can be removed
  });

/** @param {Api<"Job">} job */
const repinJob = ({ id }) =>
  openPatchForm(id, `Change the version of job ${id}`, {
    properties: { pinned_version: pinnedVersionField },
    required: ["pinned_version"],
  });

/** @param {Api<"Job">} job */
function describeDeletion(job) {
  const sentences = [
    "This permanently deletes the job, including its log and result.",
    isInSaga(job) &&
      `Its saga is unfinished, and these steps will never be undone: ${owedSteps(job).join(", ") || "none"}.`,
    ...jobWarnings("delete", job),
  ];
  return sentences.filter(Boolean).join(" ");
}

/** @param {unknown} job */
function reportCancellation(job) {
  const id = fieldOf(job, "id");
  toast({
    text: fieldOf(job, "state") === "cancelled" ? `Job ${id} cancelled` : `Cancellation requested for job ${id}`,
  });
}

/**
 * @param {Api<"Job">} job
 * @param {Api<"RetryAdvice">} [advice]
 * @returns {(import("../lib/action.js").Action | false)[]}
 */
export function jobActions(job, advice) {
  const { id } = job;
  const waits = jobAllows.set(job);
  const waitsOnlyForChildren =
    job.steps?.suspended && !job.steps.waits && !job.steps.child_steps?.some((s) => s.waits?.some((w) => w.until));
  const isRetrying = !job.awaits_turn && (job.steps?.suspended ? awaitsStepRetry(job) : job.failures || job.lost);
  const overrides = isRetrying ? "" : promotionEffects(job);
  const cleanup = job.steps?.cleanup;
  const post = (/** @type {"retry" | "promote" | "pause" | "resume" | "cancel" | "rollback"} */ verb) =>
    request("POST", path(`/v1/jobs/{id}/${verb}`, id));
  return [
    !!advice?.use_recorded && retryRecordedAction(advice.job),
    !!job.finished_at &&
      isInSaga(job) && {
        label: "Roll back",
        needs: "operate",
        danger: true,
        confirm: describeRollback(job),
        call: atRevision(post("rollback"), job.revision),
        cli: ["job", "rollback", id],
        done: `Job ${id} is rolling back`,
      },
    !!job.finished_at &&
      !advice?.from &&
      (job.parent ? advice?.job === id : jobAllows.retry(job)) && {
        label: "Retry",
        ...((job.parent ?? isCancelledSaga(job)) && { review: async () => ({ confirm: await retryWarning(job) }) }),
        needs: "submit",
        on: executionTarget(job),
        primary: !advice?.use_recorded && !isCancelledSaga(job),
        call: atRevision(post("retry"), job.revision),
        cli: ["job", "retry", id],
        done: `Job ${id} will be retried`,
      },
    !!advice &&
      !!(advice.from ?? job.steps) &&
      retryFromAction(advice.from ? advice.job : id, advice.from, job.error?.step),
    isDelayed(job) &&
      !waitsOnlyForChildren && {
        label: "Run now",
        needs: "submit",
        on: isRetrying ? executionTarget(job) : jobTarget(job),
        primary: !overrides,
        danger: !!overrides,
        confirm: overrides,
        // The job may have been cancelled or have begun another wait since the page showed it.
        call: atRevision(post(isRetrying ? "retry" : "promote"), job.revision),
        cli: ["job", isRetrying ? "retry" : "promote", id],
        done: `Job ${id} will run as soon as an agent is available`,
      },
    waits &&
      !job.paused && {
        label: "Pause",
        needs: "submit",
        reason: true,
        call: post("pause"),
        undo: post("resume"),
        cli: ["job", "pause", id],
        done: `Job ${id} paused`,
      },
    waits &&
      !!job.paused && {
        label: "Resume",
        needs: "submit",
        primary: true,
        call: post("resume"),
        cli: ["job", "resume", id],
        done: `Job ${id} resumed`,
      },
    waits && {
      label: "Edit",
      needs: "submit",
      on: executionTarget(job),
      run: () => editJob(job),
      call: request("PATCH", path("/v1/jobs/{id}", id), { body: { priority: 9 } }),
      cli: ["job", "set", id, "--priority", 9],
    },
    !!job.pinned_version &&
      (waits || jobAllows.retry(job)) && {
        label: "Change version",
        needs: "submit",
        on: executionTarget(job),
        run: () => repinJob(job),
        call: request("PATCH", path("/v1/jobs/{id}", id), { body: { pinned_version: "VERSION" } }),
        cli: ["job", "set", id, "--pinned-version", "VERSION"],
      },
    jobAllows.cancel(job) &&
      !isCleaningUp(job) && {
        label: "Cancel",
        yes: "Cancel job",
        needs: "submit",
        danger: true,
        reason: true,
        confirm: jobWarnings("cancel", job).join(" "),
        call: post("cancel"),
        cli: ["job", "cancel", id],
        then: reportCancellation,
      },
    (!!job.keeps_keys_for || (isUncancelled(job) && (!!cleanup || isInSaga(job)))) && {
      label: "Force cancel",
      needs: "submit",
      danger: true,
      reason: true,
      confirm: job.keeps_keys_for
        ? "The next job with the same lock or ordering key may start while a descendant is still running."
        : "The job and its descendants stop without finishing their cleanup or rollback.",
      call: request("POST", path("/v1/jobs/{id}/cancel", id), { body: { force: true } }),
      cli: ["job", "cancel", id, "--force"],
      then: reportCancellation,
    },
    !job.trimmed && {
      label: "Duplicate",
      needs: "submit",
      on: { queue: job.queue, type: job.type, executes: true, secrets: job.secrets },
      run: () => navigate(link("jobs/new", { from: String(id) })),
      call: request("POST", "/v1/jobs", { body: submissionFromJob(job) }),
      ...submitCommand(submissionFromJob(job)),
    },
    jobAllows.delete(job) && {
      label: "Delete",
      needs: "operate",
      danger: true,
      confirm: describeDeletion(job),
      call: request("DELETE", path("/v1/jobs/{id}", id), owesRollback(job) ? { query: { force: true } } : {}),
      seen: { revision: job.revision },
      cli: ["job", "delete", id, ...(owesRollback(job) ? ["--force"] : [])],
      done: `Job ${id} deleted`,
      leave: () => navigate(link("jobs")),
    },
  ];
}
