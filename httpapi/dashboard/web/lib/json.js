// JSON helpers. If the browser supports JSON.rawJSON, they preserve the exact value of integers
// larger than 2^53.

const longDigitRun = /\d{16}/;

const { rawJSON } = /** @type {{rawJSON?: (text: string) => object}} */ (JSON);

/**
 * @param {string} text
 * @returns {unknown}
 */
export function parseJson(text) {
  if (!rawJSON || !longDigitRun.test(text)) return JSON.parse(text);
  /** @type {(key: string, value: unknown, context?: {source: string}) => unknown} */
  const exact = (_key, value, context) =>
    context && Number.isInteger(value) && !Number.isSafeInteger(value) ? rawJSON(context.source) : value;
  return JSON.parse(text, exact);
}

/** @param {unknown} value */
export const prettyJson = (value) => JSON.stringify(value, null, 2) ?? "";

/**
 * Converts the text of a number to a value that JSON.stringify writes with the same digits. Returns
 * undefined if the text is not a JSON number, apart from leading zeros.
 * @param {string} text
 */
export function parseNumber(text) {
  const source = text
    .trim()
    .replace(/(?<=^-?)0+(?=\d)/, "")
    .replace(/(?<=^-?)\./, "0.");
  if (!/^-?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(source)) return undefined;
  return rawJSON && String(Number(source)) !== source ? rawJSON(source) : Number(source);
}

/**
 * Returns a value's text for a form field. Unlike String, it accepts the exact numbers that
 * parseJson and parseNumber return.
 * @param {unknown} value
 */
export const fieldText = (value) => (typeof value === "string" ? value : (JSON.stringify(value) ?? ""));

/**
 * Returns a field of arbitrary JSON, such as a payload, or undefined if the value is not an object.
 * @param {unknown} value
 * @param {string} name
 * @returns {unknown}
 */
export const fieldOf = (value, name) => (value && typeof value === "object" ? Reflect.get(value, name) : undefined);
