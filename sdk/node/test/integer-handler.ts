// A handler that describes the integers that reach it. It runs both as a function and as a module.
import { inspect } from "node:util";

import type { RunningJob } from "@orrery-io/sdk";

export default async function describeIntegers(job: RunningJob): Promise<unknown> {
	const step = await job.step("step", () => job.payload);
	const child = await job.invoke("child", "echo", job.payload);
	const signal = await job.waitFor("signal", "integers");
	await job.send(job.payload);
	return { seen: [job.payload, step, child, signal].map((value) => inspect(value)), payload: job.payload };
}
