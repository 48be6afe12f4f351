// Generates the types of the Node.js SDK and the dashboard with openapi-typescript.

import openapiTS, { astToString } from "openapi-typescript";
import ts from "typescript";
import { allowShorthand, document, header, isDuration, refName, selectSchemas, walk } from "./schemas.js";

/** The schemas that the Node.js SDK sends and receives. Schemas that they refer to are included automatically. */
const requestSchemas = [
  ...["Submission", "BatchDefinition", "PauseRequest", "DeadLetterRetryRequest", "WatchTokenRequest"],
  ...["ScheduleDefinition", "SchedulePreviewRequest", "BackfillRequest"],
  ...["RunRequest", "RetryRunRequest", "VoteRequest"],
];
const responseSchemas = [
  ...["Job", "BatchResult", "CreatedBatch", "LogLine", "Event", "Problem", "Artifact", "WatchToken"],
  ...["Agent", "AgentActionResult", "CallResult", "Twin", "TwinSummary"],
  ...["Queue", "DeadLetters", "DeadLetterResult"],
  ...["Schedule", "SchedulePreview", "BackfillResult", "NextTicks", "Tick", "MaintenanceResult", "TimelineRow"],
  ...["Workflow", "WorkflowDiff", "WorkflowPlan", "WorkflowValidation", "WorkflowVersion"],
  ...["Run", "RunExplanation", "RunItem", "RolloutTargets", "StartRunResult"],
];

/** Integer properties with these names may exceed 2^53, so the Node.js SDK represents them as strings. */
const idFields = [
  ...["id", "job", "jobs", "job_ids", "open_jobs", "last_job", "waiting_for"],
  ...["batch", "parent", "callback_of", "failure_handler", "success", "failure", "complete"],
  ...["fence", "max_job_id", "position"],
  ...["ids", "run", "child"],
];

/** Returns "duration", "time", "bytes" or "id" for a value that the Node.js SDK converts, and otherwise undefined. */
function kindOf(schema, propertyName) {
  if (isDuration(schema)) return "duration";
  if (schema.format === "date-time") return "time";
  if (schema.contentEncoding === "base64") return "bytes";
  return schema.type === "integer" && idFields.includes(propertyName) ? "id" : undefined;
}

const states = document.components.schemas.Job.properties.state.enum;

/** Returns the Node.js SDK's name for a field. A state keeps its spelling, so that `counts[job.state]` works. */
const nodeName = (name) => (states.includes(name) ? name : name.replace(/_([a-z])/g, (_, letter) => letter.toUpperCase()));

/** Renames the properties of the schemas, and their mentions in descriptions. */
function renameFields(schemas, rename) {
  const all = [];
  for (const schema of Object.values(schemas)) walk(schema, (s) => all.push(s));
  const fields = new Set(all.flatMap((s) => Object.keys(s.properties ?? {})));
  for (const s of all) {
    s.description &&= s.description.replace(/\w+/g, (word) => (fields.has(word) ? rename(word) : word));
    s.required &&= s.required.map(rename);
    s.properties &&= Object.fromEntries(Object.entries(s.properties).map(([name, property]) => [rename(name), property]));
  }
}

/**
 * Returns the TypeScript declarations for the schemas. typeNames maps the kinds that kindOf
 * returns, such as "duration", to the TypeScript types to use for them.
 */
async function declarations(originals, typeNames = {}, rename = (name) => name) {
  const schemas = structuredClone(originals);
  const overrides = new Map();
  for (const schema of Object.values(schemas)) {
    walk(schema, (s, name) => overrides.set(s, typeNames[kindOf(s, name)]));
  }
  for (const [schema, typeName] of overrides) if (typeName) schema["x-type"] = typeName;
  renameFields(schemas, rename);
  const nodes = await openapiTS(
    { openapi: document.openapi, info: document.info, components: { schemas } },
    {
      defaultNonNullable: false,
      transform: (schema) => schema["x-type"] && ts.factory.createTypeReferenceNode(schema["x-type"]),
    },
  );
  return astToString(nodes.filter((node) => node.name?.text === "components"));
}

/**
 * Returns a table of the fields that the SDK accepts, as { schemaName: { fieldName: kind } }.
 * The kind is the result of kindOf, such as "duration", or else "json". For a field that refers to another schema,
 * it is that schema's name.
 */
function fieldKinds(schemas) {
  const kinds = {};
  const kindOfField = (s, field, owner) => {
    if (s.$ref) return refName(s.$ref);
    if (s.items) return kindOfField(s.items, field, owner);
    if (s.oneOf) return s.oneOf.map((form) => kindOfField(form, field, owner)).findLast((kind) => kind !== "json") ?? "json";
    if (s.properties) return add(`${owner}.${field}`, s);
    return kindOf(s, field) ?? "json";
  };
  const add = (name, { properties }) => {
    kinds[name] = Object.fromEntries(Object.entries(properties).map(([field, s]) => [nodeName(field), kindOfField(s, field, name)]));
    return name;
  };
  for (const [name, schema] of Object.entries(schemas)) add(name, schema);
  return kinds;
}

