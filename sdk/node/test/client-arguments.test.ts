import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { after, it } from "node:test";

import { Client, defineTask } from "@orrery-io/sdk";
import { startTestNode } from "@orrery-io/sdk/testing";

import { startProxy } from "./client-fixtures.js";
import { binary } from "./cluster.js";

const node = await startTestNode({ binary: binary() });
const proxy = await startProxy(node.addr);
after(proxy.close);
const client = new Client({ addrs: proxy.addr });

// The values "1", "name" and `digest` become path segments.
const digest = `sha256:${"0".repeat(64)}`;
const task = defineTask("t");
const job = { type: "t" };

/** The arguments of every method that sends a request, without the final options. */
const signatures: [target: object, methods: string, ...args: unknown[]][] = [
	[client, "list events agents"],
	[client, "get wait result cancel retry rollback watch logs", "1"],
	[client, "signal", "1", "name", null],
	[client, "call invoke", "name", null],
	[client, "submit submitAndWait", job],
	[client, "submitBatch", [job]],
	[client, "enqueue enqueueMany", task, [{ payload: null }]],
	[client, "find", task, "order-7"],
	[client, "createWatchToken", { job: 1 }],
	[client, "revokeWatchToken", "name"],
	[client, "emitEvent", "a.b", null],
	[client, "request", "GET", "/v1/jobs"],
	[client.artifacts, "list"],
	[client.artifacts, "upload", Buffer.alloc(1)],
	[client.artifacts, "get stream delete", digest],
	[client.artifacts, "download", digest, "never-written"],
	[client.batches, "list"],
	[client.batches, "create", {}],
	[client.batches, "add", "1", [job]],
	[client.batches, "close cancel get wait", "1"],
	[client.deadLetters, "list summary"],
	[client.deadLetters, "retry purge", { filter: {} }],
	[client.queues, "list"],
	[client.queues, "get pause resume setLimit delete", "name"],
	[client.queues, "setRetention", "name", "1h"],
	[client.runs, "list"],
	[client.runs, "start", "name"],
	[client.runs, "startMany", "name", [{}]],
	[client.runs, "get wait explain pause resume cancel terminate rollBack retry targets delete", "1"],
	[client.runs, "approve reject items", "1", "name"],
	[client.runs, "signal", "1", "name", null],
	[client.schedules, "list timeline"],
	[client.schedules, "pauseMany resumeMany", { all: true }],
	[client.schedules, "preview", {}],
	[client.schedules, "put patch", "name", {}],
	[client.schedules, "get delete run pause resume backfill next ticks", "name"],
	[client.twins, "list"],
	[client.twins, "get delete", "name"],
	[client.twins, "putDesired patchDesired putReported patchReported", "name", {}],
	[client.twins, "patchMany", "id=*", {}],
	[client.workflows, "list"],
	[client.workflows, "validate", {}],
	[client.workflows, "put", "name", {}],
	[client.workflows, "get versions diff plan delete", "name"],
];

const methods = signatures.flatMap(([target, names, ...args]) =>
	names.split(" ").map((name) => ({
		label: `${target.constructor.name}.${name}`,
		args,
		call: (...values: unknown[]): Promise<unknown> => {
			const result = Reflect.get(target, name).apply(target, values);
			return result.next?.() ?? result;
		},
	})),
);

it("lists every method in the signature table", () => {
	const all = [client, ...Object.values(client)].flatMap(({ constructor }) =>
		Object.getOwnPropertyNames(constructor.prototype).map((name) => `${constructor.name}.${name}`),
	);
	const missing = all.filter(
		(label) => !label.endsWith(".constructor") && !methods.some((method) => method.label === label),
	);
	assert.deepEqual(missing.sort(), ["Client.addrs", "Client.close", "Client.job"]);
});

it("rejects with the abort reason in every method", async () => {
	const signal = AbortSignal.abort(new Error("stop"));
	for (const { label, args, call } of methods) {
		await assert.rejects(call(...args, { signal }), signal.reason, label);
	}
	assert.equal(proxy.requests.length, 0);
});

it("keeps every name and ID within its path segment", async () => {
	const special = "a/b?c#d%2e\\\r\nX: 1";
	for (const { label, args, call } of methods) {
		for (const [i, arg] of args.entries()) {
			const callWith = (value: unknown) => call(...args.with(i, value), {});
			if (arg === "1" || arg === digest || arg === "name") {
				for (const value of [
					"",
					".",
					"..",
					"../jobs",
					undefined,
					...(arg === "name" ? [] : ["1/cancel", `${arg}\n`]),
				]) {
					await assert.rejects(callWith(value), /^TypeError: invalid/, label);
				}
			}
			if (arg === "name") {
				await assert.rejects(callWith(special), { name: "OrreryError" }, label);
				const segments = proxy.requests.pop()!.path.split("/").map(decodeURIComponent);
				assert(segments.includes(special) || segments.includes(`queue:${special}`), label);
			}
		}
	}
	await assert.rejects(client.invoke("t", null, { agent: ".." }), /invalid name/);
});

it("rejects line breaks in headers", async () => {
	const value = "a\r\nX: 1";
	assert.throws(() => new Client({ namespace: value }), /invalid namespace/);
	assert.throws(() => new Client({ token: value }), /token/);
	await assert.rejects(new Client({ token: () => value }).get(1), /token/);
	await assert.rejects(client.schedules.delete("s", { ifRevision: value as never }), /invalid ifRevision/);
	await assert.rejects(client.request("GET", `/${value}`), /invalid path/);
	await assert.rejects(client.request(value, "/"), TypeError);
});

it("rejects an unknown filter field", async () => {
	await assert.rejects(client.list({ status: "failed" } as never).next(), { kind: "invalid" });
});

it("aborts many waits with one signal and one listener", async () => {
	const controller = new AbortController();
	const { signal } = controller;
	const handles = await Promise.all(Array.from({ length: 20 }, () => node.client.enqueue(task, null, { signal })));
	const waits = handles.map((handle) => assert.rejects(handle.result({ signal }), (reason) => reason === "stop"));
	await node.client.agents();
	assert.equal(getEventListeners(signal, "abort").length, 1);
	controller.abort("stop");
	await Promise.all(waits);
	assert.equal(getEventListeners(signal, "abort").length, 0);
});

it("rejects an unknown option, or sends it for the node to validate, in every method", async () => {
	const sentToNode =
		/\.(enqueue|list|timeline|summary|items|start|plan|approve|reject|backfill|purge)$|(Runs|DeadLetters).retry|(Queues|Schedules).pause/;
	for (const { label, args, call } of methods) {
		await assert.rejects(
			call(...args, { misspelled: 1 }),
			sentToNode.test(label) ? /misspelled|OrreryError/ : /unknown option "misspelled"/,
			label,
		);
	}
});
