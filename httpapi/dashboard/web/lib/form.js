// Renders forms from JSON Schema. Values that have no dedicated input type are edited as JSON.

import { html, useId, useRef } from "./ui.js";
import { JsonInput, ListInput, NumberInput } from "./form-inputs.js";
import { fieldText, isJsonObject, parseJson, sameJson } from "./json.js";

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
 * @property {boolean} [partial]  Whether other controls show the value's fields that the schema omits.
 * @property {boolean} [allowsEmpty]  Whether an empty string or list differs from an omitted one, as in a user's schema.
 */

// The browser cannot point out an invalid field inside a closed section, so the form would silently not submit.
addEventListener(
  "invalid",
  (e) => /** @type {Element} */ (e.target).closest("details")?.setAttribute("open", ""),
  true,
);

/** @param {Schema} s */
const typeOf = (s) =>
  (Array.isArray(s.type) ? s.type.find((t) => t !== "null") : s.type) ?? (s.properties ? "object" : "");

/** @param {Schema} s */
const isScalar = (s) => ["string", "number", "integer"].includes(typeOf(s)) && !s.enum;

/** @param {Schema} s */
const hasFields = (s) => typeOf(s) === "object" && Object.keys(s.properties ?? {}).length > 0;

/**
 * Returns the value that a blank control can stand for, other than none: an empty string or an empty list.
 * @param {Schema} s
 */
function emptyValue(s) {
  if (typeOf(s) === "string" && !s.enum && s.format !== "binary") return "";
  return typeOf(s) === "array" && s.items && isScalar(s.items) ? [] : undefined;
}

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
 * Returns the value that a form shows, in which each checkbox is true or false.
 * @param {Schema} schema
 * @param {unknown} value
 * @returns {unknown}
 */
export function shownValue(schema, value, required = true) {
  if (typeOf(schema) === "boolean" && !schema.enum) return value === undefined ? (schema.default ?? false) : value;
  if (!hasFields(schema) || !(value === undefined ? required : isJsonObject(value))) return value;

  const given = /** @type {Record<string, unknown>} */ (value ?? {});
  const fields = Object.entries(schema.properties ?? {})
    .map(([name, s]) => [name, shownValue(s, given[name], !!schema.required?.includes(name))])
    .filter(([, v]) => v !== undefined);
  return { ...given, ...Object.fromEntries(fields) };
}

/**
 * Fits a value that was entered for another schema to this one. It drops the fields that this schema lacks, and
 * returns their names too.
 * @param {Schema} schema
 * @param {unknown} value
 */
export function fitValue(schema, value) {
  if (!hasFields(schema) || !isJsonObject(value)) return { value, dropped: [] };
  const dropped = Object.keys(value).filter((name) => !Object.hasOwn(schema.properties ?? {}, name));
  const kept = Object.entries(value).filter(([name]) => !dropped.includes(name));
  return { value: { .../** @type {object} */ (initialValue(schema)), ...Object.fromEntries(kept) }, dropped };
}

/**
 * Returns a form's value with a placeholder for each password.
 * @param {Schema | null} schema
 * @param {unknown} value
 */
export function withoutPasswords(schema, value) {
  if (!isJsonObject(value)) return value;
  const isPassword = (/** @type {string} */ name) => schema?.properties?.[name]?.format === "password";
  return Object.fromEntries(Object.entries(value).map(([name, v]) => [name, isPassword(name) ? "VALUE" : v]));
}

/**
 * Reports whether the control for a schema can show all of a value. Any other value is shown as JSON.
 * @param {Schema} s
 * @param {unknown} value
 */
function canShow(s, value) {
  if (value === undefined || s.format === "binary") return true;
  const type = typeOf(s);
  const isLine = (/** @type {unknown} */ item) => /^.*\S.*$/.test(fieldText(item));
  if (type === "array") return Array.isArray(value) && value.every(isLine);
  if (type === "object") return isJsonObject(value);
  if (type === "integer" || type === "number") return /^-?\d/.test(JSON.stringify(value));
  return typeof value === type;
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
  if (hasFields(s) && canShow(s, value)) return html`<${ObjectField} ...${props} />`;
  const about = [s.description, ...wrong.map((e) => e.detail)].filter(Boolean).length ? id + "-about" : undefined;
  const empty = props.allowsEmpty ? emptyValue(s) : undefined;
  const isEmpty = empty !== undefined && sameJson(value, empty);
  // Clearing a field must not bring back the default that the user has just removed.
  const change = (/** @type {unknown} */ next) =>
    onChange(next === undefined && s.default !== undefined ? empty : next);
  return html`<div class="field">
    <label for=${id}>${s.title ?? name}${required && html`<span class="required" title="Required"> *</span>`}</label>
    <${Input} ...${props} id=${id} about=${about} invalid=${wrong.length > 0} isEmpty=${isEmpty} onChange=${change} />
    ${empty !== undefined && html`<${EmptyToggle} ...${props} empty=${empty} isEmpty=${isEmpty} />`}
    ${
      about &&
      html`<div id=${about}>
        ${s.description && html`<small>${s.description}</small>`}
        ${wrong.map((e) => html`<small class="wrong">${name ?? "Value"} ${e.detail}</small>`)}
      </div>`
    }
  </div>`;
}

/**
 * Renders the button that switches a blank control between an empty value and none.
 * @param {FieldProps & {empty: unknown, isEmpty: boolean}} props
 */
