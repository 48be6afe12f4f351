// Reloads the page in Chromium, against three nodes. scripts/integration/ai-agent.sh runs this test.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Client } from "@orrery-io/sdk";
import { chromium } from "playwright-core";

import { createAgent } from "./assistant.mts";
import { standInModel, type Model } from "./model.mts";
import { createWebServer } from "./web.mts";

const conversation = [
	"My lamp is broken.",
	"I am sorry to hear that. Let me look up your order.",
	"Order 42: one lamp for $30.",
	"Your order is still under warranty, so I can refund it.",
	"May I run refund(42)?",
	"Order 42 has been refunded.",
	"Here is the outcome of your request. Order 42 has been refunded. Is there anything else that I can do for you?",
].join("\n");

/** Returns the conversation up to the end of a phrase. */
const through = (phrase: string) => conversation.slice(0, conversation.indexOf(phrase) + phrase.length);

/** Repeats an assertion until it passes, for at most a minute. */
async function eventually<T>(check: () => Promise<T>): Promise<T> {
	for (const deadline = Date.now() + 60_000; ; await sleep(50)) {
		try {
			return await check();
		} catch (error) {
			if (Date.now() > deadline) throw error;
		}
	}
}

async function startCluster(cleanup: AsyncDisposableStack) {
	const { ORRERY_BINARY: binary, ORRERY_TEST_CLUSTER_PLAN: planner } = process.env;
	assert.ok(binary && planner, "run this test with scripts/integration/ai-agent.sh");
	const dir = mkdtempSync(join(tmpdir(), "orrery-ai-agent-"));
	cleanup.defer(() => rmSync(dir, { recursive: true }));

	const plan = execFileSync(planner, [binary, dir, "3"], { encoding: "utf8" }).trimEnd().split("\n");
	const nodes = plan.map(async (line) => {
		const [url = "", ...args] = line.split("\t");
		const child = spawn(binary, args, { stdio: "ignore" });
		const exited = once(child, "exit");
		const kill = async () => {
			child.kill("SIGKILL");
			await exited;
		};
		cleanup.defer(kill);

		await eventually(async () => assert.ok((await fetch(`${url}/readyz`)).ok));
		const { node } = await (await fetch(`${url}/v1/cluster`)).json();
		return { id: String(node), url, kill };
	});
	return Promise.all(nodes);
}

/** Makes the node to which the agent is connected the leader, and returns it. */
function promoteAgentsNode(nodes: Awaited<ReturnType<typeof startCluster>>) {
	const api = `${nodes[0]!.url}/v1`;
	return eventually(async () => {
		const { agents } = await (await fetch(`${api}/agents`)).json();
		const { leader } = await (await fetch(`${api}/cluster`)).json();
		if (leader !== agents[0].node) {
			const body = JSON.stringify({ to: agents[0].node });
			await fetch(`${api}/cluster/transfer`, { method: "POST", headers: { "Content-Type": "application/json" }, body });
		}
		assert.equal(leader, agents[0].node);
		return nodes.find(({ id }) => id === leader)!;
	});
}

/** Wraps the model, so that it pauses after each of these tokens until the test resumes it. */
function pausingModel(...tokens: string[]) {
	const pauses = new Map(tokens.map((token) => [token, Promise.withResolvers<void>()]));
	const model: Model = async function* (messages, signal) {
		for await (const part of standInModel(messages, signal)) {
			yield part;
			await (typeof part === "string" ? pauses.get(part)?.promise : undefined);
		}
	};
	return {
		model,
		resume: (token: string) => pauses.get(token)!.resolve(),
		resumeAll: () => pauses.forEach((p) => p.resolve()),
	};
}

test("a reloaded page shows the whole conversation once", { timeout: 300_000 }, async () => {
	await using cleanup = new AsyncDisposableStack();
	const nodes = await startCluster(cleanup);
	const addrs = nodes.map(({ url }) => url);

	const { model, resume, resumeAll } = pausingModel("warranty, ", "outcome ", "anything ");
	const agent = createAgent(model, addrs);
	const running = agent.run({ handleSignals: false });
	cleanup.defer(() => agent.close().then(() => running));
	cleanup.defer(resumeAll);

	const server = cleanup.use(createWebServer(addrs).listen(0, "127.0.0.1"));
	await once(server, "listening");
	const browser = cleanup.use(await chromium.launch({ executablePath: process.env.ORRERY_CHROMIUM }));
	const page = await browser.newPage();
	page.setDefaultTimeout(60_000);

	const expectText = (want: string) =>
		eventually(async () => assert.equal((await page.locator("[role=log] p").allTextContents()).join("\n"), want));
	const expectAcrossReload = async (want: string, status: string) => {
		await page.getByRole("status").getByText(status).waitFor();
		await expectText(want);
		await page.reload();
		await page.getByRole("status").getByText(status).waitFor();
		await expectText(want);
	};

	await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
	await page.getByRole("button", { name: "Send" }).click();
	await expectAcrossReload(through("under warranty, "), "running");

	resume("warranty, ");
	await expectAcrossReload(through("refund(42)?"), "waiting for your approval");

	// The leader is also the only node that has received the current answer.
	const leader = await promoteAgentsNode(nodes);
	await page.getByRole("button", { name: "Approve" }).click();
	await expectText(through("the outcome "));
	await leader.kill();
	resume("outcome ");
	await expectAcrossReload(through("there anything "), "running");

	resume("anything ");
	await expectAcrossReload(conversation, "completed");

	const client = new Client({ addrs });
	const job = await client.get(new URL(page.url()).searchParams.get("chat")!);
	const permits = job.steps?.done?.filter(({ name }) => name.startsWith("permit"));
	assert.equal(permits?.length, 3, "each model call takes its tokens from the budget");
});
