// A dialog with a form from a JSON Schema, which sends what is filled in. What is wrong stands at its field, and nothing
// that was typed is lost.

import { html, useState } from "./ui.js";
import { change, showCommands } from "./action.js";
import { openDialog } from "./dialog.js";
import { initial, JsonInput, SchemaField } from "./form.js";
import { Failure } from "./states.js";

/**
 * @typedef {object} FormQuestion
 * @property {string} title
 * @property {any} [text]  What to know before.
 * @property {import("./form.js").Schema | null} schema  Without properties it is any JSON.
 * @property {any} [value]  What is filled in already; the schema's defaults otherwise.
 * @property {string} [pointer]  Where the value is in the body of the call: "/input".
 * @property {string} yes  The verb on the button.
 * @property {(value: any) => import("./api.js").Call} call
 * @property {(value: any) => (string | number)[]} [cli]
 * @property {boolean} [wide]
 */

/**
 * Asks, and sends it. The promise has the answer of the node; undefined when the dialog was dismissed.
 * @param {FormQuestion} of
 * @returns {Promise<any>}
 */
export const askForm = (of) =>
  openDialog(of.title, (close) => html`<${Form} of=${of} close=${close} />`, { wide: of.wide ?? false });

/** @param {{of: FormQuestion, close: (answer?: any) => void}} props */
function Form({ of, close }) {
  const { schema, pointer = "" } = of;
  const [value, setValue] = useState(() => of.value ?? (schema ? initial(schema) : undefined));
  const [problem, setProblem] = useState(/** @type {import("./api.js").Problem | null} */ (null));
  const [busy, setBusy] = useState(false);
  const submit = async (/** @type {Event} */ e) => {
    e.preventDefault();
    setBusy(true);
    try {
      close((await change(of.call(value))) ?? null);
    } catch (err) {
      setProblem(/** @type {import("./api.js").Problem} */ (err));
      setBusy(false);
    }
  };
  const show = () => showCommands([{ label: of.yes, call: of.call(value), ...(of.cli && { cli: of.cli(value) }) }]);
  return html`<form onSubmit=${submit}>
    ${of.text && html`<p>${of.text}</p>`}
    <${AnyField}
      schema=${schema}
      value=${value}
      onChange=${setValue}
      pointer=${pointer}
      errors=${problem?.errors ?? []}
    />
    ${problem && html`<${Failure} error=${problem} />`}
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
export function AnyField({ schema, value, onChange, pointer = "", errors = [], title = "Input" }) {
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
