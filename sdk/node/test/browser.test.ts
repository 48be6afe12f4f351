// Tests the connection faults that a real node cannot produce on demand. httpapi/dashboard/test/watch.js
// tests the same module in Chromium, against a cluster.

import assert from "node:assert/strict";
import { it } from "node:test";

import { watch, WatchTokenError } from "orrery/browser";

const message = (id: number, event: string, data: object) =>
	`id: ${id}\nevent: ${event}\ndata: ${JSON.stringify(data)}\n\n`;
const hang = (signal: AbortSignal) =>
	new Promise<Response>((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));

async function* byteByByte(text: string) {
	for (const byte of Buffer.from(text)) yield Uint8Array.of(byte);
}

it("resumes after a truncated event, a 502 and a frozen node, until the token is rejected", async (t) => {
	const responses = [
		new Response(
			byteByByte(
				": keepalive\n\n" +
					message(1, "output", { data: "世界: \u2028" }) +
					message(2, "output", { data: "cut" }).slice(0, -1),
			),
		),
		new Response("Bad Gateway", { status: 502 }),
		undefined,
		new Response(message(2, "output", { data_bytes: "AP8=" })),
		new Response("", { status: 401 }),
	];
	const fetched = t.mock.method(
		globalThis,
		"fetch",
		async (_: unknown, init?: RequestInit) => responses.shift() ?? hang(init!.signal!),
	);
	t.mock.timers.enable({ apis: ["setTimeout"] });
	const clock = setInterval(() => t.mock.timers.tick(1000), 1);
	t.after(() => clearInterval(clock));
	const seen: unknown[] = [];
	await assert.rejects(async () => {
		for await (const event of watch({ addrs: ["a", "b/"], token: "T" }))
			seen.push(event.type === "output" ? event.data : event.type);
	}, WatchTokenError);
	assert.deepEqual(seen, [
		"世界: \u2028",
		"reconnecting",
		"reconnecting",
		"reconnecting",
		Uint8Array.of(0, 255),
		"reconnecting",
	]);
	const urls = fetched.mock.calls.map((call) => String(call.arguments[0]).replace("/v1/watch?token=T", ""));
	assert.deepEqual(urls, ["a", "b&after=1", "a&after=1", "b&after=1", "a&after=2"]);
});

it("throws the reason of an aborted signal", async (t) => {
	t.mock.method(globalThis, "fetch", (_: unknown, init?: RequestInit) => hang(init!.signal!));
	const controller = new AbortController();
	const next = watch({ addrs: "a", token: "T", signal: controller.signal }).next();
	controller.abort(new Error("left the page"));
	await assert.rejects(next, /left the page/);
});
