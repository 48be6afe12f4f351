// Fails unless the lease clocks of new threads agree with that of the main thread.
import assert from "node:assert/strict";
import { once } from "node:events";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";

import { createLeaseClock } from "./node_modules/@orrery-io/sdk/dist/agent/clock.js";

const tolerance = 50;
const clock = createLeaseClock(workerData?.origin);

if (isMainThread) {
	for (let i = 0; i < 10; i++) {
		const worker = new Worker(new URL(import.meta.url), { workerData: { origin: clock.origin } });
		const before = clock.now();
		worker.postMessage("now");
		const [time] = await once(worker, "message");
		const after = clock.now();
		assert(before - tolerance <= time && time <= after + tolerance, `${time} is not between ${before} and ${after}`);
		await worker.terminate();
	}
} else {
	parentPort.on("message", () => parentPort.postMessage(clock.now()));
}
