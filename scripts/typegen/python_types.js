// Generates the Python SDK's request types (TypedDicts) and response types (Record classes).

import { allowShorthand, header, isDuration, refName, selectSchemas } from "./schemas.js";

const responses = `AgentActionResult Artifact BackfillResult Batch CallResult CreatedBatch DeadLetterResult DeadLetters
  Event Explanation Job LogLine MaintenanceResult NextTicks Queue RolloutTargets Run RunExplanation RunItem Schedule
  SchedulePreview StartRunResult Tick TimelineRow Twin TwinSummary WatchToken Workflow WorkflowDiff
  WorkflowPlan WorkflowValidation WorkflowVersion`.split(/\s+/);

// orrery.Job and orrery.Failure belong to the agent, so their records need other names.
const recordNames = { Job: "JobRecord", Failure: "FailureRecord" };
const recordBases = { Job: "JobBase", Run: "RunBase", Batch: "Waitable", CreatedBatch: "Batch" };

const keywords = ["except", "finally", "for", "from"];
const scalars = { string: "str", integer: "int", number: "float", boolean: "bool" };

// Requests accept several Python types for a JSON type, and responses have exactly one.
const requestStyle = { duration: "timedelta | str", array: "Sequence", map: "Mapping" };
const responseStyle = { duration: "timedelta", array: "list", map: "dict" };

function typeOf(schema, style) {
  if (schema.python) return schema.python;
  if (schema.$ref) return recordNames[refName(schema.$ref)] ?? refName(schema.$ref);
  if (schema.oneOf) return schema.oneOf.map((member) => typeOf(member, style)).join(" | ");
  if (schema.enum) return `Literal[${schema.enum.map((value) => JSON.stringify(value)).join(", ")}]`;
  if (isDuration(schema)) return style.duration;
  if (schema.format === "date-time") return "datetime";
  if (schema.items) return `${style.array}[${typeOf(schema.items, style)}]`;
  if (schema.type === "object") return `${style.map}[str, ${typeOf(schema.additionalProperties ?? {}, style)}]`;
  return scalars[schema.type] ?? "Any";
}

/** Returns the declaration of an attribute, followed by its docstring. */
function attribute(name, type, { description }) {
  const declaration = `    ${name}: ${type}\n`;
  if (!description) return declaration;
  const lines = description.replace(/\\|"$/g, "\\$&").match(/\S.{0,100}(?=\s|$)/g);
  return `${declaration}    """${lines.join("\n    ")}"""\n`;
}

/** Returns a schema's properties, except those such as payload_bytes: the SDK puts bytes in payload itself. */
const propertiesOf = (schema) => Object.entries(schema.properties).filter(([, p]) => p.contentEncoding !== "base64");

function typedDict([name, schema]) {
  const typeOfKey = (key, p) => (schema.required?.includes(key) ? `Required[${typeOf(p, requestStyle)}]` : typeOf(p, requestStyle));
  const body = propertiesOf(schema)
    .filter(([key]) => !keywords.includes(key))
    .map(([key, p]) => attribute(key, typeOfKey(key, p), p))
    .join("");
  // A class body cannot declare a key that is a Python keyword, but the function form of TypedDict can.
  const reserved = propertiesOf(schema)
    .filter(([key]) => keywords.includes(key))
    .map(([key, p]) => `"${key}": "${typeOfKey(key, p)}"`);
  if (reserved.length === 0) return `class ${name}(TypedDict, total=False):\n${body}`;
  const base = `_${name}Keywords`;
  return `${base} = TypedDict("${base}", {${reserved.join(", ")}}, total=False)\n\n\nclass ${name}(${base}, total=False):\n${body}`;
}

function record([name, schema]) {
  const body = propertiesOf(schema).map(([key, p]) => {
    const type = typeOf(p, responseStyle);
    const hasValue = schema.required?.includes(key) || /^(Any$|bool$|list\[|dict\[)/.test(type);
    return attribute(keywords.includes(key) ? `${key}_` : key, hasValue ? type : `${type} | None`, p);
  });
  return `class ${recordNames[name] ?? name}(${recordBases[name] ?? "Record"}):\n${body.join("")}`;
}

/** Returns the schema of the job filter, with the Python values that the client converts to strings. */
function jobFilter() {
  const filter = selectSchemas("PurgeRequest").PurgeRequest.properties.filter.oneOf[0];
  for (const [name, p] of Object.entries(filter.properties)) {
    if (/_(after|before)$/.test(name)) p.python = "datetime | timedelta | str";
  }
  filter.properties.batch.python = "int | Sequence[int]";
  return filter;
}

export function pythonRequests() {
  const { Submission, ...schemas } = selectSchemas("Submission", "ScheduleDefinition", "RunRequest", "Retention");
  // The handwritten Submission class declares these fields as positional arguments.
  for (const name of ["type", "payload"]) delete Submission.properties[name];
  allowShorthand(Submission, "unique", { type: "boolean" });
  allowShorthand(Submission, "depends_on", { type: "array", items: { type: "integer" } });
  schemas.ScheduleDefinition.properties.template.python = "ScheduleTemplate | SubmissionOptions";
  const durations = propertiesOf(Submission).filter(([, p]) => isDuration(p));
  for (const [, p] of durations) p.python = "Duration | str";
  const options = (suffix) => propertiesOf(Submission).map(([key, p]) => attribute(key, typeOf(p, requestStyle) + suffix, p));

  return `# ${header}

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, Required, TypedDict

# A number of seconds or a timedelta. Durations are rounded up to whole milliseconds.
Duration = float | timedelta

# The fields of SubmissionOptions that hold a Duration.
DURATION_FIELDS = frozenset([${durations.map(([name]) => `"${name}"`).join(", ")}])


${Object.entries({ ...schemas, JobFilter: jobFilter() }).map(typedDict).join("\n\n")}

class JobOptions(TypedDict, total=False):
${options(" | None").join("")}

@dataclass(kw_only=True)
class SubmissionOptions:
${options(" | None = None").join("")}`;
}

export function pythonRecords() {
  const { CallResult, ...schemas } = selectSchemas(...responses);
  // A streamed call ends with the same summary as a call that is not streamed, without the replies.
  delete CallResult.properties.replies;
  schemas.CallEnd = CallResult;
  for (const name of Object.keys(schemas.Batch.properties)) delete schemas.CreatedBatch.properties[name];

  return `# ${header}

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Literal

from .record import JobBase, Record, RunBase, Waitable


${Object.entries(schemas).map(record).join("\n\n")}`;
}
