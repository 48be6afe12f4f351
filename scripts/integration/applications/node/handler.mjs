import { setTimeout as sleep } from "node:timers/promises";

export default async function handler(job) {
	while (job.payload === "spin");
	const result = await job.step("double", () => job.payload * 2);
	console.log(`started ${job.type}`);
	return sleep(3000, result, { signal: job.signal });
}
