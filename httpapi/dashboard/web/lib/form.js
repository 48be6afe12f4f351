// Renders forms from JSON Schema. Values that have no dedicated input type are edited as JSON.

import { html, useEffect, useId, useState } from "./ui.js";
import { fieldText, parseJson, parseNumber, prettyJson } from "./json.js";

/** @import { Api } from "./api_gen.js" */
/** @import { Schema } from "./openapi.js" */
/** @import { FieldEvent } from "./ui.js" */

/**
 * @typedef {Api<"FieldError">[]} Errors
 *
 * @typedef {object} FieldProps
 * @property {Schema} schema
 * @property {unknown} value  The current value, or undefined if the field is empty.
 * @property {(value: unknown) => void} onChange
 * @property {string} [name]
 * @property {boolean} [required]
 * @property {string} [pointer]  The JSON Pointer of the value in the request body, used to match errors to fields.
 * @property {Errors} [errors]
 */

/** @param {Schema} s */
const typeOf = (s) =>
  (Array.isArray(s.type) ? s.type.find((t) => t !== "null") : s.type) ?? (s.properties ? "object" : "");

/** @param {Schema} s */
const isScalar = (s) => ["string", "number", "integer"].includes(typeOf(s)) && !s.enum;

/**
 * Returns the initial form value for a schema, built from its default and const keywords.
 * @param {Schema} schema
 * @returns {unknown}
 */
export function initialValue(schema) {
  if (schema.default !== undefined) return parseJson(JSON.stringify(schema.default));
  if (schema.const !== undefined) return schema.const;
  if (typeOf(schema) !== "object") return undefined;
  const fields = Object.entries(schema.properties ?? {}).map(
    ([name, s]) => /** @type {const} */ ([name, initialValue(s)]),
  );
  // Omit each optional nested object that has no default values. Otherwise the form would send it
  // as {}, and validation would fail if the object has required properties.
  return Object.fromEntries(
    fields.filter(([name, v]) => v !== undefined && (JSON.stringify(v) !== "{}" || schema.required?.includes(name))),
  );
}

/**
 * Renders the input for a schema, with its label, description and validation errors.
 * @param {FieldProps} props
 */
export function SchemaField(props) {
  const { schema: s, value, onChange, name, required, pointer = "", errors = [] } = props;
  const id = useId();
  const wrong = errors.filter(
    (e) => e.pointer === pointer || (typeOf(s) !== "object" && e.pointer.startsWith(pointer + "/")),
  );
  if (typeOf(s) === "object" && Object.keys(s.properties ?? {}).length) return html`<${ObjectField} ...${props} />`;
  const about = [s.description, ...wrong.map((e) => e.detail)].filter(Boolean).length ? id + "-about" : undefined;
  return html`<div class="field">
    <label for=${id}>${s.title ?? name}${required && html`<span class="required" title="Required"> *</span>`}</label>
    <${Input} ...${props} id=${id} about=${about} invalid=${wrong.length > 0} value=${value} onChange=${onChange} />
    ${
      about &&
      html`<div id=${about}>
        ${s.description && html`<small>${s.description}</small>`}
        ${wrong.map((e) => html`<small class="wrong">${name ?? "Value"} ${e.detail}</small>`)}
      </div>`
    }
  </div>`;
}

/** @param {FieldProps & {value: Record<string, unknown> | undefined}} props */
function ObjectField({ schema, value, onChange, name, required: needed, pointer = "", errors = [] }) {
  // The user may leave an optional object completely empty, so do not enforce its required
  // properties until the user fills in at least one of its fields.
  const required = !name || needed || Object.keys(value ?? {}).length ? (schema.required ?? []) : [];
  const entries = Object.entries(schema.properties ?? {}).sort(
    ([a], [b]) => Number(required.includes(b)) - Number(required.includes(a)),
  );
  const fields = entries.map(
    ([key, s]) =>
      html`<${SchemaField}
        key=${key}
        name=${key}
        schema=${s}
        required=${required.includes(key)}
        value=${value?.[key]}
        pointer=${`${pointer}/${key.replaceAll("~", "~0").replaceAll("/", "~1")}`}
        errors=${errors}
        onChange=${(/** @type {unknown} */ v) => {
          const next = { ...value, [key]: v };
          if (v === undefined) delete next[key];
          onChange(name && !needed && !Object.keys(next).length ? undefined : next);
        }}
      />`,
  );
  if (!name) return html`<div class="fields">${fields}</div>`;
  return html`<fieldset>
    <legend>${schema.title ?? name}</legend>
    ${schema.description && html`<small>${schema.description}</small>`}${fields}
  </fieldset>`;
}

