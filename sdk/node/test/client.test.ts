import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import * as http from "node:http";
import type { AddressInfo } from "node:net";
import { after, before, describe, it } from "node:test";

import { Client, OrreryError, type Job } from "@orrery-io/sdk";
import { watch, WatchTokenError } from "@orrery-io/sdk/browser";

import { kill, launchNode, startNode, type Node } from "./cluster.js";

describe("Client", () => {
	let node: Node;
	let client: Client;
	before(async () => {
		node = await startNode();
		client = new Client({ addrs: node.addr });
	});
	after(() => client.close());

	it("submits a job with all fields and reads it back", async () => {
		const first = await client.submit({ type: "none" });
		const job = await client.submit({
			type: "report",
			queue: "mail",
			payload: { to: "ada", n: 1.5, id: 7 },
			priority: 9,
			delay: "1h",
			maxAttempts: 3,
			retry: { backoff: "list", delays: [1000, "1m"], noJitter: true },
			timeout: 1500,
			expiresIn: "2h",
			lease: 60_000,
			tags: ["a"],
			metadata: { id: "x" },
			correlationId: "c",
			idempotencyKey: "k",
			retention: "7d",
			concurrency: [{ key: "smtp", limit: 2 }],
			rate: [{ key: "smtp", n: 10, per: 1000 }],
			fairnessKey: "tenant",
			unique: { by: ["payload"], period: "10s" },
			dependsOn: { jobs: [first.id], onFailure: "continue" },
		});
		const got = await client.get(job.id);
		assert.deepEqual(got, { ...job, waitingFor: got.waitingFor });
		assert.equal(typeof got.id, "string");
		assert.deepEqual(got.payload, { to: "ada", n: 1.5, id: 7 });
		assert.equal(got.timeout, "1.5s");
		assert.deepEqual(got.retry?.delays, ["1s", "1m"]);
		assert.deepEqual(got.dependsOn?.jobs, [first.id]);
	});

	it("creates and revokes a watch token", async () => {
		const job = await client.submit({ type: "watched" });
		const { id, token } = await client.createWatchToken({ job: job.id, ttl: 600_000 });
		const events = watch({ addrs: node.addr, token });
		assert.equal((await events.next()).value?.type, "state");
		await client.revokeWatchToken(id);
		await assert.rejects(async () => {
			for await (const event of events) assert.equal(event.type, "reconnecting");
		}, WatchTokenError);
	});

	it("round-trips a binary payload", async () => {
		const bytes = new Uint8Array([0, 1, 255, 128]);
		const job = await client.submit({ type: "raw", payloadBytes: bytes });
		assert.deepEqual(Buffer.from(bytes), (await client.get(job.id)).payloadBytes);
	});

	it("filters and paginates jobs", async () => {
		const created = await client.submitBatch(
			Array.from({ length: 25 }, (_, i) => ({ type: "many", payload: i, tags: ["t"] })),
		);
		assert.equal(created.accepted, 25);
		const got: Job[] = [];
		for await (const job of client.list({ type: "many", tag: "t", pageSize: 7 })) {
			got.push(job);
		}
		assert.deepEqual(
			got.map((job) => job.payload),
			Array.from({ length: 25 }, (_, i) => 24 - i),
		);
		const some: unknown[] = [];
		for await (const job of client.list({ type: ["many", "none"], state: "pending", pageSize: 7, limit: 10 })) {
			some.push(job);
		}
		assert.equal(some.length, 10);
	});

	it("cancels and retries a job", async () => {
		const { id } = await client.submit({ type: "later", delay: "1h" });
		const cancelled = await client.cancel(id, { reason: "not needed" });
		assert.equal(cancelled.state, "cancelled");
		assert.equal((await client.wait(id)).cancelReason, "not needed");
		await assert.rejects(client.result(id), {
			name: "JobEndedError",
			message: /has no result because its state is cancelled/,
		});
		assert.equal((await client.retry(id)).state, "pending");
	});

	it("creates, extends, closes and cancels a batch", async () => {
		const batch = await client.batches.create({
			open: true,
			description: "night",
			jobs: [{ type: "part" }],
			onComplete: { type: "sum" },
		});
		assert.equal(batch.jobIds?.length, 1);
		await assert.rejects(client.batches.add(batch.id, [{ type: "part" }, { type: "" }]), {
			name: "ItemsRejectedError",
		});
		assert.equal((await client.batches.close(batch.id)).progress.total, 2);
		await client.batches.cancel(batch.id);
		assert.equal((await client.batches.wait(batch.id)).state, "cancelled");
		const ids: string[] = [];
		for await (const { id } of client.batches.list({ text: "night" })) {
			ids.push(id);
		}
		assert.deepEqual(ids, [batch.id]);
	});

	it("creates, runs and deletes a schedule", async () => {
		const definition = {
			expressions: ["@every 1h"],
			jitter: 1000,
			catchUp: { window: "1h" },
			template: { type: "tick", timeout: 5000 },
		};
		const schedule = await client.schedules.put("hourly", definition);
		assert.equal(schedule.state, "active");
		assert.equal((await client.schedules.put("hourly", definition)).revision, schedule.revision);
		const { id } = await client.schedules.run("hourly", { reason: "manual test" });
		assert.equal((await client.get(id)).schedule, "hourly");
		assert.equal((await client.schedules.get("hourly")).summary, schedule.summary);
		await client.schedules.delete("hourly");
		await assert.rejects(client.schedules.get("hourly"), { kind: "not_found" });
	});

	it("yields each stored event once", async () => {
		const { id } = await client.submit({ type: "seen", delay: "1h" });
		await client.cancel(id);
		const types: string[] = [];
		for await (const event of client.events({ after: "oldest", job: id, stored: true })) {
			assert.equal(event.job, id);
			types.push(event.type);
		}
		assert.deepEqual(types, ["job.submitted", "job.cancelled"]);
	});

	it("emits custom events", async () => {
		const first = await client.emitEvent("order.paid", { total: 7, id: 8 }, { subject: "order-17" });
		const second = await client.emitEvent("order.paid");
		const events: unknown[] = [];
		for await (const event of client.events({ after: "oldest", types: "order.paid", stored: true })) {
			events.push([event.id, event.subject.name, event.data]);
		}
		assert.deepEqual(events, [
			[first, "order-17", { total: 7, id: 8 }],
			[second, undefined, undefined],
		]);
		await assert.rejects(client.emitEvent("job.completed"), { kind: "invalid" });
	});

	it("throws descriptive errors", async () => {
		const error = await client.submit({ type: "x", priority: 12 }).catch((e: unknown) => e);
		assert(error instanceof OrreryError);
		assert.deepEqual([error.status, error.kind, error.errors[0]?.pointer], [400, "invalid", "/priority"]);
		await assert.rejects(client.get(123456), { code: "job_not_found", kind: "not_found" });
		await assert.rejects(client.get("../queues"), /invalid ID/);
		await assert.rejects(client.submit({ type: "x", delay: NaN }), /delay is NaN/);
		assert.throws(() => new Client({ addrs: "http://10.0.0.1:7700", token: "t" }), /sent unencrypted/);
		new Client({ addrs: "http://10.0.0.1:7700", token: "t", insecure: true });
	});

	it("rejects when the signal is aborted", async () => {
		const { id } = await client.submit({ type: "never" });
		const stop = new AbortController();
		const waiting = client.wait(id, { signal: stop.signal });
		stop.abort(new Error("enough"));
		await assert.rejects(waiting, /enough/);
		await assert.rejects(
			client.submit({ type: "never" }, { signal: AbortSignal.abort(new Error("before")) }),
			/before/,
		);
	});

	it("batches concurrent submissions and settles each independently", async () => {
		let requests = 0;
		subscribe("http.client.request.start", () => requests++);
		const jobs = await Promise.allSettled(
			Array.from({ length: 200 }, (_, i) => client.submit({ type: i === 100 ? "not a name" : "shared", payload: i })),
		);
		const ids = new Set<string>();
		jobs.forEach((job, i) => {
			if (i === 100) {
				assert.equal(job.status, "rejected");
			} else {
				assert(job.status === "fulfilled");
				assert.equal(job.value.payload, i);
				ids.add(job.value.id);
			}
		});
		assert.equal(ids.size, 199);
		assert(requests > 0 && requests <= 4, `${requests} requests`);
	});

	it("creates each job once when a request is retried after a lost response", async () => {
		// This proxy drops the first response.
		let responses = 0;
		const proxy = http.createServer((req, res) => {
			const to = http.request(node.addr + req.url, { method: req.method, headers: req.headers }, (response) => {
				if (responses++ === 0) {
					response.resume().on("end", () => res.destroy());
				} else {
					res.writeHead(response.statusCode!, response.headers);
					response.pipe(res);
				}
			});
			req.pipe(to);
		});
		await once(proxy.listen(0, "127.0.0.1"), "listening");
		const proxied = new Client({ addrs: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` });
		const jobs = await Promise.all(Array.from({ length: 10 }, (_, i) => proxied.submit({ type: "once", payload: i })));
		const all: string[] = [];
		for await (const job of client.list({ type: "once" })) {
			all.push(job.id);
		}
		assert(responses >= 2);
		assert.deepEqual(all.sort(), jobs.map((job) => job.id).sort());
		proxied.close();
		proxy.close();
	});

	it("fails over to the next address and keeps waiting across a node restart", async () => {
		const other = await startNode();
		const both = new Client({ addrs: ["http://127.0.0.1:1", other.addr] });
		const { id } = await both.submit({ type: "patient" });
		const waiting = both.wait(id);
		await kill(other.child);
		await launchNode(other);
		await both.cancel(id);
		assert.equal((await waiting).state, "cancelled");
		both.close();
		await assert.rejects(new Client({ addrs: "http://127.0.0.1:1" }).get(1), {
			code: "unreachable",
			kind: "unavailable",
		});
	});
});

describe("a stored job that cannot be read", () => {
	it("is not reported as rejected", async (t) => {
		const server = http.createServer((req, res) => {
			const items = [
				{ index: 0, status: 201, id: 7 },
				{ index: 1, status: 201, id: 8 },
			];
			const [status, body] = req.url!.startsWith("/v1/jobs/batch")
				? [200, { items, accepted: 2, rejected: 0 }]
				: [404, { status: 404, code: "job_not_found" }];
			req
				.resume()
				.on("end", () => res.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body)));
		});
		await once(server.listen(0, "127.0.0.1"), "listening");
		t.after(() => server.close().closeAllConnections());
		const client = new Client({ addrs: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
		await Promise.all(
			["7", "8"].map((job) =>
				assert.rejects(client.submit({ type: "t" }), { kind: "unknown", job, message: /was stored/ }),
			),
		);
	});
});

describe("deadLetters.retry", () => {
	it("rejects a binary payload", async () => {
		const client = new Client({ addrs: "http://127.0.0.1:1" });
		await assert.rejects(client.deadLetters.retry({ ids: ["1"] }, { payload: new Uint8Array(2) }), TypeError);
	});
});
