// The saga of the chaos suite and its compensations, in Node.js. sdk_saga_test.go describes them.
import { appendFileSync, statSync } from "node:fs";

import { child } from "@orrery-io/sdk";

import misbehave from "./handler.mjs";

export default async function handler(job) {
	const { payload, fence, signal, queue } = job;
	const record = (effect) => appendFileSync(payload.ledger, `${effect}\n`);
	if (job.type === "undo") return record(payload.effect);

	async function perform(name) {
		record(name);
		if (name !== payload.saga_step) return;
		const once = statSync(payload.records).size > 0; // if it were set for the first call, a release would fail the step
		await misbehave({ payload: { ...payload, once }, fence, signal });
	}

	const undo = (effect) => () => child("undo", { ledger: payload.ledger, effect }, { queue });
	await job.saga("order", async () => {
		await job.step("charge", () => perform("charge"), { compensate: undo("refund") });
		await job.step("reserve", () => perform("reserve"), { compensate: undo("release"), always: true });
		await job.step("ship", () => perform("ship"));
	});
}
