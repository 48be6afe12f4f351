// JSON helpers. If the browser supports JSON.rawJSON, they preserve the exact value of integers
// larger than 2^53.

const longDigitRun = /\d{16}/;

/**
 * @param {string} text
 * @returns {any}
 */
export function parseJson(text) {
  if (!longDigitRun.test(text)) return JSON.parse(text);
  const raw = /** @type {any} */ (JSON).rawJSON;
  if (!raw) return JSON.parse(text);
  const exact = /** @type {any} */ (
    (/** @type {string} */ _key, /** @type {any} */ value, /** @type {{source: string}} */ context) =>
      typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value) ? raw(context.source) : value
  );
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
  const raw = /** @type {any} */ (JSON).rawJSON;
  return raw && String(Number(source)) !== source ? raw(source) : Number(source);
}

/**
 * Returns a value's text for a form field. Unlike String, it accepts the exact numbers that
 * parseJson and parseNumber return.
 * @param {unknown} value
 */
export const fieldText = (value) => (typeof value === "string" ? value : (JSON.stringify(value) ?? ""));
