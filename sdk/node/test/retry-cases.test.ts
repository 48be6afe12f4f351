// The scheduler and the other SDKs read the same file.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";

import type { Failure } from "../dist/agent/outcomes.js";
import type { StoreOwner } from "../dist/testing/step-store.js";
import { packageDir } from "./cluster.js";

const importInternal = (name: string) =>
	import(new URL(`../../dist/testing/${name}.js`, import.meta.url).href) as Promise<unknown>;
const { Simulation } = (await importInternal("simulation")) as typeof import("../dist/testing/simulation.js");
const { StepStore } = (await importInternal("step-store")) as typeof import("../dist/testing/step-store.js");

interface Case {
	name: string;
	retry: object;
	max_attempts: number;
	error: Failure;
	delays_ms: number[];
}

const cases = JSON.parse(readFileSync(join(packageDir, "../../testdata/retry-cases.json"), "utf8")) as Case[];

for (const { name, retry, max_attempts, error, delays_ms } of cases) {
	it(`retries a step as a node does: ${name}`, () => {
		const store = new StepStore(new Simulation([]), {} as StoreOwner, 0);
		const delays = [];
		for (let attempt = 1; store.handle({ name: "s", attempt, error, retry, max_attempts }).pending; attempt++) {
			delays.push(store.dueAt("s"));
		}
		assert.deepEqual(delays, delays_ms);
	});
}
