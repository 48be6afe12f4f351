// Forms for the approvals and signals that a workflow run is waiting for.

import { html, useState } from "../lib/ui.js";
import { mutate, showCommands } from "../lib/action.js";
import { cliFlags, path, request } from "../lib/api.js";
import { SchemaOrJsonField } from "../lib/form-dialog.js";
import { initialValue } from "../lib/form.js";
import { hasPermission, runTarget, isApprover, principal } from "../lib/access.js";
import { Card, ErrorMessage } from "../lib/components.js";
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
      // Several steps can wait for the same signal name. Show only one form per name, because the
      // server chooses which step receives the signal.
      const isFirst = waiting.find((other) => other.signal === w.signal) === w;
      return isFirst && maySignal
        ? html`<${SignalForm} key=${"signal " + w.signal} waiting=${w} name=${w.signal} />`
        : null;
    }
    const asks = graph.find((n) => n.id === w.step)?.approval;
    if (!asks || !isApprover(run.workflow, asks)) return null;
    const me = principal.value?.identity;
    const hasVoted = w.run === run.id && run.steps.find((s) => s.id === w.step)?.votes?.some((v) => v.by === me);
    const mayApprove = !me || asks.allow_self || (me !== run.created_by && !run.initiators?.includes(me));
    return !hasVoted
      ? html`<${ApprovalForm} key=${w.request} waiting=${w} asks=${asks} mayApprove=${mayApprove} />`
      : null;
  });
}

/** @param {Api<"WaitingStep">} w */
const iterationText = (w) => (w.loop ? `Iteration ${w.iteration} of ${w.loop}. ` : "");

/** @param {{waiting: Api<"WaitingStep">, asks: NonNullable<Node["approval"]>, mayApprove: boolean}} props */
function ApprovalForm({ waiting, asks, mayApprove }) {
  const [form, setForm] = useState(() => (asks.form ? initialValue(asks.form) : undefined));
  const [reason, setReason] = useState("");
  const [problem, setProblem] = useState(/** @type {import("../lib/api.js").Problem | null} */ (null));
  const call = (/** @type {Decision} */ word) =>
    request("POST", path(`/v1/runs/{id}/steps/{step}/${word}`, waiting.run, waiting.step), {
      body: { request: waiting.request, ...(reason && { reason }), ...(form !== undefined && { form }) },
    });
  const decide = async (/** @type {Decision} */ word) => {
    try {
      await mutate(call(word));
      setProblem(null);
      toast({ text: `Step ${waiting.step} ${word}${word.endsWith("e") ? "d" : "ed"}` });
    } catch (err) {
      setProblem(/** @type {import("../lib/api.js").Problem} */ (err));
    }
  };
  /** @type {Decision[]} */
  const decisions = mayApprove ? ["approve", "reject"] : ["reject"];
  const approvers = asks.by?.join(", ") ?? (asks.roles ? `anyone with the role ${asks.roles.join(" or ")}` : "");
  return html`<${Card} title=${waiting.message || `Step ${waiting.step} is waiting for approval`} class="asks">
    <form
      onSubmit=${(/** @type {Event} */ e) => {
        e.preventDefault();
        if (mayApprove) void decide("approve");
      }}
    >
      <p class="dim">
        ${iterationText(waiting)}${approvers && `Approvers: ${approvers}. `}${asks.count > 1 && `${waiting.votes ?? 0} of ${asks.count} approvals received. `}
        ${waiting.until && html`Expires at <${Time} at=${waiting.until} />.`}
      </p>
      ${!mayApprove && html`<p>You started this run, so someone else must approve it.</p>`}
      ${mayApprove && asks.form && html`<${SchemaOrJsonField} schema=${asks.form} value=${form} onChange=${setForm} pointer="/form" errors=${problem?.errors ?? []} title="Response" />`}
      <label class="field">
        <span>Reason <small>optional</small></span>
        <input maxlength="1000" value=${reason} onInput=${(/** @type {FieldEvent} */ e) => setReason(e.target.value)} />
      </label>
      ${problem && html`<${ErrorMessage} error=${problem} />`}
      <div class="actions">
        ${mayApprove && html`<button class="primary">Approve</button>`}
        <button type="button" class="danger" onClick=${() => decide("reject")}>Reject</button>
        <button
          type="button"
          class="plain"
          onClick=${() =>
            showCommands(
              decisions.map((word) => ({
                label: word === "approve" ? "Approve" : "Reject",
                call: call(word),
                cli: ["run", word, waiting.run, ...cliFlags({ request: waiting.request, reason, form })],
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
  const [payload, setPayload] = useState(/** @type {unknown} */ (undefined));
  const [problem, setProblem] = useState(/** @type {import("../lib/api.js").Problem | null} */ (null));
  const call = request("POST", path("/v1/runs/{id}/signals/{name}", waiting.run, name), { body: payload });
  const submit = async (/** @type {Event} */ e) => {
    e.preventDefault();
    try {
      await mutate(call);
      toast({ text: `Signal ${name} sent` });
    } catch (err) {
      setProblem(/** @type {import("../lib/api.js").Problem} */ (err));
    }
  };
  return html`<${Card} title=${html`Step ${waiting.step} is waiting for signal ${name}`} class="asks">
    <form onSubmit=${submit}>
      ${waiting.until && html`<p class="dim">Expires at <${Time} at=${waiting.until} />.</p>`}
      <${SchemaOrJsonField} schema=${null} value=${payload} onChange=${setPayload} title="Payload" />
      ${problem && html`<${ErrorMessage} error=${problem} />`}
      <div class="actions">
        <button class="primary">Send</button>
        <button type="button" class="plain" onClick=${() => showCommands([{ label: "Send", call, cli: ["run", "signal", waiting.run, name, ...cliFlags({ payload })] }])}>
          Show command
        </button>
      </div>
    </form>
  </>`;
}
