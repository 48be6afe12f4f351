// The form controls that parse their text: numbers, lists and JSON.

import { html, useEffect, useLayoutEffect, useRef, useState } from "./ui.js";
import { fieldText, parseJson, parseNumber, prettyJson, sameJson } from "./json.js";

/** @import { Schema } from "./openapi.js" */
/** @import { FieldEvent } from "./ui.js" */

/**
 * Points out a control whose text has not become a value, and reports whether there is one. Call it before you remove
 * or hide controls, because the text would be lost.
 * @param {HTMLFormElement | null} form
 */
export function reportUnparsedText(form) {
  const control = [...(form?.querySelectorAll("input, textarea") ?? [])]
    .map((element) => /** @type {HTMLInputElement} */ (element))
    .find(({ validity }) => validity.customError);
  control?.reportValidity();
  return !!control;
}

/**
 * Returns the value of a number field's text, or the reason why it has none.
 * @param {string} text
 * @param {Schema} schema
 * @param {boolean} isInteger
 * @returns {{value?: unknown, problem?: string}}
 */
function readNumber(text, { minimum = -Infinity, maximum = Infinity }, isInteger) {
  if (!text.trim()) return {};
  const exact = parseNumber(text);
  const rounded = Number(text);
  if (exact === undefined || (isInteger && /[.e]/i.test(text)))
    return { problem: isInteger ? "Enter a whole number." : "Enter a number, such as 2.5." };

  // A bound can be one of the exact numbers that parseJson returns.
  if (minimum !== -Infinity && rounded < Number(fieldText(minimum)))
    return { problem: `Enter at least ${fieldText(minimum)}.` };
  if (maximum !== Infinity && rounded > Number(fieldText(maximum)))
    return { problem: `Enter at most ${fieldText(maximum)}.` };

  return { value: exact };
}

/**
 * Renders a number as a text field. The browser's own number field would change its value on the mouse wheel and
 * the arrow keys, and would round large integers.
 * @param {{schema: Schema, isInteger: boolean, value: unknown, onChange: (value: unknown) => void}} props
 */
export function NumberInput({ schema, isInteger, value, onChange, ...common }) {
  const [typed, setTyped] = useState(/** @type {{text: string, value?: unknown, problem?: string} | null} */ (null));
  const current = typed && sameJson(typed.value, value) ? typed : null; // null if the value was set elsewhere
  const element = useRef(/** @type {HTMLInputElement | null} */ (null));
  useLayoutEffect(() => element.current?.setCustomValidity(current?.problem ?? ""), [current?.problem]);

  const input = (/** @type {FieldEvent} */ { target }) => {
    const read = readNumber(target.value, schema, isInteger);
    setTyped({ text: target.value, ...read });
    onChange(read.value);
  };
  const isDigitsOnly = isInteger && Number(fieldText(schema.minimum ?? -1)) >= 0; // a phone's keypad has no minus sign
  return html`<input
    ...${common}
    ref=${element}
    type="text"
    class="number"
    inputmode=${isDigitsOnly ? "numeric" : undefined}
    autocomplete="off"
    value=${current?.text ?? fieldText(value ?? "")}
    onInput=${input}
  />`;
}

/**
 * Renders a text area with one item on each line. A blank line is not an item.
 * @param {{value: unknown[] | undefined, isNumber: boolean, onChange: (value: unknown) => void}} props
 */
export function ListInput({ value = [], isNumber, onChange, ...common }) {
  const itemsOf = (/** @type {string} */ text) =>
    text
      .split("\n")
      .filter((line) => line.trim())
      .map((line) => (isNumber ? (parseNumber(line) ?? line) : line));
  const [typed, setTyped] = useState("");
  const text = sameJson(itemsOf(typed), value) ? typed : value.map(fieldText).join("\n");
  const input = (/** @type {FieldEvent} */ e) => {
    const items = itemsOf(e.target.value);
    setTyped(e.target.value);
    onChange(items.length ? items : undefined);
  };
  return html`<textarea ...${common} rows=${Math.min(6, value.length + 1)} value=${text} onInput=${input}></textarea>`;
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
