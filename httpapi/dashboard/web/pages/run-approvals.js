// Forms for the approvals and signals that a workflow run is waiting for.

import { html, useEffect, useRef, useState } from "../lib/ui.js";
import { showCommands } from "../lib/action.js";
import { cliFlags, get, path, request } from "../lib/api.js";
import { SchemaOrJsonField } from "../lib/form-dialog.js";
import { initialValue } from "../lib/form.js";
import { useForm } from "../lib/form-state.js";
import { fieldText, sameJson } from "../lib/json.js";
import { readFresh } from "../lib/recheck.js";
import { useResource } from "../lib/resource.js";
import { repeatWindow } from "../lib/repeat-guard.js";
import { hasPermission, runTarget, isApprover, principal } from "../lib/access.js";
import { Card } from "../lib/components.js";
import { toast } from "../lib/toast.js";
import { Time } from "../lib/format.js";

/** @import { FieldEvent } from "../lib/ui.js" */
/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {import("./workflow-layout.js").Step} Node */
/** @typedef {"approve" | "reject"} Decision */

/** @param {{run: Api<"Run">, graph: Node[]}} props */
export function PendingInputs({ run, graph }) {
  const waiting = run.waiting ?? [];
  const maySignal =
    hasPermission("operate", runTarget(run)) || hasPermission("submit", { creator: run.created_by ?? "" });
  return waiting.map((w) => {
    if (w.signal) {
      // Several steps can wait for the same signal name. Show one form per name.
      const isFirst = waiting.find((other) => other.signal === w.signal) === w;
      return isFirst && maySignal ? html`<${SignalForm} key=${w.request} waiting=${w} name=${w.signal} />` : null;
    }
    const asks = graph.find((n) => n.id === w.step)?.approval;
    if (!asks || !isApprover(run.workflow, asks)) return null;
    const me = principal.value?.identity;
    const mayApprove = !me || asks.allow_self || (me !== run.created_by && !run.initiators?.includes(me));
    const key = [w.run, w.step, w.request].join();
    return html`<${Approval} key=${key} run=${run} waiting=${w} asks=${asks} mayApprove=${mayApprove} />`;
  });
}

/** @typedef {{waiting: Api<"WaitingStep">, asks: NonNullable<Node["approval"]>, mayApprove: boolean}} ApprovalProps */

/** @param {Api<"Run">} run @param {Api<"WaitingStep">} waiting */
const votesOf = (run, waiting) => run.steps.find((s) => s.id === waiting.step)?.votes ?? [];

/**
 * Renders the form of an approval once its earlier votes are known, unless the user has voted.
 * @param {ApprovalProps & {run: Api<"Run">}} props
 */
function Approval({ run, ...props }) {
  const { waiting, asks } = props;
  // The votes of a step in a loop are in the run of its iteration.
  const isNested = waiting.run !== run.id && asks.count > 1;
  const nested = useResource(isNested ? path("/v1/runs/{id}", waiting.run) : null, { watch: ["run:" + waiting.run] });
  if (nested.loading) return null;

  const owner = waiting.run === run.id ? run : nested.data;
  const votes = owner ? votesOf(owner, waiting) : [];
  if (votes.some((v) => v.by && v.by === principal.value?.identity)) return null;
  return html`<${ApprovalForm} ...${props} votes=${votes} />`;
}

/** @param {Api<"Vote">[]} votes */
const latestAnswer = (votes) => votes.findLast((v) => v.form !== undefined);

/** @param {Api<"WaitingStep">} w */
const iterationText = (w) => (w.loop ? `Iteration ${w.iteration} of ${w.loop}. ` : "");

/** Reports whether a form is so new that a click on it was probably meant for the one that it replaced. */
function useJustAppeared() {
  const [isNew, setIsNew] = useState(true);
  useEffect(() => void setTimeout(() => setIsNew(false), repeatWindow), []);
  return isNew;
}

/**
 * @param {Decision} decision
 * @param {Api<"WaitingStep">} waiting
 * @param {number} needed  The number of approvals that the step needs.
 */
function describeVote(decision, { step }, needed) {
  if (decision === "reject") return `Step ${step} rejected`;
  return needed > 1 ? `Your approval of step ${step} was recorded` : `Step ${step} approved`;
}

/**
 * The form has no submit button, so that Enter in a field decides nothing.
 * @param {ApprovalProps & {votes: Api<"Vote">[]}} props
 */
