// The workflow editor page. It validates the definition as the user types, marks errors by line and
// previews the step graph.

import { html, useEffect, useRef, useState } from "../lib/ui.js";
import { showCommands } from "../lib/action.js";
import { get, path, request, send } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { useForm } from "../lib/form-state.js";
import { navigate, link } from "../lib/router.js";
import { useCommands } from "../lib/shortcuts.js";
import { Card, ErrorMessage, PageHeader, Loading, StateBadge } from "../lib/components.js";
import { toast } from "../lib/toast.js";
import { fieldOf } from "../lib/json.js";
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

/** @typedef {import("../lib/form-state.js").Loaded<string> & {version?: number}} Loaded */

/**
 * @param {string} name
 * @param {string} [requested]  The version. The default is the latest.
 * @returns {Promise<Loaded>}
 */
async function loadSource(name, requested) {
  const { source = "", revision, version } = await get(path("/v1/workflows/{name}", name), { version: requested });
  return { value: source, revision, version };
}

/**
 * Returns the name in a definition, which is YAML or JSON.
 * @param {string} source
 */
function declaredName(source) {
  try {
    return String(fieldOf(JSON.parse(source), "workflow") ?? "");
  } catch {
    return /^["']?workflow["']?\s*:\s*["']?([^\s"'#]+)/m.exec(source)?.[1] ?? "";
  }
}

/** @param {{params: Record<string, string>, query: Record<string, string>}} props */
export default function Edit({ params, query }) {
  const name = params["name"];
  const [start, setStart] = useState(/** @type {Loaded | null} */ (name ? null : { value: exampleSource }));
  const [error, setError] = useState(/** @type {Problem | null} */ (null));
  useEffect(() => void (name && loadSource(name, query["version"]).then(setStart, setError)), [name]);
  if (error) return html`<${ErrorMessage} error=${error} />`;
  if (!start) return html`<${Loading} />`;
  return html`<${Form} name=${name} start=${start} isOldVersion=${!!query["version"]} />`;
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

/** @param {{name: string | undefined, start: Loaded, isOldVersion: boolean}} props */
function Form({ name, start, isOldVersion }) {
  const form = useForm({
    title: "Save workflow",
    start,
    // The editor keeps its text after a conflict, so the form must not adopt another one.
    load: name ? async () => ({ ...(await loadSource(name)), value: start.value, isWriteOnly: true }) : undefined,
    prepare: async (text) => {
      if (!name && !declaredName(text)) throw new Error("Start a line of the definition with “workflow: NAME”.");
    },
    call: (text) =>
      request("PUT", path("/v1/workflows/{name}", name ?? declaredName(text)), { text, headers: yamlHeaders }),
    then: (w) => toast({ text: `Workflow ${w.name} saved as version ${w.version}` }),
    leave: (w) => navigate(link(["workflows", w.name])),
  });
  const source = form.value;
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
      allowsEmpty: true,
      yes: "Show plan",
      call: (input) => ({ ...validateRequest(source), query: { input: JSON.stringify(input ?? {}) } }),
    });
    if (response?.plan) setDry({ source, plan: response.plan });
  };
  const to = name ?? declaredName(source);
  useUnsavedChanges(form.changed);
  const changed = form.changed || !name || isOldVersion;
  // The editor and the shortcut keep the callbacks of their first render.
  const latest = useRef(form);
  latest.current = form;
  const save = () => void latest.current.send();
  useCommands([{ label: "Save workflow", keys: "mod+s", run: save }]);
  const newer = /** @type {Loaded} */ (form.loaded).version;
  const problems = check?.problems ?? [];
  const isRenamed = !!name && ![name, ""].includes(declaredName(source));
  const problemCount = problems.length + Number(isRenamed);
  return html`<${PageHeader}
      title=${name ? `Edit ${name}` : "New workflow"}
      note=${name ? `Based on version ${start.version}. Runs in progress keep the version that they started with.` : "Press Ctrl+Space to autocomplete and Ctrl+S to save."}
    >
      <div class="actions">
        <${Link} optional class="button" href=${name ? link(["workflows", name]) : link("workflows")}>Cancel</>
        <button type="button" class="plain" onClick=${() => showCommands([{ label: "Save", call: form.requestFor(source), cli: ["workflow", "apply", "-f", `${to}.yaml`] }])}>Show command</button>
        <button type="button" disabled=${!check?.valid} onClick=${dryRun}>Dry run</button>
        <button type="button" class="primary" disabled=${!changed || problemCount > 0} aria-disabled=${form.busy} onClick=${save}>Save</button>
      </div>
    </>
    ${form.status}
    ${isRenamed && html`<p class="wrong" role="status">A workflow cannot be renamed. Restore the name ${name}, or copy the definition to a new workflow.</p>`}
    ${form.loaded !== start && newer && html`<p><a href=${link(["workflows", to], { tab: "source", version: String(newer) })} target="_blank">View version ${newer} in a new tab</a></p>`}
    <div class="beside edits" ...${form.attributes}>
      <${Card}
        title="Definition"
        actions=${check && html`<span class=${problemCount ? "state bad" : "state good"} role="status">${problemCount ? formatCount(problemCount, "problem") : "valid"}</span>`}
      >
        <${Editor} value=${start.value} onChange=${(/** @type {string} */ text) => latest.current.setValue(text)} problems=${check?.problems} />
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
