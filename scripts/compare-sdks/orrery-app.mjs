// The Orrery worker and producer in Node.js.
import { Agent, Client } from "orrery";

import handle, { concurrency, produce } from "./workload.mjs";

const addrs = process.env.ORRERY_ADDR;

if (process.argv[2] === "work") {
	const agent = new Agent({ addrs, slots: concurrency });
	agent.handle("bench", process.env.BENCH_SYSTEM === "orrery-module" ? new URL("workload.mjs", import.meta.url) : handle);
	await agent.run();
} else {
	const client = new Client({ addrs });
	await produce(
		(payload) => client.submit({ type: "bench", payload }),
		(paused) => client.request("POST", `/v1/queues/default/${paused ? "pause" : "resume"}`),
	);
}
