import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { startTestNode } from "@orrery-io/sdk/testing";

import { launch } from "./launch.mjs";

test("graceful restarts lose no attempt", { timeout: 180_000 }, async (t) => {
	const node = await startTestNode();
	const start = () => launch(t, "npm start", { ORRERY_ADDR: node.addr, PORT: "0" });
	const receipts = () => readFileSync("receipts.txt", "utf8").match(/.+/g) ?? [];
	let app = start();
	const [, url] = await app.printed(/listening at (\S+)\n/);
	const orders = [..."abcdefghijklmnopqrst"];
	const post = async (order) => (await fetch(`${url}/receipts/${order}`, { method: "POST" })).json();
	const jobs = await Promise.all(orders.map(post));

	for (const signal of ["SIGTERM", "SIGINT"]) {
		await app.printed(/sending the receipt/);
		app.signalGroup(signal);
		await app.closed;
		assert.ok(receipts().length < orders.length, "the restart must happen while jobs remain");
		app = start();
	}

	for (const { id } of jobs) {
		const { state, lost, failures } = await node.client.wait(id, { signal: t.signal });
		assert.deepEqual({ state, lost, failures }, { state: "completed", lost: 0, failures: 0 });
	}
	assert.deepEqual(receipts().sort(), orders);
});
