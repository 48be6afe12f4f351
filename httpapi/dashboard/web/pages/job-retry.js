// The retries of a job with durable steps: from a step, or with the recorded input.

import { html, useState } from "../lib/ui.js";
import { get, path, request } from "../lib/api.js";
import { ErrorMessage, loaded, StateBadge } from "../lib/components.js";
import { openDialog } from "../lib/dialog.js";
import { useForm } from "../lib/form-state.js";
import { formatCount } from "../lib/format.js";
import { atRevision } from "../lib/mutate.js";
import { useResource } from "../lib/resource.js";
import { isCancelledSaga } from "../lib/sagas.js";
import { toast } from "../lib/toast.js";

/** @import { FieldEvent } from "../lib/ui.js" */
/** @import { Api } from "../lib/api_gen.js" */
/** @import { Action } from "../lib/action.js" */

/**
 * @param {number} id
 * @param {Api<"JobRetryRequest">} body
 */
const retryCall = (id, body) => request("POST", path("/v1/jobs/{id}/retry", id), { body });

/**
 * @param {number} id
 * @param {string} [from]  The step that the job needs to be retried from, if any.
 * @param {string} [failed]  The step in which the job failed, if any.
 * @returns {Action}
 */
export const retryFromAction = (id, from, failed) => ({
  label: "Retry from step",
  needs: "operate",
  primary: !!from,
  run: () =>
    void openDialog(
      `Retry job ${id} from a step`,
      (close) => html`<${RetryForm} id=${id} from=${from ?? failed} close=${close} />`,
    ),
  call: retryCall(id, { from: from ?? "STEP" }),
  cli: ["job", "retry", id, "--from", from ?? "STEP"],
});

/**
 * @param {number} id
 * @returns {Action}
 */
export const retryRecordedAction = (id) => ({
  label: "Retry with recorded input",
  needs: "operate",
  primary: true,
  confirm:
    "The recorded steps keep their input and their outcomes, even if the handler now passes other input. New steps run, so a step that was only renamed repeats its work.",
  call: retryCall(id, { use_recorded: true }),
  cli: ["job", "retry", id, "--use-recorded"],
  done: `Job ${id} will be retried`,
});

/** @param {Api<"RetryPlan">} plan */
const aloneWarning = ({ former_parent }) =>
  former_parent &&
  `Job ${former_parent} no longer waits for this child, and keeps the recorded failure. The child runs alone.`;

/**
 * Returns what the user must know before the retry of a finished job, or "".
 * @param {Api<"Job">} job
 */
export async function retryWarning(job) {
  const warnings = [
    isCancelledSaga(job) && "This job was cancelled. A retry continues its saga anyway, instead of undoing its steps.",
    job.parent && aloneWarning(await get(path("/v1/jobs/{id}/retry-plan", job.id))),
  ];
  return warnings.filter(Boolean).join(" ");
}

/** @param {{id: number, from?: string, close: () => void}} props */
function RetryForm({ id, from = "", close }) {
  const [step, setStep] = useState(from);
  const [option, setOption] = useState("from");
  const tree = useResource(path("/v1/jobs/{id}/tree", id), { query: { steps: 500, children: 1 } });
  const nodes = tree.data?.nodes ?? [];
  const names = new Set([...nodes.map((n) => n.name), from]);
  return html`<label class="field">
      <span>Step</span>
      <select onChange=${(/** @type {FieldEvent} */ e) => setStep(e.target.value)}>
        ${[...names].map((name) => html`<option key=${name} value=${name} selected=${name === step} hidden=${!name}>${name || "Choose a step"}</option>`)}
      </select>
      <small
        >If the handler has reversed earlier steps, as with a refund, choose the first step that it reversed.</small
      >
    </label>
    <label>
      <input
        type="checkbox"
        onChange=${(/** @type {FieldEvent} */ e) => setOption(e.target.checked ? "only" : "from")}
      />
      Keep the step's completed children and the later steps
    </label>
    ${tree.error && html`<${ErrorMessage} error=${tree.error} />`}
    ${step && html`<${Plan} key=${option + step} id=${id} option=${option} from=${step} close=${close} />`}`;
}

/**
 * Shows what a retry from a step runs again, and asks for confirmation.
 * @param {{id: number, option: string, from: string, close: () => void}} props
 */
function Plan({ id, option, from, close }) {
  const plan = useResource(path("/v1/jobs/{id}/retry-plan", id), { query: { [option]: from } });
  const form = useForm({
    title: "Retry",
    start: { value: { [option]: from } },
    call: (body) => atRevision(retryCall(id, body), plan.data?.revision),
    then: () => {
      toast({ text: `Job ${id} will run again from step ${from}` });
      close();
    },
  });
  return html`<form ...${form.attributes}>
    ${loaded(plan, (p) => [p.former_parent && html`<p><strong>${aloneWarning(p)}</strong></p>`, p.jobs.map(retriedJob)])}
    ${form.status}
    <footer>
      <button type="button" disabled=${form.attributes["aria-busy"]} onClick=${() => close()}>Cancel</button>
      <button class="danger" disabled=${!plan.data} aria-disabled=${form.busy}>Retry</button>
    </footer>
  </form>`;
}

/** @param {Api<"RetriedStep">} step */
function repeatedChildren({ repeated_children: completed, restarted_children: others }) {
  const sentences = [
    completed && `${formatCount(completed, "completed child", "completed children")} will run again.`,
    others &&
      `${formatCount(others, "unsuccessful child", "unsuccessful children")} will start over, including any completed steps.`,
  ].filter(Boolean);
  return sentences.length > 0 && html` <strong>${sentences.join(" ")}</strong>`;
}

/** @param {Api<"RetriedJob">} job */
const retriedJob = ({ id, type, steps, reactions, dropped_signals }) =>
  html`<p>These steps of ${type} #${id} run again if the handler reaches them:</p>
    <ul>
      ${steps.map((s) => html`<li key=${s.name}>${s.name} <${StateBadge} of=${s.state} />${s.keeps_children && " Its children keep their completed work."}${repeatedChildren(s)}</li>`)}
    </ul>
    ${reactions && html`<p><strong>After the failure, the job ran: ${reactions.join(", ")}.</strong> If that reversed earlier work, this retry does not restore it.</p>`}
    ${dropped_signals && html`<p>These buffered signals are dropped: ${dropped_signals.join(", ")}</p>`}`;
