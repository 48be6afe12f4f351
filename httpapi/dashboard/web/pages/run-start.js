// The form with which a run begins, or goes on with another input.

import { get, path } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { navigate, link } from "../lib/router.js";
import { toastError, toast } from "../lib/toast.js";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * Asks for the input of a workflow, begins a run, and goes there.
 * @param {string} name
 * @param {any} [input]  What is filled in already.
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
 * Has a run go on where it failed, with another input.
 * @param {Api<"Run">} run
 */
export async function retryWithInput(run) {
  try {
    const workflow = await get(path`/v1/workflows/${run.workflow}`, { version: run.version });
    const answer = await openFormDialog({
      title: `Resume run ${run.id}`,
      text: "What has completed keeps its result. Only what failed, and what comes after it, sees the new input.",
      schema: workflow.input ?? null,
      value: run.input,
      pointer: "/input",
      yes: "Resume",
      call: (value) => ({ method: "POST", path: path`/v1/runs/${run.id}/retry`, body: { input: value } }),
      cli: (value) => ["run", "retry", run.id, "--input", JSON.stringify(value)],
    });
    if (answer) toast({ text: `Run ${run.id} goes on` });
  } catch (err) {
    toastError(err, "Resume");
  }
}
