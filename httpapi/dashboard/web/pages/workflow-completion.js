// Autocompletes keys and values in a workflow definition, using the JSON Schema that the node
// serves.

import { yamlLanguage } from "../vendor/lazy/codemirror-lang-yaml.mjs";
import { get } from "../lib/api.js";
import { findNames } from "../lib/names.js";

/** @import { Schema } from "../lib/openapi.js" */

/** @type {Schema | undefined} */
let rootSchema;

/**
 * Returns a list that contains a schema and its subschemas. The subschemas are found by recursively
 * following the $ref, items and anyOf keywords.
 * @param {Schema | boolean | undefined} s
 * @returns {Schema[]}
 */
function expandSchema(s) {
  if (typeof s !== "object") return [];
  return [
    s,
    ...[rootSchema?.$defs?.[s.$ref?.split("/").pop() ?? ""], s.items, ...(s.anyOf ?? [])].flatMap(expandSchema),
  ];
}

/**
 * Returns the path of YAML keys that leads to the last value in the text. For example, "retry:
 * {max: 3}" has the path ["retry", "max"].
 * @param {string} text
 */
function keysAtEnd(text) {
  const keys = [];
  const cursor = yamlLanguage.parser.parse(text).cursorAt(text.length, -1);
  while (cursor.parent()) {
    const key = cursor.name === "Pair" && cursor.node.getChild("Key");
    if (key) keys.unshift(text.slice(key.from, key.to));
  }
  return keys;
}

/** @param {string[]} keys */
const schemasAt = (keys) =>
  keys.reduce(
    (all, key) => all.flatMap((s) => expandSchema(s.properties?.[key] ?? s.additionalProperties)),
    expandSchema(rootSchema),
  );

/** @param {string[]} keys @param {string} typed @returns {Promise<string[]>} */
async function valuesAt(keys, typed) {
  const schemas = schemasAt(keys);
  if (keys.at(-1) === "job" && schemas.length) return findNames("type", typed);
  return schemas.flatMap((s) => s.enum?.map(String) ?? (s.type === "boolean" ? ["true", "false"] : []));
}

/** @param {import("../vendor/lazy/codemirror-autocomplete.mjs").CompletionContext} context */
export async function complete(context) {
  const word = context.matchBefore(/[\w.]*/);
  if (!word || (!word.text && !context.explicit)) return null;
  rootSchema ??= /** @type {Schema | undefined} */ (await get("/v1/schemas/workflow.json").catch(() => undefined));
  const before = context.state.sliceDoc(0, word.from);
  const found = { from: word.from, validFor: /^[\w.]*$/ };
  // If the caret is just after a key and its colon, suggest values for that key. The parser does
  // not recognize a key-value pair until the key has a value, so append "x" as a placeholder value
  // before parsing.
  if (/: +$/.test(before))
    return {
      from: word.from,
      options: (await valuesAt(keysAtEnd(before + "x"), word.text)).map((label) => ({ label })),
    };
  if (!/(^|\n|- |[{,]) *$/.test(before) || /(#|\$\{\{)[^}\n]*$/.test(before)) return null;
  const fields = schemasAt(keysAtEnd(before + "x: x").slice(0, -1)).flatMap((s) => Object.entries(s.properties ?? {}));
  return { ...found, options: fields.map(([label, s]) => ({ label, apply: label + ": ", info: s.description ?? "" })) };
}
