import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";

import { Agent, defineTask, type AgentOptions, type JobOptions, type RunningJob } from "@orrery-io/sdk";
import { runHandler, startTestNode } from "@orrery-io/sdk/testing";

import { binary, until } from "./cluster.js";

interface Report {
	ids: Record<string, string[]>;
	selected: string;
	pid: number;
}

const dir = mkdtempSync(join(tmpdir(), "orrery-devices-"));
process.env["DEVICE_DIR"] = dir;
process.env["GPUS"] = "a,b,c,d";

const train = defineTask<void, Report>("train", { resources: { gpu: 2 }, maxAttempts: 1 });
const shared = defineTask<void, object>("shared");
const parent = defineTask<void, object>("parent");
const reportIDs = (job: RunningJob<void>) => job.resources;
const invokeChild = (job: RunningJob<void>) =>
	job.invoke("child", shared, undefined, { job: { resources: { gpu: 3 } } });

const node = await startTestNode({ binary: binary() });
const { client } = node;
const warnings: string[] = [];
const agent = new Agent({
	addrs: node.addr,
	slots: 8,
	resources: { gpu: { units: 4, env: "GPUS" }, memory_mb: 4096 },
	logger: { info() {}, warn: (text) => warnings.push(text) },
});
agent.handle(train, new URL("./resources-handler.js", import.meta.url));
agent.handle(shared, reportIDs);
agent.handle(parent, invokeChild);
const running = agent.run({ handleSignals: false });
await until("the agent is ready", () => agent.ready);

after(async () => {
	await agent.close().then(() => running);
	await node.stop();
	rmSync(dir, { recursive: true });
});

const run = async (options: JobOptions = {}) => (await client.enqueue(train, undefined, options)).result();

it("never shares a device", async () => {
	const widths = [1, 1, 2, 4, 1, 2, 4, 3];
	const reports = await Promise.all(widths.map((gpu) => run({ resources: { gpu } })));

	for (const [i, { ids, selected }] of reports.entries()) {
		assert.deepEqual([ids["gpu"]!.length, selected], [widths[i], ids["gpu"]!.join()]);
	}
	assert.equal(new Set(reports.map(({ pid }) => pid)).size, widths.length);
});

it("gives a job by name its task's resources", async () => {
	const job = await client.wait((await client.submit({ type: "train" })).id);
	assert.deepEqual((job.result as Report).ids, { gpu: ["a", "b"] });
});

it("merges a job's resources with its task's by name", async () => {
	const resourcesOf = async (resources: Record<string, number>) =>
		(await train.submission(undefined, { resources })).resources;
	assert.deepEqual(await resourcesOf({ memory_mb: 3 }), { gpu: 2, memory_mb: 3 });
	assert.deepEqual(await resourcesOf({ gpu: 0 }), { gpu: 0 });
});

it("reuses a worker without devices for other jobs and calls", async () => {
	const first = await run({ resources: { gpu: 0 } });
	assert.deepEqual([first.ids, first.selected], [{}, ""]);

	assert.deepEqual(await client.invoke("train"), first);
	assert.deepEqual(await client.invoke("train"), first);
	assert.equal(warnings.filter((text) => text.includes("train declares resources")).length, 1);
});

it("gives a function handler the IDs", async () => {
	const counted = await client.enqueue(shared, undefined, { resources: { gpu: 1, memory_mb: 2000 } });
	assert.deepEqual(await counted.result(), { gpu: ["a"], memory_mb: [] });
	assert.deepEqual(await (await client.enqueue(parent)).result(), { gpu: ["a", "b", "c"] });

	const simulated = await runHandler(invokeChild, undefined, { children: [[shared, reportIDs]] });
	assert.deepEqual(simulated.result, { gpu: ["0", "1", "2"] });
});

it("keeps the units of a cancelled start until its worker is dead", async () => {
	writeFileSync(join(dir, "delay"), "600000");
	const slow = await client.enqueue(train, undefined, { resources: { gpu: 4 } });
	await until("the worker is starting", () => existsSync(join(dir, "starting")));
	rmSync(join(dir, "delay"));

	const following = run();
	await client.cancel(slow.id);
	assert.equal((await following).selected, "a,b");
	assert.equal((await client.get(slow.id)).state, "cancelled");
});

it("does not miss a rate limit because of a slow start", async (t) => {
	writeFileSync(join(dir, "delay"), "3000");
	t.after(() => rmSync(join(dir, "delay")));
	assert.equal((await run({ rate: [{ key: "api", n: 10, per: "1s" }] })).selected, "a,b");
});

it("fails the job if its worker cannot start", async (t) => {
	writeFileSync(join(dir, "broken"), "");
	t.after(() => rmSync(join(dir, "broken")));
	await assert.rejects(run(), /the driver is broken/);
});

it("rejects invalid resources", () => {
	const cases: [unknown, RegExp][] = [
		[["gpu"], /plain object/],
		[{ GPU: 1 }, /invalid resource name/],
		[{ gpu: 0.5 }, /use an integer/],
		[{ gpu: "4" }, /use an integer/],
		[{ gpu: { count: 4 } }, /unknown option "count"/],
		[{ gpu: { units: 5, env: "GPUS" } }, /lists 4/],
		[{ gpu: { units: 1025, env: "MB" } }, /can list only 1024/],
		[{ a: { units: 1, env: "V" }, b: { units: 1, env: "V" } }, /its own variable/],
	];
	for (const [resources, message] of cases) {
		assert.throws(() => new Agent({ resources } as AgentOptions), message);
	}
});
