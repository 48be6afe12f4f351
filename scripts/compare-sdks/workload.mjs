// The handler and the producer loop that both Node.js systems use. See workload.py for the details.
import { randomBytes } from "node:crypto";
import { fstatSync, openSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

export const concurrency = Number(process.env.BENCH_CONCURRENCY);

const executions = openSync(process.env.BENCH_EXECUTIONS, "a");

export default async function handle(job) {
	const { data } = job.payload ?? job.data;
	const number = data.slice(0, 8);
	const size = writeSync(executions, `${number}\n`);
	while (Number(number) < concurrency && fstatSync(executions).size < concurrency * size) {
		await setTimeout(20);
	}
	return data.length;
}

export async function produce(enqueue, setPaused) {
	for await (const line of createInterface({ input: process.stdin })) {
		const [command, ...args] = line.split(" ");
		if (command === "enqueue") {
			const [first, count, callers] = args.map(Number);
			const caller = async (_, i) => {
				for (let number = first + i; number < first + count; number += callers) {
					await enqueue({ data: String(number).padStart(8, "0") + randomBytes(144).toString("base64url") });
				}
			};
			await Promise.all(Array.from({ length: callers }, caller));
		} else {
			await setPaused(command === "pause");
		}
		console.log("done");
	}
}
