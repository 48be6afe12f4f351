import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { runHandler } from "@orrery-io/sdk/testing";
import { assistWith, refund } from "./assistant.mjs";
import { fakeModel } from "./model.mjs";

async function converse(approved, overrides) {
	const events = [];
	const service = (result) => async () => {
		events.push("start");
		await sleep(50);
		events.push("end");
		return result;
	};
	const shop = { findOrder: service({ id: 1, total: 5 }), findWarranty: service({ covered: true }), ...overrides };
	const model = fakeModel();
	const run = await runHandler(assistWith(model, shop), "My lamp is broken", {
		children: [[refund, (job) => ({ refunded: job.payload.total })]],
		signals: [{ name: "approve-3", payload: approved, after: "1d" }],
	});
	return { ...run, events, modelCalls: model.doGenerateCalls.length };
}

test("runs tools in parallel, and repeats no call in a replay", async () => {
	const { result, events, modelCalls, replays } = await converse(true);
	assert.equal(result, "I have refunded $5.");
	assert.deepEqual([events, modelCalls, replays], [["start", "start", "end", "end"], 3, 2]);
});

test("refunds only with an approval", async () => {
	const { result, children } = await converse(false);
	assert.deepEqual([result, children], ["Sorry, Error: a reviewer declined.", []]);
});

test("passes a tool's final failure to the model", async () => {
	const { result, events } = await converse(true, { findWarranty: () => Promise.reject(new Error("unavailable")) });
	assert.deepEqual([result, events], ['Sorry, StepError: step "lookup 2" failed: unavailable.', ["start", "end"]]);
});