function EmptyToggle({ schema, value, onChange, required, empty, isEmpty }) {
  const button = (/** @type {string} */ label, /** @type {unknown} */ next) =>
    html`<button type="button" class="plain small" onClick=${() => onChange(next)}>${label}</button>`;
  const hasDefault = schema.default !== undefined;
  if (isEmpty && hasDefault) return !sameJson(schema.default, empty) && button("Use the default", initialValue(schema));
  if (isEmpty) return !required && button("Use no value", undefined);
  const mayBeEmpty = !schema.minLength && !schema.minItems && (hasDefault || required);
  return value === undefined && mayBeEmpty && button(empty === "" ? "Use empty text" : "Use an empty list", empty);
}

/** @param {FieldProps & {value: Record<string, unknown> | undefined}} props */
function ObjectField(props) {
  const { schema, value, onChange, name, required: needed, pointer = "", errors = [], partial, allowsEmpty } = props;
  // A field that the schema lacks is sent too, so it needs a control. The control stays while the user empties it.
  const edited = useRef(/** @type {Set<string>} */ (new Set())).current;
  const otherNames = partial ? [] : [...edited, ...Object.keys(value ?? {})];
  /** @type {Record<string, Schema>} */
  const others = Object.fromEntries(otherNames.map((key) => [key, {}]));
  const properties = { ...schema.properties, ...others, ...schema.properties };
  // An unticked box alone does not fill in an optional object.
  const isBlank = (/** @type {Record<string, unknown>} */ fields) =>
    Object.entries(fields).every(
      ([key, v]) => v === false && !properties[key]?.default && !schema.required?.includes(key),
    );

  // The user may leave an optional object completely empty, so do not enforce its required
  // properties until the user fills in at least one of its fields.
  const required = !name || needed || Object.keys(value ?? {}).length ? (schema.required ?? []) : [];
  const entries = Object.entries(properties).sort(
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
        allowsEmpty=${allowsEmpty}
        onChange=${(/** @type {unknown} */ v) => {
          if (!schema.properties?.[key]) edited.add(key);
          const next = { ...value, [key]: v };
          if (v === undefined) delete next[key];
          onChange(name && !needed && isBlank(next) ? undefined : next);
        }}
      />`,
  );
  if (!name) return html`<div class="fields">${fields}</div>`;
  return html`<fieldset>
    <legend>${schema.title ?? name}</legend>
    ${schema.description && html`<small>${schema.description}</small>`}${fields}
  </fieldset>`;
}

/** @param {FieldProps & {id: string, about?: string, invalid: boolean, isEmpty: boolean}} props */
function Input({ schema: s, value, onChange, id, about, invalid, required, isEmpty }) {
  const type = typeOf(s);
  const common = {
    id,
    "aria-describedby": about,
    "aria-invalid": invalid || undefined,
    required: required && !isEmpty,
  };
  // Keep a secret out of the browser's form history and away from its spelling service.
  if (s.format === "password") Object.assign(common, { spellcheck: false, autocomplete: "off", class: "masked" });
  if (s.format === "code") Object.assign(common, { spellcheck: false, autocapitalize: "off", class: "code" });
  const set = (/** @type {FieldEvent} */ e) => onChange(e.target.value === "" ? undefined : e.target.value);
  const defaultHint = s.default === undefined ? undefined : `Default: ${fieldText(s.default)}`;
  const placeholder = isEmpty ? (type === "array" ? "Empty list" : "Empty text") : defaultHint;
  if (s.enum) {
    // The list always shows the value that the form will send, even if the schema does not list it.
    const isCurrent = (/** @type {unknown} */ v) => JSON.stringify(v) === JSON.stringify(value);
    const options = value === undefined || s.enum.some(isCurrent) ? s.enum : [...s.enum, value];
    return html`<select
      ...${common}
      onChange=${(/** @type {FieldEvent} */ e) => onChange(e.target.value === "" ? undefined : options[Number(e.target.value)])}
    >
      ${(!required || value === undefined) && html`<option value="" selected=${value === undefined}>${placeholder ?? "–"}</option>`}
      ${options.map((v, i) => html`<option value=${i} selected=${isCurrent(v)}>${fieldText(v)}</option>`)}
    </select>`;
  }
  if (!canShow(s, value)) return html`<${JsonInput} ...${common} value=${value} onChange=${onChange} />`;
  if (s.format === "binary") {
    const choose = (/** @type {FieldEvent} */ e) => onChange(e.target.files?.[0]);
    return html`<input ...${common} type="file" onChange=${choose} />`;
  }
  if (type === "boolean") {
    return html`<input
      ...${common}
      required=${false}
      type="checkbox"
      checked=${shownValue(s, value)}
      onChange=${(/** @type {FieldEvent} */ e) => onChange(e.target.checked)}
    />`;
  }
  if (type === "integer" || type === "number") {
    return html`<${NumberInput}
      ...${common}
      schema=${s}
      isInteger=${type === "integer"}
      placeholder=${placeholder}
      value=${value}
      onChange=${onChange}
    />`;
  }
  if (type === "string") {
    const long = s.format === "code" || (s.maxLength ?? 0) > 300 || String(value ?? "").includes("\n");
    if (long)
      return html`<textarea
        ...${common}
        rows="3"
        placeholder=${placeholder}
        value=${value ?? ""}
        onInput=${set}
      ></textarea>`;
    return html`<input
      ...${common}
      type="text"
      placeholder=${placeholder ?? s.examples?.[0]}
      value=${value ?? ""}
      onInput=${set}
    />`;
  }
  if (type === "array" && s.items && isScalar(s.items)) {
    const hint = placeholder ? `One per line. ${placeholder}` : "One per line";
    const isNumber = typeOf(s.items) !== "string";
    return html`<${ListInput}
      ...${common}
      placeholder=${hint}
      isNumber=${isNumber}
      value=${value}
      onChange=${onChange}
    />`;
  }
  return html`<${JsonInput} ...${common} placeholder=${placeholder} value=${value} onChange=${onChange} />`;
}
