import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Agent } from "@orrery-io/sdk";
import { startTestNode } from "@orrery-io/sdk/testing";

import { binary } from "./cluster.js";

it("delivers a call's last chunks although log lines have used up their credit", async (t) => {
	const node = await startTestNode({ binary: binary() });
	const agent = new Agent({ addrs: node.addr, logger: { info() {}, warn() {} } });
	agent.handle("count", async (job) => {
		await job.send(0);
		for (let i = 0; i < 40; i++) {
			job.log("x".repeat(10_000));
		}
		await job.send(1);
		await job.send(2);
	});
	const running = agent.run({ handleSignals: false });
	t.after(() =>
		agent
			.close()
			.then(() => running)
			.then(node.stop),
	);
	while (!agent.ready) {
		await sleep(10);
	}

	const parts = [];
	for await (const { data } of node.client.call("count")) {
		if (data !== undefined) parts.push(data);
	}
	assert.deepEqual(parts, [0, 1, 2]);
});
