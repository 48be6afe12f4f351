// Runs under every project of jest.config.js and vitest.config.mjs.

import { Agent, Client, type RunningJob } from "@orrery-io/sdk";
import { assertEnqueued, recordJobs, runHandler, startTestNode } from "@orrery-io/sdk/testing";

import { signUp, welcome } from "./app";

const runner = typeof jest === "undefined" ? vi : jest;
const expected = (user: string) => [
	{ type: "welcome", payload: { user, at: "1970-01-01T00:00:00.000Z" }, delay: 5000, retry: { noJitter: true } },
];

globalThis.fetch = () => Promise.reject(new Error("fetch is mocked"));
beforeAll(() => void runner.useFakeTimers());

describe("concurrent tests", () => {
	test.concurrent.each(["ada", "bob", "eve"])("records only the job of %s", async (user) => {
		const jobs = await recordJobs(() => signUp(user));
		expect(jobs.enqueued(welcome)).toStrictEqual(expected(user));
	});
});

test("records the jobs of a reloaded application", async () => {
	const jobs = recordJobs();
	runner.resetModules();
	runner.restoreAllMocks();
	await (await import("./app")).signUp("ada");
	expect(jobs.enqueued(welcome)).toStrictEqual(expected("ada"));
});

async function handler(job: RunningJob) {
	const parts = await Promise.all(["a", "b"].map((name) => job.step(name, () => ({ name }))));
	await job.sleep("pause", 1);
	return parts;
}

test("runs a handler without a node", async () => {
	expect((await runHandler(handler)).result).toStrictEqual([{ name: "a" }, { name: "b" }]);
	expect((await runHandler(() => Buffer.from("hi"))).result).toStrictEqual(Buffer.from("hi"));
});

test("recognizes the errors of a reloaded SDK", async () => {
	runner.resetModules();
	const { JobError, Snooze } = await import("@orrery-io/sdk");
	expect((await runHandler(() => Promise.reject(new Snooze("1m")))).outcome).toBe("snoozed");
	const { error } = await runHandler(() => Promise.reject(new JobError("declined", { permanent: true })));
	expect(error?.permanent).toBe(true);
});

test("detects parallel steps although the runner reformats stack traces", async () => {
	const { inspectCallers } = await import("./node_modules/@orrery-io/sdk/dist/agent/steps/callers.js");
	const [callers] = await Promise.all([inspectCallers()]);
	expect(callers.combined).toBe(true);
});

test("runs a job on a node", async () => {
	const node = await startTestNode();
	const options = await node.createNamespace();
	const client = new Client(options);
	const payload = { user: "ada", at: new Date(0) };
	const job = await client.enqueue(welcome, payload);
	await assertEnqueued(client, welcome, payload, { state: "pending" });
	const agent = new Agent(options);
	agent.handle(welcome, handler);
	const running = agent.run();
	runner.advanceTimersByTime(3_600_000);
	expect(await job.result()).toStrictEqual([{ name: "a" }, { name: "b" }]);
	await Promise.all([agent.stop(), running]);
	await node.stop();
});
