// The dialog that starts a workflow run.

import { cliFlags, get, path, request } from "../lib/api.js";
import { fitValue } from "../lib/form.js";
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
 * Reports whether a workflow's latest version lets new runs use earlier ones. The node has the last word.
 * @param {Api<"Workflow">} latest
 */
export const mayAllowOldVersions = (latest) => /\ballow_old_versions\b/.test(latest.source ?? "");

/**
 * Prompts for a workflow's input, starts a run and opens the run's page.
 * @param {string} name
 * @param {{input?: unknown, version?: number | undefined}} [options]  input is the form's initial value. The default
 *   version is the latest.
 */
export async function startRun(name, { input, version: requested } = {}) {
  try {
    const at = path("/v1/workflows/{name}", name);
    const { version, description, input: schema = null } = await get(at, { version: requested });
    let target = version;
    const prepare = async () => {
      const latest = requested ? target : (await get(at)).version;
      if (latest === target) return;
      target = latest;
      throw new Error(`Version ${latest} was saved while this form was open. Run again to start it with this input.`);
    };
    const { value, dropped } = fitValue(schema ?? {}, input);
    await openFormDialog({
      title: `Run ${name}, version ${version}`,
      text: dropped.length ? `This version no longer has the input ${dropped.join(", ")}.` : description,
      schema,
      value,
      pointer: "/input",
      allowsEmpty: true,
      yes: "Run",
      prepare,
      call: (input) => request("POST", path("/v1/workflows/{name}/runs", name), { body: { input, version: target } }),
      cli: (input) => [
        ...["workflow", "run", name],
        ...cliFlags({ version: requested }),
        ...(input === undefined ? [] : ["--input", JSON.stringify(input)]),
      ],
      leave: (run) => navigate(link(["runs", run.id])),
    });
  } catch (err) {
    toastError(err, "Run " + name);
  }
}

/**
 * Returns the state to display for a run.
 * @param {Api<"Run">} run
 */
export const runState = (run) => (run.awaiting_approval && run.state === "running" ? "awaiting_approval" : run.state);
