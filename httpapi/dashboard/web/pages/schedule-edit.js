// The form for creating or editing a schedule. As the user types, a preview shows when the schedule
// would fire, along with any warnings.

import { html, useEffect, useState } from "../lib/ui.js";
import { mutate, showCommands } from "../lib/action.js";
import { get, path, request, send } from "../lib/api.js";
import { SchemaField } from "../lib/form.js";
import { schemaOf } from "../lib/openapi.js";
import { navigate, link } from "../lib/router.js";
import { Card, ErrorMessage, PageHeader, Loading } from "../lib/components.js";
import { toast } from "../lib/toast.js";
import { Time } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { Calendar } from "./schedule-calendar.js";
import { CommandFields } from "./schedule-command.js";
import { useUnsavedChanges } from "../lib/unsaved.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Schema } from "../lib/openapi.js" */
/** @import { Draft } from "../lib/routes.js" */

/** @typedef {import("../lib/api.js").Problem} Problem */
/** @typedef {Draft<Api<"ScheduleDefinition">>} Definition */

/** The most commonly used job fields. The others are listed under "More job options". */
const commonTemplateFields = ["type", "payload", "queue", "max_attempts", "timeout"];
const commonCommandFields = ["max_attempts", "timeout"];

/** A schedule that starts a workflow has these fields instead of a job template. */
const workflowFields = ["workflow", "input"];

const examples = ["*/15 * * * *", "0 9 * * mon-fri", "@daily", "@every 90s", "0 8 1 * *"];

/** @param {{params: Record<string, string>}} props */
export default function EditSchedule({ params }) {
  const name = params["name"];
  const [start, setStart] = useState(
    /** @type {{body: Definition, revision?: number, schemas: Schema[]} | null} */ (null),
  );
  const [error, setError] = useState(/** @type {Problem | null} */ (null));
  useEffect(() => {
    const load = async () => {
      const schemas = await Promise.all([schemaOf("ScheduleDefinition"), schemaOf("ScheduleTemplate")]);
      const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
      if (!name) return setStart({ schemas, body: { expressions: [], timezone: zone, template: { type: undefined } } });
      const s = await get(path("/v1/schedules/{name}", name));
      const fields = Object.entries(s).filter(([field]) => schemas[0].properties?.[field]);
      setStart({ schemas, revision: s.revision, body: /** @type {Definition} */ (Object.fromEntries(fields)) });
    };
    load().catch(setError);
  }, [name]);
  if (error) return html`<${ErrorMessage} error=${error} />`;
  return start ? html`<${Form} ...${start} name=${name} />` : html`<${Loading} />`;
}

/**
 * Returns an object schema with only the properties for which pick returns true.
 * @param {Schema | undefined} schema
 * @param {(name: string) => boolean} pick
 * @returns {Schema}
 */
const pickProperties = (schema, pick) => ({
  type: "object",
  required: schema?.required ?? [],
  properties: Object.fromEntries(Object.entries(schema?.properties ?? {}).filter(([n]) => pick(n))),
});

