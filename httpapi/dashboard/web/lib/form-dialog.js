// A dialog that renders a form from a JSON Schema and submits it to the API. If the request fails,
// the form keeps its values and shows each validation error next to its field.

import { html, useEffect, useRef, useState } from "./ui.js";
import { mutate, showCommands } from "./action.js";
import { openDialog } from "./dialog.js";
import { initialValue, JsonInput, SchemaField } from "./form.js";
import { ErrorMessage } from "./components.js";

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
 * @property {string} [pointer]  The JSON Pointer of the value in the request body, such as "/input".
 * @property {string} yes  The label of the submit button.
 * @property {(value: Value) => ApiRequest<R>} call
 * @property {(value: Value) => Promise<void>} [prepare]  Runs before call is sent. An error is shown in the form.
 * @property {(value: Value) => (string | number)[]} [cli]
 * @property {boolean} [wide]
 */

/**
 * Opens a form dialog. The promise resolves to the response body after a successful submission, or
 * to undefined if the dialog is dismissed.
 * @template Value, R
 * @param {FormDialogOptions<Value, R>} of
 * @returns {Promise<R | undefined>}
 */
export const openFormDialog = (of) =>
  openDialog(of.title, (close) => html`<${Form} of=${of} close=${close} />`, { wide: of.wide ?? false });

/** @param {{of: FormDialogOptions<unknown, unknown>, close: (response?: unknown) => void}} props */
function Form({ of, close }) {
  const { schema, pointer = "" } = of;
  const [value, setValue] = useState(() => of.value ?? (schema ? initialValue(schema) : undefined));
  const [problem, setProblem] = useState(/** @type {import("./api.js").Problem | null} */ (null));
  const [busy, setBusy] = useState(false);
  const footer = useRef(/** @type {HTMLElement | null} */ (null));
  // In a long form, the error above the footer may be out of view.
  useEffect(() => {
    if (problem) footer.current?.scrollIntoView({ block: "nearest" });
  }, [problem]);
  const submit = async (/** @type {Event} */ e) => {
    e.preventDefault();
    setBusy(true);
    try {
      await of.prepare?.(value);
      close((await mutate(of.call(value))) ?? null);
    } catch (err) {
      setProblem(/** @type {import("./api.js").Problem} */ (err));
      setBusy(false);
    }
  };
  const show = () => showCommands([{ label: of.yes, call: of.call(value), ...(of.cli && { cli: of.cli(value) }) }]);
  return html`<form onSubmit=${submit}>
    ${of.text && html`<p>${of.text}</p>`}
    <${SchemaOrJsonField}
      schema=${schema}
      value=${value}
      onChange=${setValue}
      pointer=${pointer}
      errors=${problem?.errors ?? []}
    />
    ${problem && html`<${ErrorMessage} error=${problem} />`}
    <footer ref=${footer}>
      <button type="button" class="plain" onClick=${show}>Show command</button>
      <button type="button" onClick=${() => close()}>Cancel</button>
      <button class="primary" disabled=${busy}>${of.yes}</button>
    </footer>
  </form>`;
}

/**
 * Renders the fields of a schema, or a single JSON input if the schema has no properties.
 * @param {{schema: Schema | null | undefined, value: unknown, onChange: (value: unknown) => void, pointer?: string, errors?: import("./form.js").Errors, title?: string}} props
 */
export function SchemaOrJsonField({ schema, value, onChange, pointer = "", errors = [], title = "Input" }) {
  if (schema?.properties && Object.keys(schema.properties).length) {
    return html`<${SchemaField}
      schema=${schema}
      value=${value}
      onChange=${onChange}
      pointer=${pointer}
      errors=${errors}
    />`;
  }
  return html`<label class="field">
    <span>${title} <small>JSON, optional</small></span>
    <${JsonInput} value=${value} onChange=${onChange} rows="4" />
    ${errors.map((e) => html`<small class="wrong">${e.detail}</small>`)}
  </label>`;
}
