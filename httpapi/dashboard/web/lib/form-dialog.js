// A dialog with a form from a JSON Schema, which sends what is filled in. What is wrong stands at its field, and nothing
// that was typed is lost.

import { html, useState } from "./ui.js";
import { mutate, showCommands } from "./action.js";
import { openDialog } from "./dialog.js";
import { initialValue, JsonInput, SchemaField } from "./form.js";
import { ErrorMessage } from "./components.js";

/**
 * @typedef {object} FormDialogOptions
 * @property {string} title
 * @property {any} [text]  What to know before.
 * @property {import("./form.js").Schema | null} schema  Without properties it is any JSON.
 * @property {any} [value]  What is filled in already; the schema's defaults otherwise.
 * @property {string} [pointer]  Where the value is in the body of the call: "/input".
 * @property {string} yes  The verb on the button.
 * @property {(value: any) => import("./api.js").ApiRequest} call
 * @property {(value: any) => (string | number)[]} [cli]
 * @property {boolean} [wide]
 */

/**
 * Asks, and sends it. The promise has the answer of the node; undefined when the dialog was dismissed.
 * @param {FormDialogOptions} of
 * @returns {Promise<any>}
 */
export const openFormDialog = (of) =>
  openDialog(of.title, (close) => html`<${Form} of=${of} close=${close} />`, { wide: of.wide ?? false });

/** @param {{of: FormDialogOptions, close: (answer?: any) => void}} props */
function Form({ of, close }) {
  const { schema, pointer = "" } = of;
  const [value, setValue] = useState(() => of.value ?? (schema ? initialValue(schema) : undefined));
  const [problem, setProblem] = useState(/** @type {import("./api.js").Problem | null} */ (null));
  const [busy, setBusy] = useState(false);
  const submit = async (/** @type {Event} */ e) => {
    e.preventDefault();
    setBusy(true);
    try {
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
    <footer>
      <button type="button" class="plain" onClick=${show}>As a command</button>
      <button type="button" onClick=${() => close()}>Back</button>
      <button class="primary" disabled=${busy}>${of.yes}</button>
    </footer>
  </form>`;
}

/**
 * The fields of a schema, or one for any JSON when it doesn't say more.
 * @param {{schema: import("./form.js").Schema | null | undefined, value: any, onChange: (value: any) => void, pointer?: string, errors?: import("./form.js").Errors, title?: string}} props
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
