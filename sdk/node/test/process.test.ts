// Tests how an agent's process responds to signals and debugging options.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Agent, Client } from "@orrery-io/sdk";
import { startTestNode } from "@orrery-io/sdk/testing";

import { binary } from "./cluster.js";

const node = await startTestNode({ binary: binary() });

/** Starts an agent process and a job. `handler` is the source of an argument for `agent.handle`. */
async function start(t: TestContext, handler: string, ...flags: string[]) {
	const options = await node.createNamespace();
	const program = `import { Agent } from ${JSON.stringify(import.meta.resolve("@orrery-io/sdk"))};
		import { setTimeout as sleep } from "node:timers/promises";
		await new Agent(${JSON.stringify({ ...options, drainTimeout: 600_000 })}).handle("t", ${handler}).run();`;
	const child = spawn(process.execPath, [...flags, "--input-type=module", "-e", program], { stdio: "ignore" });
	t.after(() => child.kill("SIGKILL"));
	const exit = once(child, "exit");
	const client = new Client(options);
	const { id } = await client.submit({ type: "t", maxAttempts: 1 });
	return { exit, job: await client.wait(id) };
}

it("ignores a duplicate signal, even if the event loop was blocked", async (t) => {
	const handler = `async ({ signal }) => {
		await new Promise((resolve) => process.once("SIGINT", resolve).kill(process.pid, "SIGINT"));
		process.kill(process.pid, "SIGINT");
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
		await sleep(300, 0, { signal });
	}`;
	const { exit, job } = await start(t, handler);
	assert.deepEqual([job.state, await exit], ["completed", [0, null]]);
});

it("aborts the handlers after a later signal", async (t) => {
	const handler = `async ({ signal }) => {
		for (; !signal.aborted; await sleep(400)) process.kill(process.pid, "SIGINT");
	}`;
	assert.equal((await start(t, handler)).job.attempts?.[0]?.outcome, "lost");
});

it("finishes its jobs before SIGUSR2 ends the process", async (t) => {
	const { exit, job } = await start(t, `({ signal }) => sleep(300, process.kill(process.pid, "SIGUSR2"), { signal })`);
	assert.deepEqual([job.state, await exit], ["completed", [null, "SIGUSR2"]]);
});

it("opens a debugging port in a worker process", async (t) => {
	const dir = mkdtempSync(join(tmpdir(), "orrery-test-"));
	t.after(() => rmSync(dir, { recursive: true }));
	const path = join(dir, "handler.cjs");
	writeFileSync(path, "module.exports = () => [process.execArgv, process.debugPort]");
	const { job } = await start(t, JSON.stringify(path), "--inspect=127.0.0.1:19229");
	assert.deepEqual(job.result, [["--inspect=127.0.0.1:19229", "--inspect-port=19230"], 19230]);
});

it("loads a TypeScript module with and without a loader that hooks require", async (t) => {
	const dir = mkdtempSync(join(tmpdir(), "orrery-test-"));
	t.after(() => rmSync(dir, { recursive: true }));
	const [path, loader] = [join(dir, "handler.ts"), join(dir, "loader.cjs")];
	writeFileSync(path, `export default (): string => "stripped";`);
	writeFileSync(loader, `require.extensions[".ts"] = (module) => (module.exports = () => "compiled");`);
	assert.equal((await start(t, JSON.stringify(path))).job.result, "stripped");
	assert.equal((await start(t, JSON.stringify(path), "--require", loader)).job.result, "compiled");
});

it("resolves stop after the running job is recorded", async () => {
	const agent = new Agent({ addrs: node.addr });
	const stopped = new Promise((resolve) => agent.handle("t", () => (resolve(agent.stop()), sleep(200))));
	const { id } = await node.client.submit({ type: "t" });
	void agent.run();
	await stopped;
	assert.equal((await node.client.request<{ state: string }>("GET", `/v1/jobs/${id}`)).state, "completed");
	await agent.stop();
	await new Agent().stop();
});

it("logs the stack of a step's failure", async () => {
	const warnings: string[] = [];
	const agent = new Agent({ addrs: node.addr, logger: { info() {}, warn: (text) => warnings.push(text) } });
	void agent.handle("steps", (job) => job.step("parse", () => JSON.parse("{"), { maxAttempts: 1 })).run();
	await node.client.submitAndWait({ type: "steps", maxAttempts: 1 });
	await agent.stop();
	assert.match(warnings[0]!, /step "parse" .* attempt 1: SyntaxError[^]*process\.test/);
});
