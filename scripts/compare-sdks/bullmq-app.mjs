// The BullMQ worker and producer. By default, BullMQ keeps completed jobs and their results, as Orrery does.
import { Queue, Worker } from "bullmq";

import handle, { concurrency, produce } from "./workload.mjs";

const connection = { host: "127.0.0.1", port: Number(process.env.BENCH_PORT) };

if (process.argv[2] === "work") {
	const processor = process.env.BENCH_SYSTEM === "bullmq-sandboxed" ? new URL("workload.mjs", import.meta.url) : handle;
	new Worker("bench", processor, { connection, concurrency }).on("failed", (_, error) => {
		console.error(error);
		process.exit(1);
	});
} else {
	const queue = new Queue("bench", { connection });
	await produce(
		(payload) => queue.add("bench", payload),
		(paused) => (paused ? queue.pause() : queue.resume()),
	);
}
