// Checks the output that a late reader receives from a handler that is replayed.

import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Agent, JobError, type RunningJob } from "@orrery-io/sdk";
import { runHandler, startTestNode } from "@orrery-io/sdk/testing";

import { binary } from "./cluster.js";

async function chat(job: RunningJob): Promise<void> {
	await job.send("hello");
	await job.step("plan", () => job.send("plan"));
	await job.send("question");
	await job.waitFor("approval", "approved");
	await job.step("answer", async ({ attempt }) => {
		await job.send(`answer ${attempt}`);
		if (attempt === 1) throw new Error("the connection was reset");
	});
	await job.sleep("pause", "1m");
}

it("repeats no output in a replay, and replaces that of a failed step", async () => {
	const { output } = await runHandler(chat, null, { signals: [{ name: "approved", payload: true }] });
	assert.deepEqual(output, ["hello", "plan", "question", "answer 2"]);
});

it("shows the question of a suspended job", async () => {
	assert.deepEqual((await runHandler(chat, null)).output, ["hello", "plan", "question"]);
});

it("keeps the output before a checkpoint", async () => {
	const { output } = await runHandler(async (job) => {
		if (!job.lastCheckpoint) {
			await job.send("row");
			await job.checkpoint("1");
		}
		await job.send("footer");
		await job.sleep("pause", "1m");
	}, null);
	assert.deepEqual(output, ["row", "footer"]);
});

it("loses no output that follows parallel steps", async () => {
	const { output } = await runHandler(async (job) => {
		await Promise.all(["a", "b"].map((name) => job.step(name, () => null).then(() => job.send(name))));
		await job.sleep("pause", "1m");
	}, null);
	assert.deepEqual(output, ["a", "b"]);
});

it("keeps all output when the job continues as new", async () => {
	const { output } = await runHandler(async (job: RunningJob<number>) => {
		await job.send(job.payload);
		await job.sleep("pause", "1m");
		if (job.payload < 3) await job.continueAsNew(job.payload + 1);
	}, 1);
	assert.deepEqual(output, [1, 2, 3]);
});

it("does not repeat the output before each parallel step", async () => {
	const { output } = await runHandler(async (job) => {
		const call = (name: string, millis: number) => Promise.all([job.send(name), job.step(name, () => sleep(millis))]);
		await Promise.all([call("slow", 100), call("fast", 0)]);
		await job.sleep("pause", "1m");
	}, null);
	assert.deepEqual(output, ["slow", "fast"]);
});

it("replaces the output from the step that an operator repeats", async (t) => {
	const node = await startTestNode({ binary: binary() });
	const agent = new Agent({ addrs: node.addr, logger: { info() {}, warn() {} } });
	agent.handle("chat", async (job) => {
		for (const name of ["plan", "answer"]) {
			await job.send(`before ${name}`);
			await job.step(name, () => job.send(`${name} ${job.attempt}`));
		}
		if (job.attempt === 1) throw new JobError("the answer is invalid", { permanent: true });
	});
	const running = agent.run({ handleSignals: false });
	t.after(() =>
		agent
			.close()
			.then(() => running)
			.then(node.stop),
	);

	const { id } = await node.client.submit({ type: "chat" });
	const readOutput = async (): Promise<unknown[]> => {
		const output = [];
		for await (const { data } of node.client.watch(id)) {
			if (data !== undefined) output.push(data);
		}
		return output;
	};
	assert.deepEqual(await readOutput(), ["before plan", "plan 1", "before answer", "answer 1"]);

	await node.client.retry(id, { from: "answer" });
	assert.deepEqual(await readOutput(), ["before plan", "plan 1", "before answer", "answer 2"]);
});
