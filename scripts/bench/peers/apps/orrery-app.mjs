import { Agent, Client } from "@orrery-io/sdk";

import { addr, entryPoint, handle, isWorker, orderingKeyOf, produce, produceRuns, runChild, runOrdered, runSteps, shape, slots, verify } from "./workload.mjs";

if (isWorker) {
	const agent = new Agent({ addrs: addr, slots });
	agent.handle("bench", (job) => handle(job.payload, (line) => job.log(line), (percent) => job.progress(percent)));
	agent.handle("steps", (job) => runSteps(job.payload, (name, fn) => job.step(name, fn)));
	agent.handle("child", (job) => runChild(job.payload));
	agent.handle("parent", async (job) => verify(job.payload[0], await job.map("children", "child", job.payload)));
	agent.handle("ordered", (job) => runOrdered(job.payload));
	await agent.run();
} else {
	const client = new Client({ addrs: addr });
	const submission = ({ payload, key }) => ({ type: "bench", payload, idempotencyKey: key });
	if (shape.OrderingKeys) {
		await produceRuns(async (payload) => (await client.submitAndWait({ type: "ordered", payload, orderingKey: orderingKeyOf(payload) })).result);
	} else if (shape.Steps || shape.FanOut) {
		await produceRuns(async (payload) => (await client.submitAndWait({ type: entryPoint, payload })).result);
	} else {
		await produce(
			(jobs) => (jobs.length === 1 ? client.submit(submission(jobs[0])) : client.submitBatch(jobs.map(submission))),
			async () => (await client.request("GET", "/v1/queues/default")).counts.completed ?? 0,
		);
	}
}
