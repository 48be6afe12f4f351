import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";

import { Client } from "@orrery-io/sdk";
import { startTestNode } from "@orrery-io/sdk/testing";

import { binary, packageDir } from "./cluster.js";

interface Resource {
	kind: string;
	name: string;
	path: string;
	read?: string;
	body: unknown;
}

const text = readFileSync(join(packageDir, "../../testdata/resave-cases.json"), "utf8");
const { setup, cases } = JSON.parse(text) as { setup: Resource[]; cases: Resource[] };
const node = await startTestNode({ binary: binary() });
const client = new Client({ addrs: node.addr });
const { queues, schedules, twins, workflows } = client;
for (const { path, body } of setup) {
	await client.request("PUT", path, { body });
}

/** The client has no methods that save the other kinds. */
const resaveByKind: Record<string, (name: string) => Promise<unknown>> = {
	schedule: async (name) => schedules.put(name, await schedules.get(name)),
	workflow: async (name) => workflows.put(name, (await workflows.get(name)).source!),
	desired: async (name) => twins.putDesired(name, (await twins.get(name)).desired.state!),
	reported: async (name) => twins.putReported(name, (await twins.get(name)).reported.state!),
	queue_retention: async (name) => queues.setRetention(name, (await queues.get(name)).retention!),
	async queue_limit(name) {
		const { concurrency, rate, weight } = (await queues.get(name)).limit!;
		await queues.setLimit(name, { concurrency, rate, weight });
	},
};

for (const { kind, name, path, read = path, body } of cases.filter((c) => c.kind in resaveByKind)) {
	it(`changes nothing when it saves the fetched ${path}`, async () => {
		await client.request("PUT", path, { body });
		const before = await client.request("GET", read);
		await resaveByKind[kind]!(name);
		assert.deepEqual(await client.request("GET", read), before);
	});
}
