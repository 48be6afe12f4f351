// @ts-check
//
// Collects readings from many machines on a schedule and summarizes each round. Every machine runs
// this same program. See README.md for details.
//
//	ORRERY_ADDR=http://10.0.0.1:7700 node collect.js
import { freemem, hostname, loadavg, totalmem } from "node:os";

import { Agent, Client } from "orrery";

/** @typedef {{machine: string, load: number, memory: number}} Reading */

const addrs = process.env.ORRERY_ADDR;
const machine = process.env.MACHINE ?? hostname();
const every = process.env.EVERY ?? "1m";

const client = new Client({ addrs });
// Each machine serves the default queue and its own queue, for jobs that must run on that machine.
const agent = new Agent({ addrs, id: machine, group: "collect", queues: ["default", `machine:${machine}`], slots: 4 });

// Runs on every machine and returns its reading.
agent.handle("readings.read", () => ({ machine, load: loadavg()[0], memory: 1 - freemem() / totalmem() }));

// Runs on any machine at each tick. Creates a batch that has a completion callback and contains one
// job per connected machine.
agent.handle("readings.round", async (job) => {
	const machines = (await client.agents({ selector: "group=collect" })).filter((a) => a.status === "ready");
	const batch = await client.createBatch({
		description: `readings of ${(job.tick ?? job.createdAt).toISOString()}`,
		// Give each job an expiry time, so that the batch can finish even if a machine goes
		// offline.
		jobs: machines.map(({ id }) => ({ type: "readings.read", queue: `machine:${id}`, expires_in: every })),
		on_complete: { type: "readings.sum" },
	});
	job.log(`batch ${batch.id} reads from ${machines.length} machines`);
});

// Runs on any machine once all jobs in the batch have finished, and summarizes the readings.
agent.handle("readings.sum", async (job) => {
	/** @type {Reading[]} */
	const readings = [];
	const missing = [];
	for await (const { state, result, queue } of client.list({ batch: job.callbackOf, type: "readings.read", linearizable: true })) {
		if (state === "completed") {
			readings.push(/** @type {Reading} */ (result));
		} else {
			missing.push(queue.replace("machine:", ""));
		}
	}
	const mean = (/** @type {number[]} */ all) => all.reduce((sum, x) => sum + x, 0) / all.length;
	return {
		machines: readings.length,
		missing,
		load: mean(readings.map((r) => r.load)),
		memory: mean(readings.map((r) => r.memory)),
		busiest: readings.sort((a, b) => b.load - a.load)[0]?.machine,
	};
});

// Every machine stores the same schedule. Storing an identical definition again has no effect.
await client.putSchedule("readings", {
	expressions: [`@every ${every}`],
	overlap: "skip",
	// Do not retry a failed round, because the next round starts soon.
	template: { type: "readings.round", max_attempts: 1 },
});
console.log(`${machine} collects every ${every}`);
await agent.run();
client.close();