/** @param {{name: string | undefined, body: Definition, revision?: number, schemas: Schema[]}} props */
function Form({ name, body: before, revision, schemas }) {
  const [to, setTo] = useState(name ?? "");
  const [body, setBody] = useState(before);
  const [problem, setProblem] = useState(/** @type {Problem | null} */ (null));
  const isCommand = !name || before.template?.type === "exec";
  const [target, setTarget] = useState(before.workflow ? "Workflow" : isCommand ? "Command" : "Job");
  const runs = target === "Workflow";
  const commonFields = target === "Command" ? commonCommandFields : commonTemplateFields;
  const omittedFields = ["type", "payload_bytes", ...commonFields];
  const { template, workflow, input, ...times } = body;
  const meant = runs ? { ...times, workflow, input } : { ...times, template };
  const markSaved = useUnsavedChanges(to !== (name ?? "") || JSON.stringify(body) !== JSON.stringify(before));
  const errors = problem?.errors ?? [];
  const set = (/** @type {keyof Definition} */ field) => (/** @type {unknown} */ value) =>
    setBody({ ...body, [field]: value });
  const call = request("PUT", path("/v1/schedules/{name}", to), {
    body: meant,
    headers: name ? { "If-Match": `"${revision}"` } : { "If-None-Match": "*" },
  });
  const save = async (/** @type {Event} */ e) => {
    e.preventDefault();
    try {
      await mutate(call);
      toast({ text: `Schedule ${to} saved` });
      markSaved();
      navigate(link(["schedules", to]));
    } catch (err) {
      setProblem(/** @type {Problem} */ (err));
    }
  };
  return html`<${PageHeader} title=${name ? `Edit ${name}` : "New schedule"} />
    <form class="beside" onSubmit=${save}>
      <${Card} title="Schedule">
        <div class="fields">
          ${!name && html`<${SchemaField} schema=${{ type: "string", examples: ["nightly-backup"] }} name="Name" required value=${to} onChange=${(/** @type {string} */ v) => setTo(v ?? "")} />`}
          <${SchemaField} schema=${{ type: "string" }} name="Description" pointer="/description" errors=${errors} value=${body.description} onChange=${set("description")} />
          <${SchemaField}
            schema=${{ type: "array", items: { type: "string" }, description: "A cron expression with 5 or 6 fields, or a shorthand such as @daily, @every 90s or @at 2027-01-31T08:00:00Z. Enter one per line." }}
            name="Cron expression"
            required
            pointer="/expressions"
            errors=${errors}
            value=${body.expressions}
            onChange=${(/** @type {string[] | undefined} */ v) => set("expressions")(v ?? [])}
          />
          <div class="bar">
            ${examples.map((x) => html`<button type="button" class="plain" onClick=${() => set("expressions")([x])}><code>${x}</code></button>`)}
          </div>
          <${SchemaField} schema=${{ type: "string", description: "The time zone in which the expressions are evaluated, such as Europe/Berlin." }} name="Time zone" pointer="/timezone" errors=${errors} value=${body.timezone} onChange=${set("timezone")} />
          <div class="tabs" role="group" aria-label="Schedule target">
            ${["Command", "Job", "Workflow"].map((t) => html`<button type="button" aria-pressed=${t === target} onClick=${() => setTarget(t)}>${t}</button>`)}
          </div>
          ${target === "Command" && html`<${CommandFields} value=${template} saved=${before.template} errors=${errors} onChange=${set("template")} />`}
          ${
            runs
              ? html`<${SchemaField}
                  schema=${{ ...pickProperties(schemas[0], (n) => workflowFields.includes(n)), required: ["workflow"] }}
                  errors=${errors}
                  value=${body}
                  onChange=${setBody}
                />`
              : html`<${SchemaField}
                  schema=${pickProperties(schemas[1], (n) => commonFields.includes(n))}
                  pointer="/template"
                  errors=${errors}
                  value=${body.template}
                  onChange=${set("template")}
                />`
          }
          <details class="more">
            <summary>More schedule options</summary>
            <${SchemaField} schema=${pickProperties(schemas[0], (n) => !["description", "expressions", "timezone", "template", ...workflowFields].includes(n))} errors=${errors} value=${body} onChange=${setBody} />
          </details>
          <details class="more" hidden=${runs}>
            <summary>More job options</summary>
            <${SchemaField} schema=${pickProperties(schemas[1], (n) => !omittedFields.includes(n))} pointer="/template" errors=${errors} value=${body.template} onChange=${set("template")} />
          </details>
          ${problem && html`<${ErrorMessage} error=${problem} />`}
          <div class="actions">
            <button class="primary">Save</button>
            <${Link} optional class="button" href=${name ? link(["schedules", name]) : link("schedules")}>Cancel</>
            <button type="button" class="plain" onClick=${() => showCommands([{ label: "Save", call, cli: ["schedule", "apply", "-f", "-"], stdin: JSON.stringify({ name: to, ...meant }) }])}>Show command</button>
          </div>
        </div>
      </>
      <${Preview} name=${to} body=${meant} />
    </form>`;
}

/**
 * Renders a preview of the schedule's upcoming ticks. The preview is updated after the user pauses
 * typing.
 * @param {{name: string, body: Definition}} props
 */
function Preview({ name, body }) {
  const [seen, setSeen] = useState(/** @type {Api<"SchedulePreview"> | null} */ (null));
  const [wrong, setWrong] = useState(/** @type {Problem | null} */ (null));
  // If the user has not chosen a job type or a workflow yet, send "echo" as a placeholder job type.
  // This lets the preview work while the form is incomplete.
  const ask = {
    ...body,
    name: name || undefined,
    n: 1000,
    template: body.workflow || body.template?.type ? body.template : { type: "echo" },
  };
  useEffect(() => {
    if (![body.expressions].flat().join("").trim()) return setSeen(null);
    const end = new AbortController();
    const timer = setTimeout(() => {
      send(request("POST", "/v1/schedules/preview", { body: ask }), end.signal).then(
        (response) => {
          setSeen(response);
          setWrong(null);
        },
        (err) => end.signal.aborted || setWrong(err),
      );
    }, 250);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [JSON.stringify(ask)]);
  return html`<${Card} title="Preview">
    <div role="status">
      ${wrong && html`<p class="wrong">${wrong.errors[0]?.detail ?? wrong.message}</p>`}
      ${
        !wrong &&
        seen &&
        html`<p><b>${seen.summary}</b></p>
          ${seen.warnings.map((w) => html`<p class="warns">${w}</p>`)}`
      }
      ${!wrong && !seen && html`<p class="dim">Enter a cron expression to see when the schedule will fire.</p>`}
    </div>
    ${
      !wrong &&
      seen &&
      html`<ul class="next-ticks">
          ${seen.next.slice(0, 5).map(
            (t) =>
              html`<li>
                <${Time} at=${t.planned_at} /> <small><${Time} at=${t.planned_at} ago /></small>
              </li>`,
          )}
        </ul>
        <${Calendar} next=${seen.next} more=${seen.next.length === 1000} />`
    }
  </>`;
}
