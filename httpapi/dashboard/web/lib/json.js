// JSON helpers. If the browser supports JSON.rawJSON, they preserve the text of numbers that
// JavaScript would change, such as 1.0, 1e400 and integers larger than 2^53.

/** Matches many digits, an exponent, a trailing zero or a tiny fraction. Other text skips the slow reviver. */
const mayChangeNumber = /[\d.]{16}|\de[+-]?\d|\.\d*0\b|\.0{6}/i;

const { rawJSON } = /** @type {{rawJSON?: (text: string) => object}} */ (JSON);

/**
 * @param {string} text
 * @returns {unknown}
 */
export function parseJson(text) {
  if (!rawJSON || !mayChangeNumber.test(text)) return JSON.parse(text);
  /** @type {(key: string, value: unknown, context?: {source: string}) => unknown} */
  const exact = (_key, value, context) => {
    // The API formats its own floats as JavaScript does, except for -0, so they remain plain numbers.
    const changes = typeof value === "number" && context && ![String(value), "-0"].includes(context.source);
    return changes ? rawJSON(context.source) : value;
  };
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

/**
 * Reports whether a value is a JSON object, and not an array or one of the exact numbers that parseJson returns.
 * @param {unknown} value
 * @returns {value is Record<string, unknown>}
 */
export const isJsonObject = (value) =>
  typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;

/**
 * Reports whether two values are equal, whatever the order of their fields.
 * @param {unknown} a
 * @param {unknown} b
 * @returns {boolean}
 */
export const sameJson = (a, b) =>
  isJsonObject(a) && isJsonObject(b)
    ? Object.keys({ ...a, ...b }).every((name) => sameJson(a[name], b[name]))
    : JSON.stringify(a) === JSON.stringify(b);
