// A dialog that renders a form from a JSON Schema and submits it to the API. If the request fails,
// the form keeps its values and shows each validation error next to its field.

import { html, useEffect, useRef } from "./ui.js";
import { showCommands } from "./action.js";
import { namespace } from "./api.js";
import { openDialog } from "./dialog.js";
import { initialValue, SchemaField, withoutPasswords } from "./form.js";
import { JsonInput } from "./form-inputs.js";
import { useForm } from "./form-state.js";
import { toast } from "./toast.js";

/** @import { Loaded } from "./form-state.js" */
/** @import { Schema } from "./openapi.js" */
/** @import { ApiRequest } from "./routes.js" */
/** @import { Children } from "./ui.js" */

/**
 * @template Value  The type that the schema describes. Declare it on the parameter of call.
 * @template R
 * @typedef {object} FormDialogOptions
 * @property {string} title
 * @property {Children} [text]  The introductory text above the form.
 * @property {Schema | null} schema  If the schema has no properties, the form accepts any JSON.
 * @property {unknown} [value]  The initial value. If it is omitted, the schema's defaults are used.
 * @property {((unsaved?: Value) => Promise<Loaded>) | undefined} [load]  Loads the resource to edit, in place of value. The form
 *   saves only over the revision that it has loaded.
 * @property {string} [pointer]  The JSON Pointer of the value in the request body, such as "/input".
 * @property {boolean} [allowsEmpty]  Whether a field can be an empty string or list. Set it for a user's schema.
 * @property {string} yes  The label of the submit button.
 * @property {(value: Value, before: Value) => ApiRequest<R>} call
 * @property {import("./form-state.js").FormOptions<Value, R>["prepare"]} [prepare]
 * @property {(response: R) => void} [leave]
 * @property {(value: Value, before: Value) => (string | number)[]} [cli]
 * @property {string} [done]  The notification to show on success.
 * @property {boolean} [wide]
 */

/**
 * Opens a form dialog. The promise resolves to the response body after a successful submission, even one that
 * outlasts the dialog, and otherwise to undefined. It is rejected if the resource to edit cannot be loaded.
 * @template Value, R
 * @param {FormDialogOptions<Value, R>} of
 * @returns {Promise<R | undefined>}
 */
export async function openFormDialog(of) {
  const where = namespace.value;
  const start = of.load ? await of.load() : { value: of.value ?? (of.schema ? initialValue(of.schema) : undefined) };
  if (where !== namespace.value) return undefined; // the user has left while the resource was loading

  /** @type {Outcome} */
  const outcome = {};
  const content = (/** @type {() => void} */ close) =>
    html`<${Form} of=${of} start=${start} outcome=${outcome} close=${close} />`;
  await openDialog(of.title, content, { wide: of.wide ?? false });

  await outcome.settled;
  if (of.done && outcome.response !== undefined) toast({ text: of.done });
  return /** @type {R | undefined} */ (outcome.response);
}

/** @typedef {{settled?: Promise<void>, response?: unknown}} Outcome */

/** @param {{of: FormDialogOptions<unknown, unknown>, start: Loaded, outcome: Outcome, close: () => void}} props */
function Form({ of, start, outcome, close }) {
  const { schema, pointer = "" } = of;
  const then = (/** @type {unknown} */ response) => {
    outcome.response = response ?? null;
    close();
  };
  const form = useForm({ ...of, start, then });
  const submit = (/** @type {Event} */ e) => {
    e.preventDefault();
    if (!form.busy) outcome.settled = form.send();
  };

  const footer = useRef(/** @type {HTMLElement | null} */ (null));
  // In a long form, the error above the footer may be out of view.
  useEffect(() => {
    if (form.problem) footer.current?.scrollIntoView({ block: "nearest" });
  }, [form.problem]);

  const show = () => {
    const value = withoutPasswords(schema, form.shown);
    showCommands([{ label: of.yes, call: form.requestFor(value), ...(of.cli && { cli: of.cli(value, start.value) }) }]);
  };
  return html`<form ...${form.attributes} onSubmit=${submit}>
    ${of.text && html`<p>${of.text}</p>`}
    <${SchemaOrJsonField}
      schema=${schema}
      value=${form.value}
      onChange=${form.setValue}
      pointer=${pointer}
      errors=${form.errors}
      allowsEmpty=${of.allowsEmpty}
    />
    ${form.status}
    <footer ref=${footer}>
      <button type="button" class="plain" onClick=${show}>Show command</button>
      <button type="button" disabled=${form.attributes["aria-busy"]} onClick=${() => close()}>Cancel</button>
      <button class="primary" aria-disabled=${form.busy}>${of.yes}</button>
    </footer>
  </form>`;
}

/**
 * Renders the fields of a schema, or a single JSON input if the schema has no properties.
 * @param {{schema: Schema | null | undefined, value: unknown, onChange: (value: unknown) => void, pointer?: string, errors?: import("./form.js").Errors, title?: string, allowsEmpty?: boolean}} props
 */
export function SchemaOrJsonField({
  schema,
  value,
  onChange,
  pointer = "",
  errors = [],
  title = "Input",
  allowsEmpty,
}) {
  if (schema?.properties && Object.keys(schema.properties).length) {
    return html`<${SchemaField}
      schema=${schema}
      value=${value}
      onChange=${onChange}
      pointer=${pointer}
      errors=${errors}
      allowsEmpty=${allowsEmpty}
    />`;
  }
  return html`<label class="field">
    <span>${title} <small>JSON, optional</small></span>
    <${JsonInput} value=${value} onChange=${onChange} rows="4" />
    ${errors.map((e) => html`<small class="wrong">${e.detail}</small>`)}
  </label>`;
}

/**
 * Throws if a filter has come to match something that a confirmation did not name.
 * @param {string[]} confirmed
 * @param {string[]} current
 */
export function rejectNewMatches(confirmed, current) {
  const known = new Set(confirmed);
  const added = current.find((name) => !known.has(name));
  if (added) throw new Error(`Nothing was changed, because ${added} now matches too. Start again to see the new list.`);
}
