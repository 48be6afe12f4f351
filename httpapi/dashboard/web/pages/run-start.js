// The dialog that starts a workflow run.

import { get, path, request } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { navigate, link } from "../lib/router.js";
import { toastError } from "../lib/toast.js";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * Reports whether a workflow was generated for rollouts. Nobody may edit it or start it directly.
 * @param {string} name
 */
export const isGenerated = (name) => /^rollout-[0-9a-f]{12}$/.test(name);

/**
 * Prompts for a workflow's input, starts a run and opens the run's page.
 * @param {string} name
 * @param {unknown} [input]  The form's initial value.
 */
export async function startRun(name, input) {
  try {
    const workflow = await get(path("/v1/workflows/{name}", name));
    const run = await openFormDialog({
      title: `Run ${name}`,
      text: workflow.description,
      schema: workflow.input ?? null,
      value: input,
      pointer: "/input",
      yes: "Run",
      call: (value) => request("POST", path("/v1/workflows/{name}/runs", name), { body: { input: value } }),
      cli: (value) => ["workflow", "run", name, ...(value === undefined ? [] : ["--input", JSON.stringify(value)])],
    });
    if (run) navigate(link(["runs", run.id]));
  } catch (err) {
    toastError(err, "Run " + name);
  }
}

/**
 * Returns the state to display for a run.
 * @param {Api<"Run">} run
 */
export const runState = (run) => (run.awaiting_approval && run.state === "running" ? "awaiting_approval" : run.state);
