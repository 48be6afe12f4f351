// Loads the node's OpenAPI document on first use, and looks up parameters and schemas in it.

import { get } from "./api.js";

/** @import { ApiRequest } from "./routes.js" */

/**
 * @typedef {object} Schema  The JSON Schema keywords that the dashboard reads.
 * @property {string | string[]} [type]
 * @property {string} [title]
 * @property {string} [description]
 * @property {unknown} [default]
 * @property {unknown[]} [enum]
 * @property {unknown} [const]
 * @property {Record<string, Schema>} [properties]
 * @property {string[]} [required]
 * @property {Schema} [items]
 * @property {number} [minimum]
 * @property {number} [maximum]
 * @property {number} [minItems]
 * @property {number} [minLength]
 * @property {number} [maxLength]
 * @property {string} [pattern]
 * @property {string} [format]
 * @property {unknown[]} [examples]
 * @property {string} [$ref]
 * @property {Record<string, Schema>} [$defs]
 * @property {Schema[]} [anyOf]
 * @property {Schema | boolean} [additionalProperties]
 */

/** @typedef {{name: string, in: string, description?: string, explode?: boolean, schema?: Schema}} Parameter */
/** @typedef {{operationId: string, tags: string[], parameters?: Parameter[]}} Operation */
/** @typedef {{paths: Record<string, Record<string, Operation>>, components: {schemas: Record<string, Schema>}}} OpenApi */

/** @type {Promise<OpenApi> | undefined} */
let cachedDocument;

export function loadOpenApi() {
  cachedDocument ??= /** @type {Promise<OpenApi>} */ (get("/openapi.json")).catch((err) => {
    cachedDocument = undefined;
    throw err;
  });
  return cachedDocument;
}

/**
 * Returns the query parameters that can filter a list route.
 * @param {string} path
 * @returns {Promise<Parameter[]>}
 */
export async function filterParameters(path) {
  const doc = await loadOpenApi();
  const others = ["brief", "limit", "cursor", "consistency", "min_index", "namespace"];
  return (doc.paths[path]?.["get"]?.parameters ?? []).filter((p) => p.in === "query" && !others.includes(p.name));
}

/**
 * Returns the named schema with its $ref references inlined.
 * @param {keyof import("./api_gen.js").components["schemas"]} name
 */
export async function schemaOf(name) {
  const doc = await loadOpenApi();
  /** @type {(s: unknown, depth: number) => unknown} */
  const fill = (s, depth) => {
    if (Array.isArray(s)) return s.map((x) => fill(x, depth));
    if (typeof s !== "object" || s === null) return s;
    if ("$ref" in s && typeof s.$ref === "string")
      return depth > 4
        ? {}
        : fill({ ...doc.components.schemas[s.$ref.split("/").pop() ?? ""], ...s, $ref: undefined }, depth + 1);
    return Object.fromEntries(Object.entries(s).map(([k, v]) => [k, fill(v, depth)]));
  };
  return /** @type {Schema} */ (fill(doc.components.schemas[name], 0));
}

/**
 * Returns the description of a request's route.
 * @param {ApiRequest} call
 */
export async function operationOf({ method, path }) {
  const { paths } = await loadOpenApi();
  const fits = Object.keys(paths).filter((p) => new RegExp(`^${p.replace(/\{\w+\}/g, "[^/]*")}$`).test(path));
  return [path, ...fits].map((p) => paths[p]?.[method.toLowerCase()]).find(Boolean);
}

/**
 * Returns the URL of the API reference section for a request's route.
 * @param {ApiRequest} call
 */
export async function docsUrl(call) {
  const route = await operationOf(call);
  return route ? `docs/api/${route.tags[0]}#${route.operationId}` : "docs/api";
}
