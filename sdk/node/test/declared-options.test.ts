import assert from "node:assert/strict";
import { after, it } from "node:test";

import { Agent, App, defineTask, outbox, type JobOptions, type Submission } from "@orrery-io/sdk";
import { runHandler, startTestNode } from "@orrery-io/sdk/testing";

import { binary, until } from "./cluster.js";

const sync = defineTask<{ customer: number }>("sync", {
	priority: 9,
	unique: true,
	orderingKeyFrom: '"customer:" + string(payload.customer)',
	delay: "1h",
});
const reindex = defineTask<void>("reindex", { debounce: { key: "index", wait: "1h" } });
const parent = defineTask<{ customer: number }, string[]>("parent");
const plain: JobOptions = { without: ["unique", "ordering_key", "delay"] };

/** JavaScript callers remove an option with null, which the types do not allow. */
const untyped = (options: object) => options as JobOptions;

async function startAgent(addr: string): Promise<() => Promise<void>> {
	const agent = new Agent({ addrs: addr, logger: { info() {}, warn() {} } });
	agent.handle(sync, () => null);
	agent.handle(reindex, () => null);
	agent.handle(parent, async (job) => {
		await job.invoke("awaited", sync, job.payload, { job: plain });
		const detach = (name: string) => job.detach(name, sync, job.payload, untyped({ unique: null }));
		return [await detach("first"), await detach("second")];
	});
	const running = agent.run({ handleSignals: false });
	await until("the agent is ready", () => agent.ready);
	return () => agent.close().then(() => running);
}

const node = await startTestNode({ binary: binary() });
const { client } = node;
const stopAgent = await startAgent(node.addr);
after(() => stopAgent().then(() => node.stop()));

it("gives a job by name the options that act at submission", async () => {
	const byName = { type: "sync", payload: { customer: 1 } };
	const first = await client.submit(byName);

	assert.deepEqual([first.state, first.priority, first.orderingKey], ["scheduled", 9, "customer:1"]);
	assert.equal((await client.submit(byName)).id, first.id);
	assert.equal((await client.enqueue(sync, { customer: 1 })).id, first.id);
	assert.equal((await client.submit({ type: "reindex" })).id, (await client.enqueue(reindex)).id);
});

const payload = { customer: 2 };
const submitRow = async (job: Submission) =>
	String((await client.request<{ id: string }>("POST", "/v1/jobs", { body: JSON.parse(outbox.encode(job)) })).id);

const routes: Record<string, (options: JobOptions) => Promise<string>> = {
	enqueue: async (options) => (await client.enqueue(sync, payload, options)).id,
	enqueueMany: async (options) => (await client.enqueueMany(sync, [{ payload, ...options }]))[0]!.id,
	"a batch": async (options) =>
		(await client.batches.create({ jobs: [await sync.submission(payload, options)] })).jobIds![0]!,
	"the outbox": async (options) => submitRow(await sync.submission(payload, options)),
};

async function assertPlain(id: string): Promise<void> {
	const { orderingKey, unique, priority } = await client.get(id);
	assert.deepEqual([orderingKey, unique, priority], [undefined, undefined, 9]);
	assert.equal((await client.wait(id)).state, "completed");
}

for (const [route, submit] of Object.entries(routes)) {
	it(`keeps removed options off in ${route}`, async () => {
		await assertPlain(await submit(plain));
		await assertPlain(await submit(untyped({ unique: null, orderingKeyFrom: null, delay: null })));
	});
}

it("keeps removed options off in children", async () => {
	const ids = await (await client.enqueue(parent, { customer: 3 })).result();
	assert.equal(new Set(ids).size, 2);
});

it("keeps removed options off in a schedule", async () => {
	const app = new App();
	app.schedule("plain", "@every 1s", sync, { customer: 4 }, { job: plain });
	app.schedule("undebounced", "@yearly", reindex, undefined, { job: { without: ["debounce"] } });
	await app.applySchedules(client, "declared");

	let jobs: { id: string }[] = [];
	await until("the schedule has a job", async () => {
		({ jobs } = await client.request<{ jobs: { id: string }[] }>("GET", "/v1/jobs?schedule=plain"));
		return jobs.length > 0;
	});
	await assertPlain(String(jobs[0]!.id));
	await client.request("DELETE", "/v1/schedules/plain");
});

