// Converts a submission to the arguments of "orrery job submit".

import { fieldText } from "./json.js";

/** @import { Api } from "./api_gen.js" */

/** @param {string} field */
const flagName = (field) => "--" + field.replaceAll("_", "-");

/**
 * Formats a flag's comma-separated options, as in "by=/a,/b,period=1h".
 * @param {object} fields
 */
const options = (fields) => Object.entries(fields).map(([name, v]) => `${name}=${list(v)}`);

/** @param {unknown} value */
const list = (value) => [value].flat().map(fieldText).join(",");

/**
 * Reports whether a comma or a quotation mark in a value would be read as part of a flag's syntax.
 * @param {unknown} value
 * @returns {boolean}
 */
const hasSeparator = (value) =>
  typeof value === "string" ? /[,"]/.test(value) : Object.values(value ?? {}).some(hasSeparator);

/**
 * Returns the flags for one field, or undefined if the CLI cannot express it.
 * @param {string} field
 * @param {unknown} value
 * @returns {string[] | undefined}
 */
function fieldFlags(field, value) {
  if (field === "payload") return ["--payload", JSON.stringify(value)];
  if (value === null) return [];
  if (["payload_bytes", "expires_at", "fairness_key_from", "ordering_key_from"].includes(field)) return undefined;
  if (typeof value === "boolean") return value ? [flagName(field)] : [];
  if (typeof value !== "object") return [flagName(field), String(value)];
  if (hasSeparator(value)) return undefined;
  switch (field) {
    case "tags":
      return ["--tag", list(value)];
    case "secrets":
      return ["--secret", list(value)];
    case "without":
      return ["--without", list(value)];
    case "metadata":
      return options(value).flatMap((pair) => ["--meta", pair]);
    case "resources":
      return options(value).flatMap((pair) => ["--resource", pair]);
    case "retry":
      return Object.entries(value).map(([name, v]) => `${flagName("retry_" + name)}=${list(v)}`);
    case "unique":
    case "debounce":
    case "collect":
      return [[flagName(field), options(value).join(",")].filter(Boolean).join("=")];
    case "concurrency":
    case "rate":
      if (!Array.isArray(value) || value.some((l) => !l?.key || l.key_from || String(l.key).includes("=")))
        return undefined;
      return value.flatMap(({ key, limit, n, per, ...rest }) => {
        const amount = n ? `${fieldText(n)}/${per}` : limit;
        return [flagName(field), [amount ? `${key}=${fieldText(amount)}` : key, ...options(rest)].join(",")];
      });
    default:
      return undefined;
  }
}

/**
 * Returns an object whose `cli` field holds the arguments of the command that submits the job. If
 * any field has no flag, the object is empty, because the command would submit a different job.
 * @param {Api<"Submission">} submission
 * @returns {{cli?: string[]}}
 */
export function submitCommand({ type, ...fields }) {
  const cli = ["job", "submit", type];
  for (const [field, value] of Object.entries(fields)) {
    const flags = fieldFlags(field, value);
    if (!flags) return {};
    cli.push(...flags);
  }
  return { cli };
}
