// Measures how much batching speeds up submissions. It runs 64 concurrent callers, each of which
// submits one job at a time. The benchmark alternates between two modes every second:
// Client.submit, which batches jobs, and a separate HTTP request for each job.
//
//	npm run build && npx tsc -p test && node test/dist/submit-rate.js http://127.0.0.1:7700
//
// If no address is given, the script starts its own node.
import { Client } from "orrery";

import { startNode } from "./cluster.js";

const callers = 64;
const addrs = process.argv[2] ?? (await startNode()).addr;
const client = new Client({ addrs });

async function rate(submit: () => Promise<unknown>): Promise<number> {
	const startedAt = performance.now();
	let jobs = 0;
	await Promise.all(
		Array.from({ length: callers }, async () => {
			while (performance.now() - startedAt < 1000) {
				await submit();
				jobs++;
			}
		}),
	);
	return (jobs / (performance.now() - startedAt)) * 1000;
}

const job = { type: "none", payload: { to: "someone@example.com" } };
const median = (all: number[]) => all.sort((a, b) => a - b)[all.length >> 1]!;
const shared: number[] = [];
const single: number[] = [];
for (let i = 0; i < 5; i++) {
	shared.push(await rate(() => client.submit(job)));
	single.push(await rate(() => client.request("POST", "/v1/jobs", { body: job })));
}
const [a, b] = [median(shared), median(single)];
console.log(`${callers} callers: ${a.toFixed(0)} jobs/s batched, ${b.toFixed(0)} jobs/s with one request per job (${(a / b).toFixed(1)}x)`);
client.close();
