// Selects and inspects the schemas of api/openapi.json.

import { readFileSync } from "node:fs";

export const document = JSON.parse(readFileSync(new URL("../../api/openapi.json", import.meta.url), "utf8"));

export const header = "Code generated from api/openapi.json by scripts/typegen/generate-types.sh. DO NOT EDIT.";

/** Returns the name of the schema that a $ref points to. */
export const refName = (ref) => ref.split("/").pop();

/** Reports whether a schema describes a duration such as "1h30m". */
export const isDuration = (schema) => schema.pattern?.includes("ms|s|m|h") ?? false;

/** Calls visit(schema, propertyName) for a schema and everything nested in it, children first. It does not follow $ref. */
export function walk(schema, visit, propertyName = "") {
  for (const [name, property] of Object.entries(schema.properties ?? {})) walk(property, visit, name);
  for (const child of [schema.items ?? [], schema.oneOf ?? []].flat()) walk(child, visit, propertyName);
  if (typeof schema.additionalProperties === "object") walk(schema.additionalProperties, visit);
  visit(schema, propertyName);
}

/** Returns copies of the named schemas and of every schema they refer to, sorted by name. */
export function selectSchemas(...names) {
  const selected = new Map();
  const add = (name) => {
    if (selected.has(name)) return;
    const schema = document.components.schemas[name];
    if (!schema) throw new Error(`api/openapi.json has no schema ${name}; if it was renamed, update scripts/typegen`);
    selected.set(name, structuredClone(schema));
    walk(schema, (s) => s.$ref && add(refName(s.$ref)));
  };
  names.forEach(add);
  return Object.fromEntries([...selected].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/**
 * Extends a property's type so that it also accepts a short form, such as `true` instead of an
 * object. The API accepts these short forms, but the OpenAPI document omits them.
 */
export function allowShorthand(schema, name, shorthand) {
  const { description, ...full } = schema.properties[name];
  schema.properties[name] = { description, oneOf: [shorthand, full] };
}