it("turns off only the options that a caller has removed", async () => {
	const cases: [object, string[] | undefined][] = [
		[{}, undefined],
		[{ unique: undefined, debounce: null }, undefined],
		[{ unique: null }, ["unique"]],
		[{ without: ["unique"], delay: null }, ["unique", "delay"]],
		[{ orderingKey: null }, ["ordering_key"]],
		[{ orderingKey: "all" }, undefined],
		[{ delay: 0 }, undefined],
		[{ runAt: new Date("2040-01-01") }, undefined],
	];
	for (const [options, without] of cases) {
		const job = await sync.submission({ customer: 5 }, untyped(options));
		assert.deepEqual(job.without, without, JSON.stringify(options));
		await client.submit(job);
	}
});

it("turns off an option that a hook has removed", async () => {
	const app = new App({ taskDefaults: { unique: true } });
	app.onEnqueue((job) => {
		delete job.unique;
	});

	assert.deepEqual((await app.task<void>("hooked").submission()).without, ["unique"]);
});

it("turns off an option that a hook has listed in without", async () => {
	const app = new App();
	app.onEnqueue((job) => {
		job.without = ["unique"];
	});
	const hooked = app.task<void>("hooked", { unique: true });

	assert.equal((await hooked.submission()).unique, undefined);
	assert.deepEqual((await hooked.submission(undefined, { unique: { by: ["/id"] } })).unique, { by: ["/id"] });
});

it("accepts each name of the ordering key in without", async () => {
	for (const name of ["orderingKey", "orderingKeyFrom", "ordering_key", "ordering_key_from"]) {
		const without = [name, "unique"];
		const own = await client.submit(await sync.submission({ customer: 7 }, { without }));
		const byName = await client.submit({ type: "sync", payload: { customer: 7 }, without });
		assert.deepEqual([own.orderingKey, byName.orderingKey], [undefined, undefined], name);
	}
	await assert.rejects(sync.submission({ customer: 7 }, untyped({ without: "unique" })), /must be an array/);
});

it("lets a test await a child without its task's unique option", async () => {
	const { outcome } = await runHandler((job) => job.invoke("sync", sync, payload, { job: plain }), null, {
		children: [[sync, () => null]],
	});
	assert.equal(outcome, "completed");
});

it("fails a job that precedes its agent, until a retry applies the ordering key", async (t) => {
	const empty = await startTestNode({ binary: binary() });
	const { id } = await empty.client.submit({ type: "sync", payload: { customer: 6 } });
	const stop = await startAgent(empty.addr);
	t.after(() => stop().then(() => empty.stop()));

	assert.equal((await empty.client.wait(id)).error?.kind, "invalid_option");
	await empty.client.retry(id);
	const { state, orderingKey } = await empty.client.wait(id);
	assert.deepEqual([state, orderingKey], ["completed", "customer:6"]);
});

it("does not start an agent whose declarations are too large", async () => {
	const agent = new Agent({ addrs: node.addr });
	for (let i = 0; i < 70; i++) {
		agent.handle(defineTask(`task${i}`, { requires: "x".repeat(16_000) }), () => null);
	}
	await assert.rejects(agent.run({ handleSignals: false }), /the options of all tasks/);
});

it("changes nothing when a fetched resource is saved", async () => {
	const template = { type: "sync", payload: { customer: 9 }, timeout: "90s" };
	await client.schedules.put("nightly", { expressions: "@yearly", template });
	const fetched = await client.schedules.get("nightly");
	assert.deepEqual([fetched.template?.priority, fetched.inherited?.includes("delay")], [9, true]);
	assert.equal((await client.schedules.put("nightly", fetched)).revision, fetched.revision);

	const edited = await client.schedules.put("nightly", { ...fetched, description: "yearly" });
	assert.deepEqual([edited.template, edited.inherited], [fetched.template, fetched.inherited]);

	const { version } = await client.workflows.put("flow", "{workflow: flow, steps: [{job: sync}]}");
	assert.equal((await client.workflows.put("flow", (await client.workflows.get("flow")).source!)).version, version);
});
