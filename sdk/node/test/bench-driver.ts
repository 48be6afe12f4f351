// Runs the benchmark's cases with the Node.js SDK. See scripts/bench/features/cases/sdks.py for the protocol.
import { createInterface } from "node:readline";
import { buffer } from "node:stream/consumers";

import { Agent, child, Client, defineTask, type RunningJob } from "@orrery-io/sdk";

interface Payload {
	text: string;
	n?: number;
}

interface Request {
	operation: string;
	payloads: Payload[];
	job: number;
	file: string;
}

const echo = defineTask<Payload, string>("bench.echo");
const repeated = (name: string) => defineTask<Required<Payload>, number>(name);

async function compensatedSteps(job: RunningJob<Required<Payload>>): Promise<void> {
	for (let i = 0; i < job.payload.n; i++) {
		await job.step(`step ${i}`, () => job.payload.text, { compensate: (text) => child(echo, { text }) });
	}
}

async function runAgent(): Promise<void> {
	const resources = process.env["BENCH_GPUS"] ? { gpu: { units: 4, env: "BENCH_GPUS" } } : undefined;
	const agent = new Agent({ slots: 16, resources });
	agent.handle("bench.gpu", (job) => job.resources["gpu"]!.join());
	agent.handle(echo, (job) => job.payload.text);
	agent.handle(repeated("bench.children"), async (job) => {
		const results = await job.map("all", echo, new Array<Payload>(job.payload.n).fill(job.payload));
		return results.length;
	});
	agent.handle(repeated("bench.chain"), async (job) => {
		for (let i = 0; i < job.payload.n; i++) await job.invoke(`child ${i}`, echo, job.payload);
		return job.payload.n;
	});
	agent.handle(repeated("bench.steps"), async (job) => {
		for (let i = 0; i < job.payload.n; i++) await job.step(`step ${i}`, () => job.payload.text);
		return job.payload.n;
	});
	agent.handle(repeated("bench.saga"), async (job) => {
		await job.saga("order", () => compensatedSteps(job));
		return job.payload.n;
	});
	agent.handle(repeated("bench.rollback"), async (job) => {
		const outOfStock = new Error("out of stock");
		try {
			await job.saga("order", () => compensatedSteps(job).then(() => Promise.reject(outOfStock)));
		} catch (error) {
			if (error !== outOfStock) throw error;
		}
		return job.payload.n;
	});
	agent.handle(repeated("bench.stream"), async (job) => {
		for (let i = 0; i < job.payload.n; i++) await job.send(job.payload.text);
		return job.payload.n;
	});
	agent.handle(repeated("bench.export"), async (job) => {
		for (let row = Number(job.lastCheckpoint?.toString() ?? 0) + 1; row <= job.payload.n; row++) {
			await job.send(job.payload.text);
			await job.checkpoint(String(row));
			if (row === Math.floor(job.payload.n / 2)) throw new Error("the connection was reset");
		}
		return job.payload.n;
	});
	agent.handle(repeated("bench.chat"), async (job) => {
		for (let i = 0; i < job.payload.n; i++) {
			await job.send(job.payload.text);
			await job.step(`step ${i}`, () => job.payload.text);
		}
		await job.waitFor("approval", "approved");
		return job.payload.n;
	});
	agent.handle(repeated("bench.logs"), (job) => {
		for (let i = 0; i < job.payload.n; i++) job.log(job.payload.text);
		return job.payload.n;
	});
	await agent.run();
}

async function count<T>(items: AsyncIterable<T>, matches: (item: T) => boolean = () => true): Promise<number> {
	let n = 0;
	for await (const item of items) if (matches(item)) n++;
	return n;
}

async function perform(client: Client, { operation, payloads, job, file }: Request): Promise<number> {
	const each = async (succeeds: (payload: Payload, index: number) => Promise<unknown>) => {
		let n = 0;
		for (const [index, payload] of payloads.entries()) if (await succeeds(payload, index)) n++;
		return n;
	};

	switch (operation) {
		case "enqueue":
			return each((payload) => client.enqueue(echo, payload));
		case "enqueue-many":
			return (
				await client.enqueueMany(
					echo,
					payloads.map((payload) => ({ payload })),
				)
			).length;
		case "result":
			return each(async (payload) => (await (await client.enqueue(echo, payload)).result()) === payload.text);
		case "call":
			return each(async (payload) => (await client.invoke("bench.echo", payload)) === payload.text);
		case "runs":
			return each(async (input) => {
				const run = await client.runs.start("echo", { input });
				return (await client.runs.wait(run.id)).state === "completed";
			});
		case "schedules":
			return each((payload, index) =>
				client.schedules.put(`s${index}`, { expressions: ["0 3 1 1 *"], template: { type: "bench.echo", payload } }),
			);
		case "list":
			return count(client.list());
		case "events":
			return count(client.events({ after: "oldest", stored: true, types: ["job.submitted"] }));
		case "watch":
			return count(client.watch(job), (part) => part.data !== undefined);
		case "artifact":
			return (await buffer(client.artifacts.stream((await client.artifacts.upload(file)).digest))).length;
		default:
			return 0;
	}
}

if (process.argv[2] === "agent") {
	await runAgent();
} else {
	const client = new Client();
	for await (const line of createInterface(process.stdin)) console.log(await perform(client, JSON.parse(line)));
}
