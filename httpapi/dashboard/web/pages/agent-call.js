// Calls a handler on the agents that match a selector, and shows their replies side by side.

import { html, useState } from "../lib/ui.js";
import { showCommands } from "../lib/action.js";
import { cliFlags, path, request, send } from "../lib/api.js";
import { SchemaOrJsonField } from "../lib/form-dialog.js";
import { initialValue } from "../lib/form.js";
import { JsonView } from "../lib/json-view.js";
import { useResource } from "../lib/resource.js";
import { hasPermission } from "../lib/access.js";
import { Card, ErrorMessage, StateBadge } from "../lib/components.js";
import { formatDuration, formatNumber } from "../lib/format.js";
import { fieldOf } from "../lib/json.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { FieldEvent } from "../lib/ui.js" */

/** @param {string} type */
export const mayCall = (type) => hasPermission("submit", { type, call: true });

/**
 * Returns an exec payload that keeps its background processes, as `orrery exec` does. A command with a
 * container or a temporary directory cannot keep them.
 * @param {unknown} payload
 */
function keepingBackground(payload) {
  const cannotKeep = ["image", "files", "outputs", "inputs", "artifacts"].some((name) => fieldOf(payload, name));
  if (cannotKeep || !fieldOf(payload, "argv")) return payload;
  return { keep_background: true, .../** @type {object} */ (payload) };
}

/**
 * @param {{types: string[], total: number, first?: string, selector: string}} props  first is the ID of one selected
 *   agent, which labels the button when total is 1.
 */
export function CallForm({ types: offered, total, first, selector }) {
  const types = offered.filter(mayCall);
  const [type, setType] = useState(types.includes("exec") ? "exec" : (types[0] ?? ""));
  const [payload, setPayload] = useState(/** @type {unknown} */ (type === "exec" ? { argv: ["uptime"] } : undefined));
  const [result, setResult] = useState(/** @type {Api<"CallResult"> | null} */ (null));
  const [problem, setProblem] = useState(/** @type {import("../lib/api.js").Problem | null} */ (null));
  const [running, setRunning] = useState(/** @type {AbortController | null} */ (null));
  const schema = useResource(type ? "/v1/types" : null, { query: { prefix: type } }).data?.types.find(
    (t) => t.name === type,
  )?.schema;
  if (!types.length) return null;
  const body = payload ?? (typeof schema === "object" ? initialValue(schema) : undefined);
  const sent = type === "exec" ? keepingBackground(body) : body;
  const timeout = type === "exec" ? "24h" : "30s";
  const call = request("POST", path("/v1/call/{type}", type), {
    query: { selector, timeout, target: "all" },
    body: sent ?? null,
  });
  const submit = async (/** @type {Event} */ e) => {
    e.preventDefault();
    const controller = new AbortController();
    setRunning(controller);
    setResult(null);
    setProblem(null);
    try {
      setResult(await send(call, controller.signal));
    } catch (err) {
      if (!controller.signal.aborted) setProblem(/** @type {import("../lib/api.js").Problem} */ (err));
    }
    setRunning(null);
  };
  const cli = ["call", type, "--all", ...cliFlags({ selector, timeout, payload: sent })];
  return html`<${Card} title="Call a handler" class="form">
      <form onSubmit=${submit}>
        <label class="field">
          <span>Type</span>
          <select
            onChange=${(/** @type {FieldEvent} */ e) => {
              setType(e.target.value);
              setPayload(undefined);
            }}
          >
            ${types.map((t) => html`<option value=${t} selected=${t === type}>${t}</option>`)}
          </select>
        </label>
        <${SchemaOrJsonField} key=${type + !!schema} schema=${schema} value=${body} onChange=${setPayload} title="Payload" errors=${problem?.errors ?? []} />
        ${problem && html`<${ErrorMessage} error=${problem} />`}
        <div class="actions">
          <button class="primary" disabled=${!!running || !total}>${running ? "Calling…" : `Call ${total === 1 ? first : `all ${formatNumber(total)}`}`}</button>
          ${running && html`<button type="button" onClick=${() => running.abort()}>Cancel call</button>`}
          <button type="button" class="plain" onClick=${() => showCommands([{ label: "Call", call, cli }])}>Show command</button>
        </div>
      </form>
    </>
    ${
      result &&
      html`<div class="cards" role="status">
        ${result.replies.map(
          (a) =>
            html`<${Card} key=${a.agent} title=${a.agent} actions=${html`<small>${formatDuration(a.duration_ms)}</small> <${StateBadge} of=${a.outcome} />`}>
              <${CallOutput} of=${a} />
            </>`,
        )}
        ${result.targets
          .filter((t) => !result.replies.some((a) => a.agent === t.agent))
          .map((t) => html`<${Card} key=${t.agent} title=${t.agent}><p>${t.status}: ${t.reason}</p></>`)}
      </div>`
    }`;
}

/**
 * Renders one agent's reply. If the result is the output of a command, it is shown as plain text.
 * Any other result is shown as JSON.
 * @param {{of: Api<"CallReply">}} props
 */
function CallOutput({ of: { result, result_bytes: base64, error } }) {
  if (error) return html`<pre class="step-error">${error.message}</pre>`;
  const stdout = fieldOf(result, "stdout") ?? fieldOf(result, "stdout_truncated");
  if (typeof stdout === "string") {
    const exitCode = Number(fieldOf(result, "exit_code"));
    return html`<pre
        class="step-log"
        tabindex="0"
      >${stdout}<span class="wrong">${fieldOf(result, "stderr")}</span></pre>
      ${exitCode > 0 && html`<p class="wrong">Exit code ${exitCode}</p>`}`;
  }
  return html`<${JsonView} value=${base64 ? { base64 } : (result ?? null)} />`;
}
