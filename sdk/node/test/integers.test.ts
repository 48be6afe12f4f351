// In user data, every integer literal beyond 2^53 arrives as a bigint.
import assert from "node:assert/strict";
import { after, it } from "node:test";
import { inspect } from "node:util";

import { Agent } from "@orrery-io/sdk";
import { runHandler, startTestNode } from "@orrery-io/sdk/testing";

import { binary, until } from "./cluster.js";
import describeIntegers from "./integer-handler.js";

const { parseData } = (await import(
	new URL("../../dist/json.js", import.meta.url).href
)) as typeof import("../dist/json.js");

// A number prints the digits of the first integer but has another value, and the reverse holds for the second.
const integers = [1234567890123456800n, 1234567890123456768n, 2n ** 53n, -(2n ** 53n), 2 ** 53 - 1, 1e21, 0.1 + 0.2];
const description = { seen: Array.from({ length: 4 }, () => inspect(integers)), payload: integers };

const node = await startTestNode({ binary: binary() });
const { client } = node;
const agent = new Agent({ addrs: node.addr, id: "a", slots: 2, gauges: () => ({ nanoseconds: 1.8e18 }) })
	.handle("function", describeIntegers)
	.handle("module", new URL("./integer-handler.js", import.meta.url))
	.handle("echo", (job) => job.payload)
	.handle("inspect", (job) => [inspect(job.payload), job.payload])
	.handleTwin((desired) => ({ seen: inspect(desired), desired }));
const running = agent.run({ handleSignals: false });
after(async () => {
	void agent.close();
	await running;
	await node.stop();
});
await until("the agent is ready", () => agent.ready);

it("decides by the literal, wherever it stands", () => {
	const large = 2n ** 53n;
	const huge = 10n ** 400n;
	const cases: [string, unknown][] = [
		[`${large}`, large],
		[`[${large},\n-${large}]`, [large, -large]],
		[`{"a":${huge}}`, { a: huge }],
		[`{"a":1,"a":${large}}`, { a: large }],
		[`{"a":${large},"a":${large + 1n}}`, { a: large + 1n }],
		[
			`[${large}.0,${large}e0,"${large}"," ${large}",${large - 1n}]`,
			[2 ** 53, 2 ** 53, `${large}`, ` ${large}`, 2 ** 53 - 1],
		],
	];
	for (const [text, expected] of cases) {
		assert.deepEqual(parseData(text), expected, text);
	}
});

for (const type of ["function", "module"]) {
	it(`passes bigints through a ${type} handler's payload, step, child, signal, output and result`, async () => {
		const { id } = await client.submit({ type, payload: integers, maxAttempts: 1 });
		await client.signal(id, "integers", integers);

		assert.deepEqual(await client.result(id), description);
		assert.deepEqual((await client.get(id)).payload, integers);
		const output: unknown[] = [];
		for await (const part of client.watch(id)) {
			if (part.data) {
				output.push(part.data);
			}
		}
		assert.deepEqual(output, [integers]);
	});
}

it("passes bigints through runHandler", async () => {
	const run = await runHandler(describeIntegers, integers, {
		signals: [{ name: "integers", payload: integers }],
		children: [["echo", (job) => job.payload]],
	});
	assert.deepEqual([run.result, run.output], [description, [integers]]);
});

it("passes bigints through a call", async () => {
	assert.deepEqual(await client.invoke("inspect", integers), [inspect(integers), integers]);
});

it("passes bigints through a twin", async () => {
	await client.twins.putDesired("a", { integers });
	const reported = async () => (await client.twins.get("a")).reported?.state;
	await until("the agent has applied the state", async () => inspect(await reported()).includes("integers"));
	assert.deepEqual(await reported(), { seen: inspect({ integers }), desired: { integers } });
});

it("keeps a large gauge a number", async () => {
	const gauges = async () => (await client.agents()).find(({ id }) => id === "a")?.load?.gauges;
	await until("the gauge is reported", async () => (await gauges())?.["nanoseconds"] !== undefined);
	assert.equal((await gauges())?.["nanoseconds"], 1.8e18);
});
