import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { it } from "node:test";

const sourceDir = new URL("../../src/", import.meta.url);

/** Returns the source files that a file imports or re-exports, including type-only imports. */
function importsOf(file: string): string[] {
	const source = readFileSync(new URL(file, sourceDir), "utf8");
	return [...source.matchAll(/\b(?:from|import)\s*\(?"(\.[^"]*)\.js"/g)].map((m) =>
		posix.join(posix.dirname(file), `${m[1]}.ts`),
	);
}

it("has no import cycles", () => {
	const checked = new Set<string>();
	const visit = (file: string, importers: string[]) => {
		assert(
			!importers.includes(file),
			`import cycle: ${[...importers.slice(importers.indexOf(file)), file].join(" -> ")}`,
		);
		if (!checked.has(file)) {
			importsOf(file).forEach((next) => visit(next, [...importers, file]));
			checked.add(file);
		}
	};
	["index.ts", "agent/core/main.ts", "agent/worker/main.ts"].forEach((entry) => visit(entry, []));
	assert(checked.has("agent/core/executor.ts"));
});
