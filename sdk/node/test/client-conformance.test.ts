import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, it } from "node:test";

import { Client } from "@orrery-io/sdk";
import { startTestNode } from "@orrery-io/sdk/testing";

import { collect, startProxy } from "./client-fixtures.js";
import { binary, packageDir, start, until } from "./cluster.js";

const node = await startTestNode({ binary: binary() });
const proxy = await startProxy(node.addr);
after(proxy.close);
start(binary(), ["agent", "start", "--addr", node.addr, "--id", "a1"]);
const client = new Client({ addrs: proxy.addr });
const { artifacts, deadLetters, queues, runs, schedules, twins, workflows } = client;

const linearizable = true;
const hour = 3_600_000;
/** User data with field names that the client converts elsewhere in a response. */
const userData = { id: 1, run: 2, jobs: [3], resultBytes: "text" };

const pluck = async <T, K extends keyof T>(items: AsyncIterable<T>, key: K) =>
	(await collect(items)).map((item) => item[key]);

it("manages artifacts", async () => {
	const stored = await artifacts.upload(Buffer.from("content"), { name: "a.txt", retention: hour });
	assert.deepEqual([stored.name, stored.size], ["a.txt", 7]);
	assert.deepEqual(await artifacts.get(stored.digest), stored);
	assert.deepEqual(await collect(artifacts.list({ linearizable })), [stored]);
	assert.equal((await collect(artifacts.stream(stored.digest))).join(""), "content");
	await artifacts.delete(stored.digest);
	await assert.rejects(collect(artifacts.stream(stored.digest)), { kind: "not_found" });
});

it("manages dead letters", async () => {
	const fail = (n: string) => client.submitAndWait({ type: "fail", maxAttempts: 1, metadata: { n } });
	const [first, second] = [await fail("1"), await fail("2")];
	assert.deepEqual((await pluck(deadLetters.list({ linearizable, pageSize: 1 }), "id")).sort(), [first.id, second.id]);
	assert.equal((await deadLetters.summary({ type: "fail" })).total, 2);
	for (const filter of [{ type: [] }, { queue: undefined }, { queue: "" }, { metadata: {} }]) {
		await assert.rejects(deadLetters.purge({ filter }), /is empty/);
	}
	// JSON.stringify would omit these conditions, and an empty filter matches every job.
	for (const filter of [
		new URLSearchParams("queue=mail"),
		Object.create({ queue: "mail" }),
		{ queue: () => "mail" },
		{ metadata: { n: Symbol() } },
	]) {
		await assert.rejects(deadLetters.purge({ filter }), TypeError);
	}
	await assert.rejects(deadLetters.purge({ filter: {}, dryRun: true } as never), /second argument/);
	assert.equal((await deadLetters.purge({ ids: [] })).matched, 0);
	assert.equal((await deadLetters.purge({ filter: {} }, { dryRun: true })).matched, 2);
	assert.deepEqual(
		(await deadLetters.purge({ filter: { metadata: { n: "1" }, createdAfter: new Date("2020-01-01") } })).ids,
		[first.id],
	);
	assert.equal((await deadLetters.retry({ ids: [second.id] }, { queue: "again" })).changed, 1);
	assert.equal((await client.get(second.id)).queue, "again");
});

it("signals jobs", async () => {
	const { id } = await client.submit({ type: "unhandled" });
	assert.deepEqual((await client.signal(id, "paid", userData)).steps?.signals?.[0]?.payload, userData);
	await client.cancel(id);
	await assert.rejects(client.signal(id, "paid"), { kind: "conflict" });
});

