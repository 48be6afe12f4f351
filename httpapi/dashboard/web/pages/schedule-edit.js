// The form for creating or editing a schedule. As the user types, a preview shows when the schedule
// would fire, along with any warnings.

import { html, useEffect, useState } from "../lib/ui.js";
import { showCommands } from "../lib/action.js";
import { get, path, request, send } from "../lib/api.js";
import { SchemaField } from "../lib/form.js";
import { reportUnparsedText } from "../lib/form-inputs.js";
import { useForm } from "../lib/form-state.js";
import { fieldOf, isJsonObject, sameJson } from "../lib/json.js";
import { schemaOf } from "../lib/openapi.js";
import { navigate, link } from "../lib/router.js";
import { Card, ErrorMessage, PageHeader, Loading } from "../lib/components.js";
import { toast } from "../lib/toast.js";
import { Time } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { Calendar } from "./schedule-calendar.js";
import { CommandFields, isBlankCommand } from "./schedule-command.js";
import { useUnsavedChanges } from "../lib/unsaved.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Schema } from "../lib/openapi.js" */
/** @import { FieldEvent } from "../lib/ui.js" */
/** @import { Draft } from "../lib/routes.js" */

/** @typedef {import("../lib/api.js").Problem} Problem */
/** @typedef {Draft<Api<"ScheduleDefinition">>} Definition */

/** The most commonly used job fields. The others are listed under "More job options". */
const commonTemplateFields = ["type", "payload", "queue", "requires", "max_attempts", "timeout"];
const commonCommandFields = ["max_attempts", "timeout"];

/** A schedule that starts a workflow has these fields instead of a job template. */
const workflowFields = ["workflow", "input"];

const examples = ["*/15 * * * *", "0 9 * * mon-fri", "@daily", "@every 90s", "0 8 1 * *"];

/** The fields that hold objects. A patch replaces them as a whole, so that it can remove their members. */
const objectFields = [
  "input",
  "catch_up",
  ...["payload", "metadata", "resources", "retry", "unique"].map((f) => "template." + f),
];

/** @typedef {import("../lib/form-state.js").Loaded<Definition> & {defaults?: Record<string, unknown>}} Loaded */

/**
 * Loads a schedule's definition. The values that its template inherits are returned separately, as defaults.
 * @param {string} name
 * @returns {Promise<Loaded>}
 */
async function loadSchedule(name) {
  const fetched = get(path("/v1/schedules/{name}", name));
  const [s, schema] = await Promise.all([fetched, schemaOf("ScheduleDefinition")]);
  const template = (/** @type {boolean} */ inherited) =>
    Object.fromEntries(Object.entries(s.template ?? {}).filter(([f]) => !!s.inherited?.includes(f) === inherited));
  const fields = Object.entries({ ...s, template: s.template && template(false) });
  const value = /** @type {Definition} */ (Object.fromEntries(fields.filter(([f]) => schema.properties?.[f])));
  return { value, revision: s.revision, defaults: template(true) };
}

/**
 * Returns the merge patch that turns one definition into another. A field that the user did not change keeps its
 * stored value, or continues to follow its default.
 * @param {unknown} before
 * @param {object} after
 * @returns {object}
 */
function patchBetween(before, after) {
  const changed = Object.keys({ .../** @type {object} */ (before), ...after }).flatMap((name) => {
    const [old, value] = [fieldOf(before, name), fieldOf(after, name)];
    if (sameJson(old, value)) return [];
    return [[name, name === "template" && isJsonObject(value) ? patchBetween(old, value) : (value ?? null)]];
  });
  return Object.fromEntries(changed);
}

/** @param {{params: Record<string, string>}} props */
export default function EditSchedule({ params }) {
  const name = params["name"];
  const [loaded, setLoaded] = useState(/** @type {{start: Loaded, schemas: Schema[]} | null} */ (null));
  const [error, setError] = useState(/** @type {Problem | null} */ (null));
  useEffect(() => {
    const load = async () => {
      const schemas = await Promise.all([schemaOf("ScheduleDefinition"), schemaOf("ScheduleTemplate")]);
      const timezone = Intl.DateTimeFormat().resolvedOptions().timeZone;
      const blank = { value: { expressions: [], timezone, template: { type: undefined } } };
      setLoaded({ schemas, start: name ? await loadSchedule(name) : blank });
    };
    load().catch(setError);
  }, [name]);
  if (error) return html`<${ErrorMessage} error=${error} />`;
  return loaded ? html`<${Form} ...${loaded} name=${name} />` : html`<${Loading} />`;
}

/**
 * Returns an object schema with only the properties for which pick returns true.
 * @param {Schema | undefined} schema
 * @param {(name: string) => boolean} pick
 * @param {Record<string, unknown>} [defaults]  The placeholders of the properties.
 * @returns {Schema}
 */
const pickProperties = (schema, pick, defaults) => ({
  type: "object",
  required: schema?.required ?? [],
  properties: Object.fromEntries(
    Object.entries(schema?.properties ?? {})
      .filter(([n]) => pick(n))
      .map(([n, property]) => [n, { ...property, default: defaults?.[n] }]),
  ),
});

