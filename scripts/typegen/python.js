// Generates the Python SDK's submission types with quicktype.

import {
  InputData,
  JSONSchemaInput,
  PythonRenderer,
  PythonTargetLanguage,
  getOptionValues,
  pythonOptions,
  quicktype,
} from "quicktype-core";
import { allowShorthand, header, isDuration, selectSchemas, walk } from "./schemas.js";

/**
 * Adapts quicktype's dataclass output to the SDK's public API: the submission is a keyword-only dataclass, nested
 * policies are TypedDicts, and enums are string literals.
 */
class Renderer extends PythonRenderer {
  isTopLevel(t) {
    return [...this.topLevels.values()].includes(t);
  }

  pythonType(t, ...rest) {
    if (t.kind === "time") return this.inPolicy ? "timedelta | str" : "Duration | str";
    if (t.kind === "date-time") return "datetime";
    if (t.kind === "enum") return `Literal[${[...t.cases].map((c) => JSON.stringify(c)).join(", ")}]`;
    if (t.kind === "array") return ["Sequence[", this.pythonType(t.items), "]"];
    if (t.kind === "map") return ["Mapping[str, ", this.pythonType(t.values), "]"];
    if (t.kind === "union") {
      const members = [...t.members].filter((m) => m.kind !== "null");
      return members.flatMap((m, i) => [i > 0 ? " | " : "", this.pythonType(m)]);
    }
    return super.pythonType(t, ...rest);
  }

  namedType(t) {
    return this.nameForNamedType(t);
  }

  emitClass(t) {
    this.inPolicy = !this.isTopLevel(t);
    if (!this.inPolicy) this.emitLine("@dataclass(kw_only=True)");
    // "except" is a Python keyword, so a class body cannot declare a key with that name. Declare it
    // in a base class, using the function form of TypedDict.
    const except = t.getProperties().get("except");
    const base = except ? ["_", this.nameForNamedType(t), "Keywords"] : "TypedDict";
    if (except) {
      this.emitLine(base, ' = TypedDict("', base, '", {"except": ', this.pythonType(except.type), "}, total=False)");
      this.ensureBlankLine(2);
    }
    this.emitBlock(["class ", this.nameForNamedType(t), this.inPolicy ? ["(", base, ", total=False):"] : ":"], () => {
      this.forEachClassProperty(t, "none", (_, name, property) => {
        if (name === "except") return;
        this.emitLine(name, ": ", this.pythonType(property.type), this.inPolicy ? "" : " | None = None");
        this.emitDescription(this.descriptionForClassProperty(t, name));
      });
    });
  }

  emitEnum() {}
}

class Language extends PythonTargetLanguage {
  // Durations are marked with the "time" string format, because quicktype has no duration type. The
  // schemas do not use that format for anything else.
  get stringTypeMapping() {
    return new Map([...super.stringTypeMapping, ["time", "time"]]);
  }

  makeRenderer(context, options) {
    return new Renderer(this, context, getOptionValues(pythonOptions, options));
  }
}

export async function pythonSubmission() {
  const { Submission, ...policies } = selectSchemas("Submission");
  // Do not generate these fields. The SDK's handwritten records.Submission class already declares
  // them as positional arguments.
  for (const name of ["type", "payload", "payload_bytes"]) delete Submission.properties[name];
  delete Submission.required;
  allowShorthand(Submission, "unique", { type: "boolean" });
  allowShorthand(Submission, "depends_on", { type: "array", items: { type: "integer" } });
  const durationFields = Object.keys(Submission.properties).filter((name) => isDuration(Submission.properties[name]));

  for (const [name, policy] of Object.entries(policies)) policy.title = name;
  const schema = { ...Submission, components: { schemas: policies } };
  for (const s of [Submission, ...Object.values(policies)]) walk(s, (x) => isDuration(x) && (x.format = "time"));
  const input = new JSONSchemaInput(undefined);
  await input.addSource({ name: "SubmissionOptions", schema: JSON.stringify(schema) });
  const inputData = new InputData();
  inputData.addInput(input);
  const { lines } = await quicktype({
    inputData,
    lang: new Language(),
    combineClasses: false,
    alphabetizeProperties: true,
  });

  return `# ${header}

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal, TypedDict

# A number of seconds or a timedelta. Durations are rounded up to whole milliseconds.
Duration = float | timedelta

# The fields of SubmissionOptions that hold a Duration.
DURATION_FIELDS = frozenset(${JSON.stringify(durationFields).replaceAll(",", ", ")})


${lines
  .join("\n")
  .trim()
  .replace(/\n{4,}/g, "\n\n\n")}
`;
}
