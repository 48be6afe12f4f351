import assert from "node:assert/strict";
import * as http from "node:http";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { it, type TestContext } from "node:test";

import { Client } from "orrery";

it("reports an unknown outcome if a node may have received the request", async () => {
	const server = http.createServer((req) => {
		server.close();
		req.socket.destroy();
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	const client = new Client({ addrs: `127.0.0.1:${(server.address() as AddressInfo).port}` });
	await assert.rejects(client.submit({ type: "t" }), { kind: "unknown" });
	await assert.rejects(client.submit({ type: "t" }), { kind: "unavailable" });
	client.close();
});

it("resends a generic request only if that is safe", async (t) => {
	let received = 0;
	const server = http.createServer((req) => {
		received++;
		req.socket.destroy();
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	const client = new Client({ addrs: `127.0.0.1:${(server.address() as AddressInfo).port}` });
	t.after(() => {
		client.close();
		server.close();
	});
	for (const [method, path, tries] of [
		["POST", "/v1/call/t", 1],
		["POST", "/v1/agents/a/call/t", 1],
		["POST", "/v1/agents/a/messages", 1],
		["POST", "/v1/cluster/transfer", 1],
		["POST", "/v1/hooks/h", 1],
		["POST", "/v1/jobs", 2],
		["GET", "/v1/cluster", 2],
	] as const) {
		received = 0;
		await assert.rejects(client.request(method, path), method === "GET" ? Error : { kind: "unknown" });
		assert.equal(received, tries, `${method} ${path}`);
	}
});

it("does not time out immediately if the timeout exceeds the range of a timer", async (t) => {
	const server = http.createServer((_, res) => setTimeout(() => res.end("{}"), 100));
	await once(server.listen(0, "127.0.0.1"), "listening");
	const client = new Client({ addrs: `127.0.0.1:${(server.address() as AddressInfo).port}`, timeout: Infinity });
	t.after(() => {
		client.close();
		server.close();
	});
	assert.deepEqual(await client.request("GET", "/v1/cluster"), {});
});

it("sends later requests to the next node after a timeout", async (t) => {
	const servers = [http.createServer(() => {}), http.createServer((_, res) => res.end("{}"))];
	await Promise.all(servers.map((server) => once(server.listen(0, "127.0.0.1"), "listening")));
	t.after(() => servers.forEach((server) => server.close().closeAllConnections()));
	const addrs = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
	const client = new Client({ addrs, timeout: 1000 });
	t.after(() => client.close());
	await assert.rejects(client.request("POST", "/v1/call/t"), { code: "no_response" });
	assert.deepEqual(await client.request("POST", "/v1/call/t"), {});
});

it("leaves a frozen node even if every request is aborted before the timeout", async (t) => {
	const servers = [http.createServer(() => {}), http.createServer((_, res) => res.end("{}"))];
	await Promise.all(servers.map((server) => once(server.listen(0, "127.0.0.1"), "listening")));
	t.after(() => servers.forEach((server) => server.close().closeAllConnections()));
	const client = new Client({ addrs: servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`) });
	t.after(() => client.close());
	for (let i = 0; i < 2; i++) {
		await client.request("GET", "/v1/cluster", { signal: AbortSignal.timeout(600) }).catch((error: Error) => assert.equal(error.name, "TimeoutError"));
	}
	assert.deepEqual(await client.request("GET", "/v1/cluster", { signal: AbortSignal.timeout(10_000) }), {});
});

it("retries on the next node if an established connection becomes silent", async (t) => {
	const ids: unknown[] = [];
	const servers = [0, 1].map((i) =>
		http.createServer((req, res) => {
			if (ids.push(req.headers["orrery-request-id"]) === 1 || i === 1) {
				res.end(String(i));
			}
		}),
	);
	await Promise.all(servers.map((server) => once(server.listen(0, "127.0.0.1"), "listening")));
	t.after(() => servers.forEach((server) => server.close().closeAllConnections()));
	const client = new Client({ addrs: servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`), timeout: 2000 });
	t.after(() => client.close());
	assert.equal(await client.request("POST", "/v1/jobs"), 0);
	assert.equal(await client.request("POST", "/v1/jobs"), 1);
	assert.equal(ids[1], ids[2]);
});

it("gives a slow node the whole timeout if the other nodes are down", async (t) => {
	const server = http.createServer((_, res) => setTimeout(() => res.end("{}"), 1100));
	await once(server.listen(0, "127.0.0.1"), "listening");
	t.after(() => server.close().closeAllConnections());
	const client = new Client({ addrs: ["127.0.0.1:1", `127.0.0.1:${(server.address() as AddressInfo).port}`], timeout: 2000 });
	t.after(() => client.close());
	assert.deepEqual(await client.request("POST", "/v1/jobs"), {});
});

async function clientOf(t: TestContext, ...nodes: http.RequestListener[]): Promise<Client> {
	const servers = nodes.map((node) => http.createServer(node));
	await Promise.all(servers.map((server) => once(server.listen(0, "127.0.0.1"), "listening")));
	t.after(() => servers.forEach((server) => server.close().closeAllConnections()));
	const client = new Client({ addrs: servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`), timeout: 6000 });
	t.after(() => client.close());
	return client;
}

it("returns stale data only if no node is current, and warns", async (t) => {
	const warnings = t.mock.method(process, "emitWarning", () => {}).mock;
	const stale: http.RequestListener = (_, res) => res.setHeader("Orrery-Stale", "true").end('"old"');
	const partitioned = await clientOf(t, stale, stale, (_, res) => res.end('"new"'));
	assert.deepEqual([await partitioned.request("GET", "/v1/jobs"), warnings.callCount()], ["new", 0]);
	const leaderless = await clientOf(t, stale, (req) => req.socket.destroy());
	assert.deepEqual([await leaderless.request("GET", "/v1/jobs"), warnings.callCount()], ["old", 1]);
});

it("resumes a silent stream on the next node", { timeout: 30_000 }, async (t) => {
	const client = await clientOf(
		t,
		(_, res) => res.flushHeaders(),
		(_, res) => res.end('data: {"id":"1.0"}\n\n'),
	);
	assert.deepEqual((await client.events({ after: "oldest" }).next()).value, { id: "1.0" });
});

it("keeps waiting while a node reports that there is no leader", async (t) => {
	let minutes = 0;
	t.mock.method(performance, "now", () => minutes * 60_000);
	const client = await clientOf(t, (_, res) =>
		++minutes > 4 ? res.end('{"id":"1","state":"completed"}') : res.writeHead(503, { "content-type": "application/problem+json" }).end('{"status":503,"code":"no_leader"}'),
	);
	assert.equal((await client.wait("1")).state, "completed");
});
