import assert from "node:assert/strict";
import * as http from "node:http";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { it } from "node:test";

import { Client } from "@orrery-io/sdk";

it("keeps IDs exact up to 2^63 and parses user data like JSON.parse", async (t) => {
	const id = "9223372036854775807";
	const requests: string[] = [];
	const payload = `{"id":${id},"text":"a \\" ${id}","list":[1.5,12345678901234567890],"__proto__":{"x":1}}`;
	const server = http.createServer(async (req, res) => {
		let body = "";
		for await (const part of req) {
			body += part;
		}
		requests.push(`${req.url} ${body}`);
		res.setHeader("content-type", "application/json");
		res.end(
			`{"id":${id},"type":"t","state":"pending","attempts":[{"fence":9007199254740993}],"waiting_for":[3,${id}],"payload":${payload}}`,
		);
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	const client = new Client({ addrs: `127.0.0.1:${(server.address() as AddressInfo).port}` });
	t.after(() => {
		client.close();
		server.close();
	});
	const job = await client.submit({ type: "t", batch: BigInt(id), dependsOn: [id, 5], payload: { batch: "5" } });
	assert.equal(job.id, id);
	assert.equal(job.attempts?.[0]?.fence, "9007199254740993");
	assert.deepEqual(job.waitingFor, ["3", id]);
	assert.deepEqual(job.payload, { ...JSON.parse(payload), id: BigInt(id), list: [1.5, 12345678901234567890n] });
	await client.get(job.id);
	assert.deepEqual(requests, [
		`/v1/jobs {"type":"t","batch":${id},"depends_on":{"jobs":[${id},5]},"payload":{"batch":"5"}}`,
		`/v1/jobs/${id} `,
	]);
	await assert.rejects(client.get(2 ** 53), /invalid ID/);
});

it("accepts and sends the short forms of unique and catchUp", async (t) => {
	const bodies: string[] = [];
	const server = http.createServer(async (req, res) => {
		bodies.push(Buffer.concat(await req.toArray()).toString());
		res.setHeader("content-type", "application/json");
		res.end(`{"id":1}`);
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	const client = new Client({ addrs: `127.0.0.1:${(server.address() as AddressInfo).port}` });
	t.after(() => {
		client.close();
		server.close();
	});
	await client.submit({ type: "t", unique: true });
	await client.schedules.put("s", { expressions: "@daily", catchUp: "all", template: { type: "t", unique: true } });
	assert.deepEqual(bodies, [
		`{"type":"t","unique":true}`,
		`{"expressions":"@daily","catch_up":"all","template":{"type":"t","unique":true}}`,
	]);
});

it("throws instead of returning the missing result of a trimmed job", async (t) => {
	const server = http.createServer((_, response) => {
		response.writeHead(200, { "content-type": "application/json", connection: "close" });
		response.end(`{"id":1,"state":"completed","trimmed":true}`);
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	t.after(() => server.close());
	const client = new Client({ addrs: `127.0.0.1:${(server.address() as AddressInfo).port}` });
	await assert.rejects(client.result(1), { code: "job_trimmed" });
});
