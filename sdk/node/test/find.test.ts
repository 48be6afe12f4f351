import assert from "node:assert/strict";
import { it } from "node:test";

import { Agent, Client, defineTask } from "@orrery-io/sdk";
import { recordJobs } from "@orrery-io/sdk/testing";

import { collect } from "./client-fixtures.js";
import { kill, startCluster, until } from "./cluster.js";

const split = defineTask<number, number>("split");
const correlationId = "video-7";

async function enqueueJobs(client: Client) {
	await client.enqueue(split, 1, { correlationId });
	const newest = await client.enqueue(split, 2, { correlationId });
	const other = await client.submit({ type: "other", queue: "mail", correlationId });
	return { newest: newest.id, other: other.id };
}

async function checkLookups(client: Client, { newest, other }: { newest: string; other: string }) {
	const found = await client.find(split, correlationId);
	assert.equal(found?.id, newest);
	assert.equal((await found.get()).payload, 2);
	assert.equal((await client.find(correlationId))?.id, other);
	assert.equal((await client.find(correlationId, { type: "split", queue: "default" }))?.id, newest);
	assert.equal(await client.find(split, "video-8"), undefined);
	assert.equal(await client.find(split, correlationId, { queue: "mail" }), undefined);
	await assert.rejects(client.find(split, ""), TypeError);
}

it("finds the newest recorded job", async () => {
	const client = new Client({ addrs: "127.0.0.1:1" });
	await recordJobs(async () => checkLookups(client, await enqueueJobs(client)));
});

it("skips children after a leader kill", { timeout: 120_000 }, async (t) => {
	const nodes = await startCluster(3);
	const addrs = nodes.map(({ addr }) => addr);
	const client = new Client({ addrs });
	t.after(() => client.close());
	const ids = await enqueueJobs(client);

	const part = defineTask<number, number>("split", { queue: "idle" });
	const agent = new Agent({ addrs, queues: ["default"] });
	agent.handle(split, async (job) => (await job.map("parts", part, Array<number>(60).fill(0))).length);
	const running = agent.run();
	await until("the children fill a page", async () => (await collect(client.list({ queue: "idle" }))).length === 120);
	await Promise.all([agent.stop(), running]);

	const { members } = await client.request<{ members: { leader: boolean; http: string }[] }>("GET", "/v1/cluster");
	await kill(nodes[addrs.indexOf(members.find(({ leader }) => leader)!.http)]!.child);
	await checkLookups(client, ids);
});
