// The editor for definitions: what is wrong is said while one types, with its line, and the graph is drawn beside it.

import { html, useEffect, useState } from "../lib/ui.js";
import { change, showCommands } from "../lib/action.js";
import { get, path, send } from "../lib/api.js";
import { askForm } from "../lib/ask-form.js";
import { go, link } from "../lib/router.js";
import { useCommands } from "../lib/keys.js";
import { Card, Failure, Head, Loading, State } from "../lib/states.js";
import { toast } from "../lib/toast.js";
import { count } from "../lib/units.js";
import { Editor } from "./flow-editor.js";
import { Graph } from "./flow-graph.js";

/** @typedef {import("../lib/api.js").Problem} Problem */

const beginning = `workflow: my-workflow
description: What it is good for
input:
  name: {type: string, default: world}
steps:
  - id: greet
    job: echo
    with: {hello: "\${{ input.name }}"}
  - id: note
    log: "said \${{ json(steps.greet.output) }}"
`;

const yaml = { "Content-Type": "application/yaml" };

/** @param {string} text */
const validation = (text) => ({ method: "POST", path: "/v1/workflows/validate", text, headers: yaml });

/** @param {{params: Record<string, string>, query: Record<string, string>}} props */
export default function Edit({ params, query }) {
  const name = params["name"];
  const [source, setSource] = useState(name ? null : beginning);
  const [revision, setRevision] = useState(0);
  const [error, setError] = useState(/** @type {Problem | null} */ (null));
  useEffect(() => {
    if (!name) return;
    get(path`/v1/workflows/${name}`, { version: query["version"] }).then((w) => {
      setSource(w.source);
      setRevision(w.revision);
    }, setError);
  }, [name]);
  if (error) return html`<${Failure} error=${error} />`;
  if (source === null) return html`<${Loading} />`;
  return html`<${Form} name=${name} before=${source} revision=${revision} />`;
}

/** What the node says of a definition, a moment after it was typed. @param {string} source */
function useCheck(source) {
  const [check, setCheck] = useState(/** @type {any} */ (null));
  useEffect(() => {
    const end = new AbortController();
    const timer = setTimeout(() => {
      send(validation(source), end.signal).then(setCheck, () => {});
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
  const check = useCheck(source);
  const [steps, setSteps] = useState(/** @type {any[]} */ ([]));
  useEffect(() => void (check?.valid && setSteps(check.steps ?? [])), [check]);
  const [dry, setDry] = useState(/** @type {{source: string, plan: any[]} | null} */ (null));
  const dryRun = async () => {
    const answer = await askForm({
      title: "Dry run",
      text: "Shows which steps a run with this input would do. Nothing is saved or started.",
      schema: check.input ?? null,
      pointer: "/input",
      yes: "Show the plan",
      call: (input) => ({ ...validation(source), query: { input: JSON.stringify(input ?? {}) } }),
    });
    if (answer?.plan) setDry({ source, plan: answer.plan });
  };
  const says = /^workflow:\s*["']?([^\s"'#]+)/m.exec(source)?.[1];
  const to = name ?? says ?? "";
  const changed = source !== before || !name;
  const call = {
    method: "PUT",
    path: path`/v1/workflows/${to}`,
    text: source,
    // Nobody's change is lost: the definition is set only if it is still the one that was edited.
    headers: { ...yaml, ...(name ? { "If-Match": `"${revision}"` } : { "If-None-Match": "*" }) },
  };
  const save = async () => {
    try {
      const w = await change(call);
      toast({ text: `${w.name} is set, version ${w.version}` });
      go(link(["workflows", w.name]));
    } catch (err) {
      setProblem(/** @type {Problem} */ (err));
    }
  };
  useCommands([{ label: "Save the workflow", keys: "mod+s", run: () => void save() }], [source]);
  const problems = check?.problems ?? [];
  return html`<${Head}
      title=${name ? `Edit ${name}` : "New workflow"}
      note=${name ? "Runs under way keep the version with which they began." : "Ctrl Space completes, Ctrl S saves."}
    >
      <div class="actions">
        <a class="button" href=${name ? link(["workflows", name]) : link("workflows")}>Back</a>
        <button type="button" class="plain" onClick=${() => showCommands([{ label: "Save", call, cli: ["workflow", "apply", "-f", `${to}.yaml`] }])}>As a command</button>
        <button type="button" disabled=${!check?.valid} onClick=${dryRun}>Dry run</button>
        <button type="button" class="primary" disabled=${!changed || !to || problems.length > 0} onClick=${save}>Save</button>
      </div>
    </>
    ${problem && html`<${Failure} error=${problem} />`}
    <div class="beside edits">
      <${Card}
        title="Definition"
        actions=${check && html`<span class=${problems.length ? "state bad" : "state good"} role="status">${problems.length ? count(problems.length, "problem") : "valid"}</span>`}
      >
        <${Editor} value=${before} onChange=${setSource} problems=${check?.problems} />
      </>
      <div class="step-parts">
        ${dry?.source === source && html`<${Plan} steps=${dry.plan} />`}
        <${Card} title="Steps"><${Graph} steps=${steps} /></>
      </div>
    </div>`;
}

/** The result of a dry run. @param {{steps: any[]}} props */
const Plan = ({ steps }) =>
  html`<${Card} title="Plan">
    <ul class="items">
      ${steps.map((s) => html`<li><b>${s.id}</b> <${State} of=${s.will} /> <small>${s.items ? count(s.items, "item") : s.reason}</small></li>`)}
    </ul>
  </>`;
