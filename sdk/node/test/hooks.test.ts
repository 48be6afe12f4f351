import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { execFile } from "node:child_process";
import { EventEmitter } from "node:events";
import { it } from "node:test";
import { promisify } from "node:util";

import { Agent, Client, useSentry } from "@orrery-io/sdk";
import { startTestNode } from "@orrery-io/sdk/testing";

import { binary } from "./cluster.js";

const node = await startTestNode({ binary: binary() });

const program = `
	import { Agent, Client } from ${JSON.stringify(import.meta.resolve("@orrery-io/sdk"))};
	const [type, addrs, url, ...secrets] = process.argv.slice(1);
	const agent = new Agent({ addrs, slots: 1, stopGrace: 60_000 });
	agent.handle(type, type === "module" ? url : (await import(url)).default);
	new Client({ addrs }).submitAndWait({ type, secrets, maxAttempts: 2, retry: { initial: 1 } }).then(() => agent.stop());
	await agent.run();
	process.exit();
`;

const exit = "second hook\nfirst hook\n1 MiB\n";
const failure = "RangeError: too far in attempt 1\n";

// A worker is replaced after the failure and after the snooze.
for (const [type, want] of Object.entries({ function: failure + exit, module: failure + exit.repeat(3) })) {
	it(`logs failures, runs hooks and flushes the output of a ${type} handler`, async () => {
		const args = ["--input-type=module", "-e", program, type, node.addr, import.meta.resolve("./hooks-handler.js")];
		const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { maxBuffer: Infinity });
		assert.equal(
			stdout.replace(/x+/g, (text) => `${text.length / 2 ** 20} MiB`),
			want,
		);
		assert.match(stderr, /orrery: connected to http/);
		assert.deepEqual(stderr.match(/(?<=orrery: job \d+ ).*/g), [`(${type}) failed on attempt 1: RangeError: too far`]);
		assert.match(stderr, /too far\n +at .*hooks-handler[^]*Caused by: \w*Error: no fuel[^]*Caused by: leak/);
		assert.match(stderr, /onWorkerExit hook failed: Error: broken/);
	});

	it(`keeps the secrets of a ${type} handler out of the log and Sentry`, async () => {
		await node.client.request("PUT", "/v1/secrets/KEY", { body: { value: "hunter2" } });
		const args = [
			"--input-type=module",
			"-e",
			program,
			type,
			node.addr,
			import.meta.resolve("./secrets-handler.js"),
			"KEY",
		];
		const { stderr } = await promisify(execFile)(process.execPath, args);
		assert.doesNotMatch(stderr, /hunter2/);
		assert.match(stderr, /event .*RangeError.*\n +at .*leak/);
	});
}

it("reports each error in the Sentry scope of its own job", async () => {
	const scope = new AsyncLocalStorage<unknown[]>();
	const events: unknown[] = [];
	useSentry({
		withIsolationScope: (run) => scope.run([], run),
		captureException: () => events.push(scope.getStore()),
		flush() {},
		getClient: () => undefined,
	});
	const agent = new Agent({ addrs: node.addr }).handle("scoped", (job) => {
		scope.getStore()?.push(job.payload);
		throw new Error("failed");
	});
	const running = agent.run();
	for (const payload of ["ada", "bob"]) {
		await new Client({ addrs: node.addr }).submitAndWait({ type: "scoped", payload, maxAttempts: 1 });
	}
	void agent.stop();
	await running;
	assert.deepEqual(events, [["ada"], ["bob"]]);
});

it("masks secrets in the events that Sentry captures by itself, even after the job", async () => {
	const client = new EventEmitter();
	useSentry({ withIsolationScope: (run) => run(), captureException() {}, flush() {}, getClient: () => client });
	const value = 'open "sesame"';
	await node.client.request("PUT", "/v1/secrets/KEY", { body: { value } });
	const agent = new Agent({ addrs: node.addr }).handle("login", () => {});
	const running = agent.run();
	await node.client.submitAndWait({ type: "login", secrets: ["KEY"] });
	void agent.stop();
	await running;

	const logins = ["a", "ab", "abc"].map((user) => btoa(`${user}:${value}`));
	const leaks = [value, JSON.stringify({ value }), new URLSearchParams({ value }).toString(), ...logins];
	const item = [{ type: "event" }, { message: "100% harmless", leaks }];
	client.emit("beforeEnvelope", [{}, [item]]);
	assert.deepEqual(item[1], { message: "100% harmless", leaks: leaks.map(() => "*** (contains a secret)") });
});

it("masks the sensitive members of a JSON secret", async () => {
	const { mask, noteSecrets } = (await import(
		new URL("../../dist/agent/secrets.js", import.meta.url).href
	)) as typeof import("../dist/agent/secrets.js");
	noteSecrets({ secrets: { DB: '{"user":"reporting","db":{"Password":"plum-Kettle-4417"}}' } });
	assert.deepEqual(mask(["reporting", "bad plum-Kettle-4417"]), ["reporting", "*** (contains a secret)"]);

	noteSecrets({ secrets: { QUEUE: '{"routing_key":"shop.paid","password":"orders"}', WHOLE: "letmein" } });
	assert.deepEqual(mask(["shop.paid", "/orders/17", "letmein"]), [
		"shop.paid",
		"/orders/17",
		"*** (contains a secret)",
	]);
});
