import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { test } from "node:test";

import { Client } from "@orrery-io/sdk";
import { startTestNode } from "@orrery-io/sdk/testing";

import { launch } from "./launch.mjs";

const node = await startTestNode();
const timeout = 90_000;
const runtimes = ["bun agent.mjs", "deno run -A agent.mjs"];

async function start(t, command) {
	const options = await node.createNamespace();
	const agent = launch(t, command, { ORRERY_ADDR: node.addr, ORRERY_NAMESPACE: options.namespace });
	const client = new Client(options);
	async function run(type, payload) {
		const job = await client.submitAndWait({ type, payload, maxAttempts: 1 }, { signal: t.signal });
		return job.result ?? job.error;
	}
	return { ...agent, run };
}

async function checkDrain(agent, interrupt) {
	const results = Promise.all([agent.run("function", 1), agent.run("module", 2)]);
	await agent.printed(/started[^]*started/);
	await interrupt();
	assert.deepEqual(await results, [2, 4]);
}

for (const command of [...runtimes, "npm start", "node --import tsx agent.mjs", "timeout 600 node agent.mjs"]) {
	test(`${command}: Ctrl-C lets jobs finish`, { timeout }, async (t) => {
		const agent = await start(t, command);
		await checkDrain(agent, () => agent.signalGroup("SIGINT"));
		await agent.closed;
	});
}

for (const command of ["nodemon --no-update-notifier agent.mjs", "node --watch agent.mjs"]) {
	test(`${command}: a reload lets jobs finish`, { timeout }, async (t) => {
		const agent = await start(t, command);
		await checkDrain(agent, () => appendFileSync("agent.mjs", "\n"));
		await agent.printed(/restarting/i);
		assert.equal(await agent.run("module", 3), 6);
	});
}

for (const command of runtimes) {
	test(`${command}: the client works, and a stuck worker is replaced`, { timeout }, async (t) => {
		const { run } = await start(t, command);
		assert.equal(await run("client", { type: "module", payload: "spin", timeout: "1s", maxAttempts: 1 }), "timeout");
		assert.equal(await run("module", 3), 6);
	});
}

for (const runtime of ["node", "bun", "deno run -A"]) {
	test(`${runtime}: all threads show the same lease time`, { timeout }, async (t) => {
		assert.deepEqual(await launch(t, `${runtime} clock.mjs`).closed, [0, null]);
	});
}

for (const command of runtimes) {
	test(`${command}: a parallel saga sees every booking`, { timeout }, async (t) => {
		const { run } = await start(t, command);
		assert.deepEqual(await run("saga"), ["hotel"]);
	});
}