function ApprovalForm({ waiting, asks, mayApprove, votes }) {
  // The last vote's values become the step's output, so the form starts with those of the vote before it.
  const earlier = latestAnswer(votes);
  const acknowledged = useRef(earlier?.form);
  const [reason, setReason] = useState("");
  const decision = useRef(/** @type {Decision} */ ("approve"));
  const call = (/** @type {Decision} */ word, /** @type {unknown} */ response) =>
    request("POST", path(`/v1/runs/{id}/steps/{step}/${word}`, waiting.run, waiting.step), {
      body: { request: waiting.request, ...(reason && { reason }), ...(mayApprove && { form: response }) },
    });
  const form = useForm({
    title: `Vote on step ${waiting.step}`,
    start: { value: earlier?.form ?? (asks.form ? initialValue(asks.form) : undefined) },
    prepare: async (response) => {
      if (decision.current === "reject" || !asks.form || asks.count < 2) return;
      const latest = latestAnswer(votesOf(await readFresh(() => get(path("/v1/runs/{id}", waiting.run))), waiting));
      if (!latest || [acknowledged.current, response].some((known) => sameJson(known, latest.form))) return;
      acknowledged.current = latest.form;
      throw new Error(
        `Not approved yet, because ${latest.by ?? "another approver"} has answered ${fieldText(latest.form)} in the meantime. Approve again to replace that answer with yours.`,
      );
    },
    schema: /** @type {import("../lib/openapi.js").Schema | undefined} */ (asks.form),
    call: (response) => call(decision.current, response),
    then: () => toast({ text: describeVote(decision.current, waiting, asks.count) }),
  });
  const isDisabled = useJustAppeared() || form.busy;
  const decide = (/** @type {Decision} */ word) => (/** @type {FieldEvent} */ e) => {
    if (isDisabled || (word === "approve" && !e.target.form?.reportValidity())) return;
    decision.current = word;
    void form.send();
  };
  /** @type {Decision[]} */
  const decisions = mayApprove ? ["approve", "reject"] : ["reject"];
  const approvers = asks.by?.join(", ") ?? (asks.roles ? `anyone with the role ${asks.roles.join(" or ")}` : "");
  return html`<${Card} title=${waiting.message || `Step ${waiting.step} is waiting for approval`} class="asks">
    <form ...${form.attributes} onSubmit=${(/** @type {Event} */ e) => e.preventDefault()}>
      <p class="dim">
        ${iterationText(waiting)}${approvers && `Approvers: ${approvers}. `}${asks.count > 1 && `${waiting.votes ?? 0} of ${asks.count} approvals received. `}
        ${waiting.until && html`Expires at <${Time} at=${waiting.until} />.`}
      </p>
      ${!mayApprove && html`<p>You started this run, so someone else must approve it.</p>`}
      ${asks.form && earlier && html`<p>${earlier.by ?? "Another approver"} answered <code>${fieldText(earlier.form)}</code>. The values of the last approval apply.</p>`}
      ${mayApprove && asks.form && html`<${SchemaOrJsonField} allowsEmpty schema=${asks.form} value=${form.value} onChange=${form.setValue} pointer="/form" errors=${form.errors} title="Response" />`}
      <label class="field">
        <span>Reason <small>optional</small></span>
        <input maxlength="1000" value=${reason} onInput=${(/** @type {FieldEvent} */ e) => setReason(e.target.value)} />
      </label>
      ${form.status}
      <div class="actions">
        ${mayApprove && html`<button type="button" class="primary" aria-disabled=${isDisabled} onClick=${decide("approve")}>Approve</button>`}
        <button type="button" class="danger" aria-disabled=${isDisabled} onClick=${decide("reject")}>Reject</button>
        <button
          type="button"
          class="plain"
          onClick=${() =>
            showCommands(
              decisions.map((word) => ({
                label: word === "approve" ? "Approve" : "Reject",
                call: call(word, form.shown),
                cli: ["run", word, waiting.run, ...cliFlags({ request: waiting.request, reason, form: form.shown })],
              })),
            )}
        >
          Show command
        </button>
      </div>
    </form>
  </>`;
}

/** @param {{waiting: Api<"WaitingStep">, name: string}} props */
function SignalForm({ waiting, name }) {
  const query = { request: waiting.request };
  const form = useForm({
    title: `Send signal ${name}`,
    start: { value: /** @type {unknown} */ (undefined) },
    call: (body) => request("POST", path("/v1/runs/{id}/signals/{name}", waiting.run, name), { query, body }),
    then: () => toast({ text: `Signal ${name} sent` }),
  });
  const { value: payload } = form;
  return html`<${Card} title=${html`Step ${waiting.step} is waiting for signal ${name}`} class="asks">
    <form ...${form.attributes}>
      ${(waiting.loop ?? waiting.until) && html`<p class="dim">${iterationText(waiting)}${waiting.until && html`Expires at <${Time} at=${waiting.until} />.`}</p>`}
      <${SchemaOrJsonField} schema=${null} value=${payload} onChange=${form.setValue} title="Payload" />
      ${form.status}
      <div class="actions">
        <button class="primary" aria-disabled=${form.busy}>Send</button>
        <button type="button" class="plain" onClick=${() => showCommands([{ label: "Send", call: form.requestFor(payload), cli: ["run", "signal", waiting.run, name, ...cliFlags({ ...query, payload })] }])}>
          Show command
        </button>
      </div>
    </form>
  </>`;
}