/** @param {{name: string | undefined, start: Loaded, schemas: Schema[]}} props */
function Form({ name, start, schemas }) {
  const before = start.value;
  const [to, setTo] = useState(name ?? "");
  const isCommand = !name || before.template?.type === "exec";
  const [target, setTarget] = useState(before.workflow ? "Workflow" : isCommand ? "Command" : "Job");
  const runs = target === "Workflow";
  const commonFields = target === "Command" ? commonCommandFields : commonTemplateFields;
  const omittedFields = ["type", ...(before.template?.payload_bytes ? [] : ["payload_bytes"]), ...commonFields];

  const forTarget = (/** @type {Definition} */ { template, workflow, input, ...times }) =>
    runs ? { ...times, workflow, input } : { ...times, template };
  const at = path("/v1/schedules/{name}", to);
  const form = useForm({
    title: `Save ${to}`,
    start,
    load: name ? () => loadSchedule(name) : undefined,
    prepare: async ({ template }) => {
      if (target === "Command" && isBlankCommand(template)) throw new Error("Enter a command.");
    },
    call: (value, old, exists) =>
      exists
        ? request("PATCH", at, { query: { replace: objectFields }, body: patchBetween(old, forTarget(value)) })
        : request("PUT", at, { body: forTarget(value) }),
    then: () => toast({ text: `Schedule ${to} saved` }),
    leave: () => navigate(link(["schedules", to])),
  });
  const { value: body, setValue: setBody, errors } = form;
  const { template } = body;
  const meant = forTarget(body);
  // A merge after a conflict can replace the job with a workflow, or the reverse.
  useEffect(() => {
    if (form.problem && !body.workflow !== !body.template)
      setTarget((t) => (body.workflow ? "Workflow" : t === "Workflow" ? "Job" : t));
  }, [form.problem?.code === "edit_conflict"]);
  useUnsavedChanges(to !== (name ?? "") || form.changed);
  const set = (/** @type {keyof Definition} */ field) => (/** @type {unknown} */ value) =>
    setBody({ ...body, [field]: value });

  // Another type has other defaults, and a retry policy changes that of max_attempts.
  const hasSameDefaults = template?.type === before.template?.type && !template?.retry === !before.template?.retry;
  const defaults = hasSameDefaults ? start.defaults : undefined;
  return html`<${PageHeader} title=${name ? `Edit ${name}` : "New schedule"} />
    <form class="beside" ...${form.attributes}>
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
            ${["Command", "Job", "Workflow"].map((t) => html`<button type="button" aria-pressed=${t === target} onClick=${(/** @type {FieldEvent} */ e) => reportUnparsedText(e.target.form) || setTarget(t)}>${t}</button>`)}
          </div>
          ${target === "Command" && html`<${CommandFields} value=${template} saved=${before.template} errors=${errors} onChange=${set("template")} />`}
          ${
            runs
              ? html`<${SchemaField}
                  schema=${{ ...pickProperties(schemas[0], (n) => workflowFields.includes(n)), required: ["workflow"] }}
                  partial
                  errors=${errors}
                  value=${body}
                  onChange=${setBody}
                />`
              : html`<${SchemaField}
                  schema=${pickProperties(schemas[1], (n) => commonFields.includes(n), defaults)}
                  partial
                  pointer="/template"
                  errors=${errors}
                  value=${body.template}
                  onChange=${set("template")}
                />`
          }
          <details class="more">
            <summary>More schedule options</summary>
            <${SchemaField} schema=${pickProperties(schemas[0], (n) => !["description", "expressions", "timezone", "template", ...workflowFields].includes(n))} partial errors=${errors} value=${body} onChange=${setBody} />
          </details>
          <details class="more" hidden=${runs}>
            <summary>More job options</summary>
            <${SchemaField} schema=${pickProperties(schemas[1], (n) => !omittedFields.includes(n), defaults)} partial pointer="/template" errors=${errors} value=${body.template} onChange=${set("template")} />
          </details>
          ${form.status}
          <div class="actions">
            <button class="primary" aria-disabled=${form.busy}>Save</button>
            <${Link} optional class="button" href=${name ? link(["schedules", name]) : link("schedules")}>Cancel</>
            <button type="button" class="plain" onClick=${() => showCommands([{ label: "Save", call: form.requestFor(body), cli: ["schedule", "apply", "-f", "-"], stdin: JSON.stringify({ name: to, ...meant }) }])}>Show command</button>
          </div>
        </div>
      </>
      <${Preview} name=${to} body=${meant} />
    </form>`;
}

/**
 * Returns a tick's time of day in the schedule's time zone, or "" if the browser shows the same time.
 * @param {string} at
 */
function timeInZone(at, timeZone = "UTC") {
  const format = (/** @type {Intl.DateTimeFormatOptions} */ zone) =>
    new Date(at).toLocaleTimeString(undefined, { timeStyle: "short", ...zone });
  try {
    return format({ timeZone }) === format({}) ? "" : `, ${format({ timeZone })} in ${timeZone}`;
  } catch {
    return ""; // the user is still typing the zone's name
  }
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
    if (![body.expressions].flat().join("").trim()) {
      setWrong(null);
      return setSeen(null);
    }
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
      ${wrong && html`<p class="wrong">${wrong.message}</p>`}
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
                <${Time} at=${t.planned_at} />
                <small><${Time} at=${t.planned_at} ago />${timeInZone(t.planned_at, body.timezone)}</small>
              </li>`,
          )}
        </ul>
        <${Calendar} next=${seen.next} more=${seen.next.length === 1000} />`
    }
  </>`;
}
