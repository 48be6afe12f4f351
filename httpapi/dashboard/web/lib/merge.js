// Merges a form's unsaved changes with those that someone else has saved.

import { fieldText, isJsonObject, sameJson } from "./json.js";

/**
 * @typedef {object} Merge
 * @property {unknown} value  Has the user's value where both sides have changed a field.
 * @property {string[]} adopted  The fields that only the other side has changed.
 * @property {string[]} contested  The fields that both sides have changed, each with the other side's value.
 */

const maxQuotedLength = 80;

/**
 * @param {unknown} before  The value from which both sides started.
 * @param {unknown} mine
 * @param {unknown} theirs
 * @param {string[]} path
 * @returns {Merge}
 */
export function merge(before, mine, theirs, path = []) {
  if (sameJson(before, theirs) || sameJson(mine, theirs)) return { value: mine, adopted: [], contested: [] };

  if (isJsonObject(mine) && isJsonObject(theirs)) {
    const old = isJsonObject(before) ? before : {};
    const names = [...new Set([...Object.keys(mine), ...Object.keys(theirs)])];
    const fields = names.map((name) => ({ name, ...merge(old[name], mine[name], theirs[name], [...path, name]) }));
    return {
      value: Object.fromEntries(fields.filter((f) => f.value !== undefined).map((f) => [f.name, f.value])),
      adopted: fields.flatMap((f) => f.adopted),
      contested: fields.flatMap((f) => f.contested),
    };
  }

  const name = path.join(".") || "the definition";
  if (sameJson(before, mine)) return { value: theirs, adopted: [name], contested: [] };
  const text = fieldText(theirs) || "empty";
  return { value: mine, adopted: [], contested: [text.length > maxQuotedLength ? name : `${name} (${text})`] };
}
