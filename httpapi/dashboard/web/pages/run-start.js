// Dialogs that either start a new workflow run or retry an existing run with different input.

import { get, path } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { navigate, link } from "../lib/router.js";
import { toastError, toast } from "../lib/toast.js";

/**
 * Reports whether a workflow was generated for rollouts. Nobody may edit it or start it with new input.
 * @param {string} name
 */
export const isGenerated = (name) => /^rollout-[0-9a-f]{12}$/.test(name);

/** @import { Api } from "../lib/api_gen.js" */

/**
 * Prompts for a workflow's input, starts a run and opens the run's page.
 * @param {string} name
 * @param {any} [input]  The form's initial value.
 */
export async function startRun(name, input) {
  try {
    const workflow = await get(path`/v1/workflows/${name}`);
    const run = await openFormDialog({
      title: `Run ${name}`,
      text: workflow.description,
      schema: workflow.input ?? null,
      value: input,
      pointer: "/input",
      yes: "Run",
      call: (value) => ({ method: "POST", path: path`/v1/workflows/${name}/runs`, body: { input: value } }),
      cli: (value) => ["workflow", "run", name, ...(value === undefined ? [] : ["--input", JSON.stringify(value)])],
    });
    if (run) navigate(link(["runs", run.id]));
  } catch (err) {
    toastError(err, "Run " + name);
  }
}

/**
 * Prompts for new input, and retries a run from the step that failed.
 * @param {Api<"Run">} run
 */
export async function retryWithInput(run) {
  try {
    const workflow = await get(path`/v1/workflows/${run.workflow}`, { version: run.version });
    const response = await openFormDialog({
      title: `Retry run ${run.id}`,
      text: "Completed steps keep their results. Only the failed steps and those after them use the new input.",
      schema: workflow.input ?? null,
      value: run.input,
      pointer: "/input",
      yes: "Retry",
      call: (value) => ({ method: "POST", path: path`/v1/runs/${run.id}/retry`, body: { input: value } }),
      cli: (value) => ["run", "retry", run.id, "--input", JSON.stringify(value)],
    });
    if (response) toast({ text: `Retrying run ${run.id}` });
  } catch (err) {
    toastError(err, "Retry");
  }
}
