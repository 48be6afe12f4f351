// An agent in a process of its own, which tests kill, stop and end. What its handlers do they write into the
// file that it is given, one line each.
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { Agent } from "orrery";

const [addrs, id, file] = process.argv.slice(2) as [string, string, string];
const recordEvent = (text: string) => appendFileSync(file, `${id} ${text}\n`);

const agent = new Agent({
	addrs,
	id,
	slots: 2,
	logger: { info: () => {}, warn: (text) => recordEvent(`warns: ${text}`) },
	hooks: { connected: () => recordEvent("is connected") },
});

// Works for as long as it may.
agent.handle("endless", async (job) => {
	recordEvent("begins");
	while (!job.signal.aborted) {
		recordEvent("works");
		await sleep(5);
	}
	recordEvent(`stops: ${job.signal.reason.why}`);
	throw job.signal.reason;
});

agent.handle<number>("slow", async (job) => {
	recordEvent(`begins ${job.id}`);
	await sleep(job.payload);
	recordEvent(`ends ${job.id}`);
	return id;
});

// Goes on from where the attempt before was.
agent.handle<number>("rows", async (job) => {
	const from = Number(job.lastCheckpoint ?? 0);
	recordEvent(`goes on at ${from}`);
	for (let row = from; row < job.payload; row++) {
		await sleep(5);
		await job.checkpoint(String(row + 1));
		recordEvent(`row ${row}`);
	}
	return from;
});

await agent.run();
recordEvent("has left");
