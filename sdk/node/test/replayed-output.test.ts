// Checks that runHandler reports the output that a late reader would receive.

import assert from "node:assert/strict";
import { it } from "node:test";

import type { RunningJob } from "@orrery-io/sdk";
import { runHandler } from "@orrery-io/sdk/testing";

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