/** Reports whether the Node.js SDK converts anything in a value of this schema when it decodes a response. */
function needsDecoding(property, name) {
  const nested = [];
  walk(property, (s) => s.$ref && nested.push(refName(s.$ref)));
  let found = false;
  for (const schema of [{ properties: { [name]: property } }, ...Object.values(selectSchemas(...nested))]) {
    walk(schema, (s, field) => (found ||= (field !== name && nodeName(field) !== field) || ["id", "bytes"].includes(kindOf(s, field))));
  }
  return found;
}

/**
 * Returns the names of the properties that hold arbitrary JSON or a map. The SDK decodes by field
 * name, so generation fails if another property with such a name needs decoding.
 */
function freeFormFields(schemas) {
  const isFreeForm = (s) => (s.items ? isFreeForm(s.items) : !s.$ref && !s.oneOf && !s.properties && (s.type ?? "object") === "object");
  const isCountByState = (s) => s.additionalProperties?.type === "integer";
  const properties = Object.values(schemas).flatMap((schema) => Object.entries(schema.properties ?? {}));
  const names = new Set(properties.filter(([, property]) => isFreeForm(property) && !isCountByState(property)).map(([name]) => name));
  const conflict = properties.find(([name, property]) => names.has(name) && needsDecoding(property, name));
  if (conflict) throw new Error(`the field name ${conflict[0]} is used both for free-form data and for converted values; rename one of the fields`);
  return [...names].sort();
}

const literal = (value) => JSON.stringify(value, null, 4);

export async function nodeRequests() {
  const schemas = selectSchemas(...requestSchemas);
  allowShorthand(schemas.Submission, "depends_on", { type: "array", items: { type: "integer", "x-type": "AnyID" } });
  for (const name of ["Submission", "ScheduleTemplate"]) allowShorthand(schemas[name], "unique", { type: "boolean", enum: [true] });
  for (const name of ["ScheduleDefinition", "SchedulePreviewRequest"]) {
    allowShorthand(schemas[name], "catch_up", { type: "string", enum: schemas.CatchUpConfig.properties.policy.enum });
  }
  const status = Object.keys(document.components.schemas.Schedule.properties).filter((name) => !schemas.ScheduleDefinition.properties[name]);
  return `// ${header}

import type { AnyID, Duration, Time } from "./scalars.js";

${await declarations(schemas, { duration: "Duration", time: "Time", bytes: "Uint8Array", id: "AnyID" }, nodeName)}
/** For each schema, the kind of each field: "json", "duration", "time", "bytes", "id" or the name of a nested schema. */
export const fieldKinds: Record<string, Record<string, string>> = ${literal(fieldKinds(schemas))};

/** The fields of a stored schedule that are not part of its definition. */
export const scheduleStatusFields: ReadonlySet<string> = new Set(${literal(status.map(nodeName))});
`;
}

export async function nodeResponses() {
  const schemas = selectSchemas(...responseSchemas);
  return `// ${header}

import type { ID } from "./scalars.js";

${await declarations(schemas, { bytes: "Buffer", id: "ID" }, nodeName)}
/** The names of integer fields that are decoded as strings. */
export const idFields: ReadonlySet<string> = new Set(${literal(idFields)});

/** The job states, which keep their spelling as keys. */
export const stateKeys: ReadonlySet<string> = new Set(${literal(states)});

/** The names of fields whose keys the user chooses. Nothing inside them is converted. */
export const freeFormFields: ReadonlySet<string> = new Set(${literal(freeFormFields(schemas))});
`;
}

/** Returns the TypeScript type of a JSON body. Only a named schema has known fields. */
function bodyType(schema) {
  if (schema?.$ref) return `Api<"${refName(schema.$ref)}">`;
  if (schema?.oneOf) return schema.oneOf.map(bodyType).join(" | ");
  return schema?.items ? `Array<${bodyType(schema.items)}>` : "unknown";
}

const union = (types) => [...new Set(types)].join(" | ") || "never";

/** Returns the member of the Routes interface for one operation. */
function routeType(method, path, { parameters = [], requestBody, responses }) {
  const jsonType = ({ content }) => (content ? bodyType(content["application/json"]?.schema) : "null");
  const successes = Object.entries(responses).filter(([status]) => status.startsWith("2"));
  return `    "${method.toUpperCase()} ${path}": {
        query: ${union(parameters.filter((p) => p.in === "query").map((p) => literal(p.name)))};
        body: ${requestBody ? jsonType(requestBody) : "never"};
        response: ${union(successes.map(([, response]) => jsonType(response)))};
    };`;
}

export async function dashboardTypes() {
  const routes = Object.entries(document.paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, operation]) => routeType(method, path, operation)),
  );
  return `// ${header}

${await declarations(document.components.schemas)}
/** The API type with the given schema name. */
export type Api<Name extends keyof components["schemas"]> = components["schemas"][Name];

/** For each route, the names of its query parameters, its JSON body and its successful JSON response. */
export interface Routes {
${routes.join("\n")}
}

/** The submission fields that can be reused for more than one job. */
export const templateFields: string[];
`;
}

export function dashboardConstants() {
  const { ScheduleTemplate } = selectSchemas("ScheduleTemplate");
  return `// ${header}

export const templateFields = ${literal(Object.keys(ScheduleTemplate.properties))};
`;
}
