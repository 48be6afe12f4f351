import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";

const importInternal = (name: string) => import(new URL(`../../dist/agent/core/${name}.js`, import.meta.url).href) as Promise<unknown>;
const { NodeList } = (await importInternal("node-list")) as typeof import("../dist/agent/core/node-list.js");
const { waitWhileLeaderless } = (await importInternal("probe")) as typeof import("../dist/agent/core/probe.js");

test("the agent switches to the node that responded to its probe", async (t) => {
	t.mock.method(AbortSignal, "timeout", () => new AbortController().signal); // a busy machine must not fail the probe
	const server = createServer((_, response) => response.end("{}")).listen(0, "127.0.0.1");
	t.after(() => server.close());
	await once(server, "listening");
	const ready = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
	const always = () => true;
	for (let i = 0; i < 20; i++) {
		const nodes = new NodeList(["http://localhost:1"]);
		nodes.next();
		nodes.update(["http://127.0.0.1:1", ready], always);
		await waitWhileLeaderless(nodes, {}, always, () => 0);
		assert.equal(nodes.next(), ready);
		await waitWhileLeaderless(nodes, {}, always, () => 0);
		assert.notEqual(nodes.next(), ready, "the agent returned to the node that it is leaving");
	}
});

test("the current node is tried last after several updates", () => {
	for (let i = 0; i < 100; i++) {
		const nodes = new NodeList(["http://a:1"]);
		nodes.next();
		nodes.update(["http://b:1"], () => true);
		nodes.update(["http://b:1", "http://c:1"], () => true);
		assert.equal(nodes.all.at(-1), "http://a:1");
	}
});