it("manages queues", async () => {
	assert.equal((await queues.get("mail")).unused, true);
	await queues.setLimit("mail", { concurrency: 2, weight: 3, rate: { n: 5, per: "1s", burst: 5 } });
	await assert.rejects(queues.setLimit("mail", { concurrency: NaN }), RangeError);
	await queues.setLimit("mail", { weight: null, rate: { n: 9, per: hour } });
	assert.deepEqual((await queues.get("mail", { linearizable })).limit, {
		key: "queue:mail",
		concurrency: 2,
		rate: { n: 9, per: "1h" },
	});
	assert((await queues.pause("mail", { reason: "outage", for: hour })).pausedUntil);
	assert.equal((await queues.get("mail", { linearizable })).reason, "outage");
	assert.equal((await queues.setRetention("mail", { failed: 2 * hour })).retention?.failed, "2h");
	assert.equal((await queues.setRetention("mail", hour)).retention?.completed, "1h");
	assert.equal((await queues.resume("mail")).paused, false);
	await queues.delete("mail");
	assert.deepEqual(
		(await queues.list({ linearizable })).map((queue) => queue.name),
		["again", "default"],
	);
});

it("manages workflows", async () => {
	assert.equal((await workflows.validate("workflow: w\nsteps: [{unknown: echo}]")).problems[0]?.line, 2);
	const { revision } = await workflows.put("w", "workflow: w\nsteps: [{job: echo}]", { ifAbsent: true });
	await workflows.put("w", { workflow: "w", steps: [{ id: "added", job: "echo" }] }, { ifRevision: revision });
	assert.equal((await workflows.get("w", { version: 1 })).version, 1);
	assert.equal((await workflows.versions("w", { linearizable })).length, 2);
	assert.match((await workflows.diff("w")).diff, /added/);
	assert.equal((await workflows.plan("w")).steps[0]?.id, "added");
	assert.deepEqual(await pluck(workflows.list({ prefix: "w" }), "name"), ["w"]);
	await assert.rejects(workflows.delete("w", { ifRevision: revision }), { kind: "conflict" });
	await workflows.delete("w");
	await assert.rejects(workflows.get("w", { linearizable }), { kind: "not_found" });
});

it("controls runs", async () => {
	await workflows.put("wait", {
		workflow: "wait",
		steps: [{ id: "a", wait: { signal: "go" } }],
		output: "${{ steps.a.output }}",
	});
	const request = { idempotencyKey: "k", tags: ["first"] };
	const { id } = await runs.start("wait", request);
	assert.equal(typeof id, "string");
	assert.deepEqual(await pluck(runs.list({ tag: "first", linearizable }), "id"), [id]);
	assert.notEqual((await runs.explain(id)).reasons.length, 0);
	assert.equal((await runs.pause(id)).state, "paused");
	assert.equal((await runs.resume(id)).state, "running");
	await runs.cancel(id, { reason: "test" });
	assert.equal((await runs.wait(id)).state, "cancelled");
	await runs.retry(id);
	await runs.signal(id, "go", userData);
	assert.deepEqual((await runs.wait(id)).output, userData);
	const [existing, added] = await runs.startMany("wait", [request, {}]);
	assert.equal(existing?.id, id);
	await assert.rejects(runs.startMany("wait", [request, { tags: [""] }]), {
		name: "ItemsRejectedError",
		message: /^1 of 2 items were rejected.*item 1: /,
	});
	await runs.terminate(added!.id!);
	assert.equal((await runs.wait(added!.id!)).state, "cancelled");
	await runs.delete(id);
	await assert.rejects(runs.get(id, { linearizable }), { kind: "not_found" });
});

it("approves and rejects steps", async () => {
	await workflows.put("vote", { workflow: "vote", steps: [{ id: "gate", approval: "Ready" }] });
	for (const [vote, state] of [
		["approve", "completed"],
		["reject", "failed"],
	] as const) {
		const { id } = await runs.start("vote");
		await until("the step waits", async () => (await runs.get(id)).steps[0]?.state === "waiting");
		await runs[vote](id, "gate", { reason: "checked" });
		assert.equal((await runs.wait(id)).state, state);
	}
});

