import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";

const importInternal = (name: string) =>
	import(new URL(`../../dist/agent/core/${name}.js`, import.meta.url).href) as Promise<unknown>;
const { NodeList } = (await importInternal("node-list")) as typeof import("../dist/agent/core/node-list.js");
const { waitWhileLeaderless } = (await importInternal("probe")) as typeof import("../dist/agent/core/probe.js");

test("the agent switches to the node that responded to its probe", async (t) => {
	t.mock.method(AbortSignal, "timeout", () => new AbortController().signal); // a busy machine must not fail the probe
	const server = createServer((_, response) => response.end("{}")).listen(0, "127.0.0.1");
	t.after(() => server.close());
	await once(server, "listening");
	const ready = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
	const always = () => true;
	const nodes = new NodeList(["http://localhost:1"], async () => false);
	await nodes.next();
	nodes.startRound();
	nodes.update(["http://127.0.0.1:1", ready], always);
	await waitWhileLeaderless(nodes, {}, always, () => 0);
	assert.equal(await nodes.next(), ready);
	await waitWhileLeaderless(nodes, {}, always, () => 0);
	assert.notEqual(await nodes.next(), ready, "the agent returned to the node that it is leaving");
});
