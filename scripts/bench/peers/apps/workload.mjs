// The handlers and the producer that all Node.js systems share. ../script.go describes the protocol.
import { randomBytes, randomUUID } from "node:crypto";
import { openSync, readFileSync, writeSync } from "node:fs";
import { Socket } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

export const { shape, addr, slots, poolSize, logLines } = JSON.parse(readFileSync("config.json", "utf8"));
export const entryPoint = shape.FanOut ? "parent" : "steps";
export const isWorker = process.argv[2] === "work";

const executions = openSync("executions", "a");
const record = (payload) => writeSync(executions, `${payload.slice(0, 8)}\n`);
const numberOf = (payload) => Number(payload.slice(0, 8));
const randomText = (size) => randomBytes(Math.ceil(size * 0.75)).toString("base64url").slice(0, size);
let nextLine = 0;

// With a rate, the due time follows the job's number in the payload. All processes share this clock.
const now = process.hrtime.bigint;
const dueDigits = 20;
const withDueTime = (payload, due) => payload.slice(0, 8) + String(due).padStart(dueDigits, "0") + payload.slice(8 + dueDigits);
const ageOf = (payload) => now() - BigInt(payload.slice(8, 8 + dueDigits));
const latencies = openSync("latencies", "a");

export async function handle(payload, log, progress) {
	if (shape.Rate) writeSync(latencies, `${numberOf(payload)} ${ageOf(payload)}\n`);

	// Send the reports together, so that a job does not wait for one round trip per line.
	const reports = Array.from({ length: shape.LogLines }, () => log(logLines[nextLine++ % logLines.length]));
	if (shape.Result) reports.push(progress(50));
	await Promise.all(reports);
	record(payload);
	return shape.Result ? randomText(shape.Result - 2) : undefined;
}

export async function runSteps(payload, step) {
	for (let i = 1; i <= shape.Steps; i++) {
		await step(`step-${i}`, async () => {
			if (i === shape.Steps) record(payload);
			return randomText(shape.Payload - 2);
		});
	}
	return true;
}

export async function runChild(payload) {
	record(payload);
	return numberOf(payload);
}

export const orderingKeyOf = (payload) => `key-${numberOf(payload) % shape.OrderingKeys}`;

export async function runOrdered(payload) {
	record(payload);
	return true;
}

// Reports whether a parent has the result of every child, in input order. first is the first child's payload.
export const verify = (first, results) => results.length === shape.Batch && results.every((n, i) => n === numberOf(first) + i);

// Returns a function that yields exponentially distributed gaps in nanoseconds, the same in every run.
// Math.random cannot be seeded, so this uses the MINSTD generator.
function poissonGaps(rate) {
	const modulus = 2 ** 31 - 1;
	let state = 42;
	return () => {
		state = (state * 48271) % modulus;
		return BigInt(Math.round((-Math.log(state / modulus) * 1e9) / rate));
	};
}

// Returns a function that submits each job when it is due, by the rules of the driver in internal/workload.
// It must be called in the order of the jobs' numbers.
function atRate(submit) {
	const nextGap = poissonGaps(shape.Rate);
	let arrival;
	return async ([job]) => {
		// Job 0 waits for the worker to start. A schedule that began with it would release a burst afterward.
		if (numberOf(job.payload) <= 1) arrival = now();
		arrival += nextGap();

		let due = arrival;
		if (now() < due) {
			await sleep(Number(due - now()) / 1e6);
			due = now(); // the timer's error is not the system's latency
		}
		return submit([{ ...job, payload: withDueTime(job.payload, due) }]);
	};
}

export async function produce(submitNow, countCompleted) {
	const submit = shape.Rate ? atRate(submitNow) : submitNow;
	let [next, allowed, callers, submitted] = [0, 0, 0, 0];
	const newJob = () => ({
		payload: String(next++).padStart(8, "0") + randomText(shape.Payload - 10),
		key: shape.Keys ? randomUUID() : undefined,
	});
	async function runCaller() {
		callers++;
		for (; next < allowed; submitted += shape.Batch) await submit(Array.from({ length: shape.Batch }, newJob));
		callers--;
	}
	for await (const line of createInterface({ input: new Socket({ fd: 3, writable: false }) })) {
		if (line === "count") {
			writeSync(4, `${await countCompleted()}\n`);
		} else if (line === "submitted") {
			writeSync(4, `${submitted}\n`);
		} else {
			allowed = Number(line);
			while (callers < shape.Callers && next < allowed) runCaller(); // a rejection ends the process
		}
	}
}

// Like produce, but each caller waits for the result of runSteps, runOrdered or verify, which confirms the completion.
export function produceRuns(run) {
	let completed = 0;
	return produce(
		async (jobs) => {
			const result = await run(shape.FanOut ? jobs.map((job) => job.payload) : jobs[0].payload);
			if (result !== true) throw new Error(`unexpected result ${JSON.stringify(result)}`);
			completed += jobs.length;
		},
		() => completed,
	);
}
