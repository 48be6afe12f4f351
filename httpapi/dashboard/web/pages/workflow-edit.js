// The workflow editor page. It validates the definition as the user types, marks errors by line and
// previews the step graph.

import { html, useEffect, useState } from "../lib/ui.js";
import { mutate, showCommands } from "../lib/action.js";
import { get, path, request, send } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { navigate, link } from "../lib/router.js";
import { useCommands } from "../lib/shortcuts.js";
import { Card, ErrorMessage, PageHeader, Loading, StateBadge } from "../lib/components.js";
import { toast } from "../lib/toast.js";
import { formatCount } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { Editor } from "./workflow-source.js";
import { Graph } from "./workflow-graph.js";
import { useUnsavedChanges } from "../lib/unsaved.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {import("../lib/api.js").Problem} Problem */

const exampleSource = `workflow: my-workflow
description: Describe the workflow here
input:
  name: {type: string, default: world}
steps:
  - id: greet
    job: echo
    with: {hello: "\${{ input.name }}"}
  - id: note
    log: "greet returned \${{ json(steps.greet.output) }}"
`;

const yamlHeaders = { "Content-Type": "application/yaml" };

/** @param {string} text */
const validateRequest = (text) => request("POST", "/v1/workflows/validate", { text, headers: yamlHeaders });

/** @param {{params: Record<string, string>, query: Record<string, string>}} props */
export default function Edit({ params, query }) {
  const name = params["name"];
  const [source, setSource] = useState(name ? null : exampleSource);
  const [revision, setRevision] = useState(0);
  const [error, setError] = useState(/** @type {Problem | null} */ (null));
  useEffect(() => {
    if (!name) return;
    get(path("/v1/workflows/{name}", name), { version: query["version"] }).then((w) => {
      setSource(w.source ?? "");
      setRevision(w.revision);
    }, setError);
  }, [name]);
  if (error) return html`<${ErrorMessage} error=${error} />`;
  if (source === null) return html`<${Loading} />`;
  return html`<${Form} name=${name} before=${source} revision=${revision} />`;
}

/**
 * Validates a definition on the server, and returns the latest result. The request is sent only
 * after the user pauses typing.
 * @param {string} source
 */
function useValidation(source) {
  const [check, setCheck] = useState(/** @type {Api<"WorkflowValidation"> | null} */ (null));
  useEffect(() => {
    const end = new AbortController();
    const timer = setTimeout(() => {
      send(validateRequest(source), end.signal).then(setCheck, () => {});
    }, 250);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [source]);
  return check;
}

/** @param {{name: string | undefined, before: string, revision: number}} props */
function Form({ name, before, revision }) {
  const [source, setSource] = useState(before);
  const [problem, setProblem] = useState(/** @type {Problem | null} */ (null));
  const check = useValidation(source);
  const [steps, setSteps] = useState(/** @type {Api<"WorkflowStep">[]} */ ([]));
  useEffect(() => void (check?.valid && setSteps(check.steps ?? [])), [check]);
  const [dry, setDry] = useState(/** @type {{source: string, plan: Api<"PlannedStep">[]} | null} */ (null));
  const dryRun = async () => {
    const response = await openFormDialog({
      title: "Dry run",
      text: "Shows which steps would run with this input. Nothing is saved or started.",
      schema: check?.input ?? null,
      pointer: "/input",
      yes: "Show plan",
      call: (input) => ({ ...validateRequest(source), query: { input: JSON.stringify(input ?? {}) } }),
    });
    if (response?.plan) setDry({ source, plan: response.plan });
  };
  const declaredName = /^workflow:\s*["']?([^\s"'#]+)/m.exec(source)?.[1];
  const to = name ?? declaredName ?? "";
  const markSaved = useUnsavedChanges(source !== before);
  const changed = source !== before || !name;
  const call = request("PUT", path("/v1/workflows/{name}", to), {
    text: source,
    // Use a conditional request, so that saving cannot overwrite another user's changes.
    headers: { ...yamlHeaders, ...(name ? { "If-Match": `"${revision}"` } : { "If-None-Match": "*" }) },
  });
  const save = async () => {
    try {
      const w = await mutate(call);
      toast({ text: `Workflow ${w.name} saved as version ${w.version}` });
      markSaved();
      navigate(link(["workflows", w.name]));
    } catch (err) {
      setProblem(/** @type {Problem} */ (err));
    }
  };
  useCommands([{ label: "Save workflow", keys: "mod+s", run: () => void save() }], [source]);
  const problems = check?.problems ?? [];
  return html`<${PageHeader}
      title=${name ? `Edit ${name}` : "New workflow"}
      note=${name ? "Runs in progress keep the version that they started with." : "Press Ctrl+Space to autocomplete and Ctrl+S to save."}
    >
      <div class="actions">
        <${Link} optional class="button" href=${name ? link(["workflows", name]) : link("workflows")}>Cancel</>
        <button type="button" class="plain" onClick=${() => showCommands([{ label: "Save", call, cli: ["workflow", "apply", "-f", `${to}.yaml`] }])}>Show command</button>
        <button type="button" disabled=${!check?.valid} onClick=${dryRun}>Dry run</button>
        <button type="button" class="primary" disabled=${!changed || !to || problems.length > 0} onClick=${save}>Save</button>
      </div>
    </>
    ${problem && html`<${ErrorMessage} error=${problem} />`}
    <div class="beside edits">
      <${Card}
        title="Definition"
        actions=${check && html`<span class=${problems.length ? "state bad" : "state good"} role="status">${problems.length ? formatCount(problems.length, "problem") : "valid"}</span>`}
      >
        <${Editor} value=${before} onChange=${setSource} problems=${check?.problems} />
      </>
      <div class="step-parts">
        ${dry?.source === source && html`<${Plan} steps=${dry.plan} />`}
        <${Card} title="Steps"><${Graph} steps=${steps} /></>
      </div>
    </div>`;
}

/**
 * Renders the result of a dry run.
 * @param {{steps: Api<"PlannedStep">[]}} props
 */
const Plan = ({ steps }) =>
  html`<${Card} title="Plan">
    <ul class="items">
      ${steps.map((s) => html`<li><b>${s.id}</b> <${StateBadge} of=${s.action} /> <small>${s.items ? formatCount(s.items, "item") : s.reason}</small></li>`)}
    </ul>
  </>`;