/** @param {FieldProps & {id: string, about?: string, invalid: boolean}} props */
function Input({ schema: s, value, onChange, id, about, invalid, required }) {
  const type = typeOf(s);
  const common = { id, "aria-describedby": about, "aria-invalid": invalid || undefined, required };
  // Keep a secret out of the browser's form history and away from its spelling service.
  if (s.format === "password") Object.assign(common, { spellcheck: false, autocomplete: "off" });
  if (s.format === "code") Object.assign(common, { spellcheck: false, autocapitalize: "off", class: "code" });
  const set = (/** @type {FieldEvent} */ e) => onChange(e.target.value === "" ? undefined : e.target.value);
  if (s.enum) {
    // The list always shows the value that the form will send, even if the schema does not list it.
    const isCurrent = (/** @type {unknown} */ v) => JSON.stringify(v) === JSON.stringify(value);
    const options = value === undefined || s.enum.some(isCurrent) ? s.enum : [...s.enum, value];
    return html`<select
      ...${common}
      onChange=${(/** @type {FieldEvent} */ e) => onChange(e.target.value === "" ? undefined : options[Number(e.target.value)])}
    >
      ${(!required || value === undefined) && html`<option value="" selected=${value === undefined}>–</option>`}
      ${options.map((v, i) => html`<option value=${i} selected=${isCurrent(v)}>${fieldText(v)}</option>`)}
    </select>`;
  }
  if (type === "boolean") {
    return html`<input
      ...${common}
      required=${false}
      type="checkbox"
      checked=${!!value}
      onChange=${(/** @type {FieldEvent} */ e) => onChange(e.target.checked)}
    />`;
  }
  if (type === "integer" || type === "number") {
    // Normalize small integers, because the API rejects 1.0 and 1e3 in an integer field.
    const parse = (/** @type {string} */ text) =>
      type === "integer" && Number.isSafeInteger(Number(text)) ? Number(text) : parseNumber(text);
    return html`<input
      ...${common}
      type="number"
      step=${type === "integer" ? 1 : "any"}
      min=${fieldText(s.minimum)}
      max=${fieldText(s.maximum)}
      value=${fieldText(value ?? "")}
      onInput=${(/** @type {FieldEvent} */ e) => onChange(e.target.value === "" ? undefined : parse(e.target.value))}
    />`;
  }
  if (type === "string") {
    const example = s.examples?.[0];
    const long = s.format === "code" || (s.maxLength ?? 0) > 300 || String(value ?? "").includes("\n");
    if (long) return html`<textarea ...${common} rows="3" value=${value ?? ""} onInput=${set}></textarea>`;
    return html`<input
      ...${common}
      type="text"
      maxlength=${s.maxLength}
      placeholder=${example}
      value=${value ?? ""}
      onInput=${set}
    />`;
  }
  if (type === "array" && s.items && isScalar(s.items)) {
    const items = Array.isArray(value) ? value : [];
    const isNumber = typeOf(s.items) !== "string";
    const lines = (/** @type {FieldEvent} */ e) => {
      const all = e.target.value.split("\n");
      onChange(e.target.value === "" ? undefined : all.map((l) => (isNumber ? (parseNumber(l) ?? l) : l)));
    };
    return html`<textarea
      ...${common}
      rows=${Math.min(6, items.length + 1)}
      placeholder="One per line"
      value=${items.map(fieldText).join("\n")}
      onInput=${lines}
    ></textarea>`;
  }
  return html`<${JsonInput} ...${common} value=${value} onChange=${onChange} />`;
}

/**
 * Renders a text area for any JSON value. If the text is not valid JSON, the text is kept and
 * onChange() is not called. The form cannot be submitted until the user corrects the text.
 * @param {{value: unknown, onChange: (value: unknown) => void, rows?: number} & Record<string, unknown>} props
 */
export function JsonInput({ value, onChange, rows, ...common }) {
  const [text, setText] = useState(() => (value === undefined ? "" : prettyJson(value)));
  const [wrong, setWrong] = useState("");
  useEffect(() => {
    // Update the text if the value was changed elsewhere, such as by another field or a reset.
    try {
      if (JSON.stringify(text.trim() ? parseJson(text) : undefined) !== JSON.stringify(value))
        setText(value === undefined ? "" : prettyJson(value));
    } catch {
      // The text is not valid JSON yet, so leave it while the user is typing.
    }
  }, [value]);
  const input = (/** @type {FieldEvent} */ e) => {
    const next = e.target.value;
    setText(next);
    try {
      onChange(next.trim() ? parseJson(next) : undefined);
      setWrong("");
      e.target.setCustomValidity("");
    } catch (err) {
      setWrong(/** @type {Error} */ (err).message);
      e.target.setCustomValidity("Enter valid JSON.");
    }
  };
  return html`<textarea
      class="code"
      spellcheck=${false}
      ...${common}
      rows=${rows ?? Math.min(14, Math.max(3, text.split("\n").length))}
      value=${text}
      onInput=${input}
    ></textarea>
    ${wrong && html`<small class="wrong">${wrong}</small>`}`;
}