it("inspects loops and rollouts", async () => {
	const steps = [
		{ id: "each", foreach: "${{ [1, 2, 3] }}", job: "echo" },
		{ id: "all", agents: "id=a1", job: "echo", compensate: { job: "echo" } },
	];
	await workflows.put("roll", { workflow: "roll", steps });
	const { id } = await runs.wait((await runs.start("roll")).id);
	assert.deepEqual(await pluck(runs.items(id, "each", { pageSize: 1, linearizable }), "item"), [1, 2, 3]);
	assert.equal((await runs.targets(id, { step: "all" })).targets[0]?.agent, "a1");
	assert((await runs.rollBack(id)).compensationRequested);
});

it("manages schedules", async () => {
	const yearly = { expressions: "0 1 1 1 *", template: { type: "echo", timeout: hour } };
	assert.match(
		(await schedules.preview({ ...yearly, from: new Date("2090-01-01") })).next[0]!.firesAt,
		/^2090-01-01T01/,
	);
	await schedules.put("yearly", yearly);
	await assert.rejects(schedules.put("yearly", yearly, { ifAbsent: true }), { kind: "conflict" });
	assert.equal((await schedules.next("yearly", { n: 3 })).next.length, 3);
	const job = await schedules.run("yearly");
	assert.deepEqual(await pluck(schedules.ticks("yearly", { linearizable }), "job"), [job.id]);
	assert.equal(
		(await schedules.backfill("yearly", { from: new Date("2020-01-01"), to: new Date("2022-01-01") })).count,
		2,
	);
	assert.equal((await schedules.pause("yearly", { for: hour })).paused, true);
	assert.equal((await schedules.resume("yearly")).paused, false);
	const { window } = await schedules.pauseMany({ name: "yearly" }, { reason: "upgrade" });
	assert.deepEqual((await schedules.resumeMany({ window })).schedules, ["yearly"]);
	assert.equal((await schedules.timeline({ name: "yearly" }).next()).done, false);
	await schedules.patch("yearly", { template: { timeout: null }, jitter: hour });
	const { jitter, template } = await schedules.get("yearly", { linearizable });
	assert.deepEqual([jitter, template?.timeout], ["1h", undefined]);
	assert.deepEqual(await pluck(schedules.list({ prefix: "y" }), "name"), ["yearly"]);
	await schedules.delete("yearly");
	assert.deepEqual(await collect(schedules.list({ linearizable })), []);
});

it("manages twins", async () => {
	const { version } = (await twins.putDesired("a1", { id: 1, led: true })).desired;
	assert.deepEqual((await twins.patchDesired("a1", { led: null }, { ifRevision: version })).desired.state, { id: 1 });
	await assert.rejects(twins.patchDesired("a1", { id: 9 }, { ifRevision: version }), { kind: "conflict" });
	assert.deepEqual((await twins.putReported("a1", { id: 0 })).difference, { id: 1 });
	assert.deepEqual((await twins.patchReported("a1", userData)).reported.state, userData);
	await assert.rejects(twins.patchMany("", { id: 2 }), { kind: "invalid" });
	assert.deepEqual((await twins.patchMany("id=a1", { id: 2 })).agents, ["a1"]);
	assert.deepEqual((await twins.get("a1", { linearizable })).desired.state, { id: 2 });
	assert.deepEqual(await pluck(twins.list({ differs: true }), "agent"), ["a1"]);
	await twins.delete("a1");
	assert.deepEqual(await collect(twins.list({ differs: true, linearizable })), []);
});

it("has completed every operation that an SDK must support", () => {
	const text = readFileSync(join(packageDir, "../../testdata/client-conformance.json"), "utf8");
	const operations = Object.values<{ method: string; path: string }[]>(JSON.parse(text)).flat();
	const missing = operations.filter(({ method, path }) => {
		const pattern = new RegExp(`^${path.replace(/\{\w+\}/g, "[^/]+")}$`);
		return !proxy.requests.some((r) => r.method === method && r.status < 300 && pattern.test(r.path));
	});
	assert.deepEqual(missing, []);
});
