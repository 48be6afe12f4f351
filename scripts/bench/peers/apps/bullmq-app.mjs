// By default, BullMQ keeps completed jobs and their results, as Orrery does.
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";

import { addr, handle, isWorker, produce, produceRuns, runChild, shape, slots, verify } from "./workload.mjs";

const [host, port] = addr.split(":");
const connection = { host, port: Number(port) };

function work(queue, processor) {
	new Worker(queue, processor, { connection, concurrency: slots }).on("failed", (_, error) => {
		console.error(error);
		process.exit(1);
	});
}

if (isWorker && shape.FanOut) {
	work("children", (job) => runChild(job.data));
	// BullMQ returns the results in no particular order.
	work("parents", async (job) => verify(job.data, Object.values(await job.getChildrenValues()).sort((a, b) => a - b)));
} else if (isWorker) {
	work("bench", (job) => handle(job.data, (line) => job.log(line), (percent) => job.updateProgress(percent)));
} else if (shape.FanOut) {
	// Parents have their own queue, so that the callers do not receive the children's events.
	const events = new QueueEvents("parents", { connection, lastEventId: "0" });
	const flows = new FlowProducer({ connection });
	await produceRuns(async (payloads) => {
		const children = payloads.map((data) => ({ name: "child", queueName: "children", data }));
		const { job } = await flows.add({ name: "parent", queueName: "parents", data: payloads[0], children });
		return job.waitUntilFinished(events);
	});
} else {
	const queue = new Queue("bench", { connection });
	await produce(
		(jobs) =>
			jobs.length === 1
				? queue.add("bench", jobs[0].payload, { jobId: jobs[0].key })
				: queue.addBulk(jobs.map(({ payload, key }) => ({ name: "bench", data: payload, opts: { jobId: key } }))),
		() => queue.getCompletedCount(),
	);
}
