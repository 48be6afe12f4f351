// Tests the connection faults that a real node cannot produce on demand. httpapi/dashboard/test/watch.js
// tests the same module in Chromium, against a cluster.

import assert from "node:assert/strict";
import { it, type TestContext } from "node:test";

import { watch, WatchTokenError, type WatchOptions } from "@orrery-io/sdk/browser";

const message = (id: number | string, event: string, data: object) =>
	`id: ${id}\nevent: ${event}\ndata: ${JSON.stringify(data)}\n\n`;
const hang = (signal: AbortSignal) =>
	new Promise<Response>((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));

async function* byteByByte(text: string) {
	for (const byte of Buffer.from(text)) yield Uint8Array.of(byte);
}

function accelerateTime(t: TestContext) {
	t.mock.timers.enable({ apis: ["setTimeout"] });
	const clock = setInterval(() => t.mock.timers.tick(1000), 1);
	t.after(() => clearInterval(clock));
}

/** Returns the types of all events other than "reconnecting". */
async function eventTypes(token: WatchOptions["token"]) {
	const types = [];
	for await (const { type } of watch({ addrs: "a", token })) if (type !== "reconnecting") types.push(type);
	return types;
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
	accelerateTime(t);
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

it("keeps the events before the offset of a restart, across connections", async (t) => {
	const output = (id: string, data: string) => message(id, "output", { data });
	const streams = [
		output("1.4", "a") + output("2.4", "b") + output("2.8", "x"),
		message("3.0", "restart", { attempt: 2, offset: 4 }) + output("3.4", "x"),
		message("4.0", "restart", { attempt: 3 }) + message("4.8", "missing", { bytes: 8 }),
		output("4.12", "x") + message("5.0", "restart", { attempt: 4, offset: 4 }),
		output("5.4", "c") + message("end", "end", {}),
	];
	t.mock.method(globalThis, "fetch", async () => new Response(streams.shift()));
	accelerateTime(t);
	const parts = [];
	for await (const event of watch({ addrs: "a", token: "T" })) {
		if (event.type === "output") parts.push(event.data);
		if (event.type === "missing") parts.push("?");
		if (event.type === "restart") parts.length = event.keep;
	}
	assert.equal(parts.join(""), "ab?c");
});

it("reaches back over several attempts if a restart names one", async (t) => {
	const output = (id: string, data: string) => message(id, "output", { data });
	const state = { state: "scheduled", attempt: 3, suspended: true, signal: "approved" };
	const stream = [
		output("1.4", "a") + output("1.8", "x") + output("2.4", "x") + output("3.4", "x") + message("3.4", "state", state),
		message("4.0", "restart", { attempt: 1, offset: 4 }) + output("4.4", "b") + output("5.4", "x"),
		message("6.0", "restart", { attempt: 5 }) + output("6.4", "c") + message("end", "end", {}),
	];
	t.mock.method(globalThis, "fetch", async () => new Response(stream.join("")));
	const parts = [];
	const signals = [];
	for await (const event of watch({ addrs: "a", token: "T" })) {
		if (event.type === "output") parts.push(event.data);
		if (event.type === "restart") parts.length = event.keep;
		if (event.type === "state" && event.suspended) signals.push(event.signal);
	}
	assert.deepEqual([parts.join(""), signals], ["abc", ["approved"]]);
});

it("renews its token through an outage of the backend, and keeps its position", async (t) => {
	const gap = message(0, "missing", {});
	const streams = [
		gap + "event: error\ndata: {}\n\n",
		"",
		gap + message(1, "output", { data: 1 }),
		"",
		message(2, "end", {}),
	];
	const fetched = t.mock.method(globalThis, "fetch", async (_: unknown) => {
		const stream = streams.shift();
		return new Response(stream, { status: stream ? 200 : 401 });
	});
	const backend = [
		() => ({ token: "A" }),
		() => Promise.reject(new TypeError("offline")),
		() => new Promise<string>(() => {}),
		() => new Response("", { status: 502 }),
		() => "<h1>Bad Gateway</h1>",
		() => Response.json({ token: "B" }),
		() => new Response("C\n"),
	];
	accelerateTime(t);
	assert.deepEqual(await eventTypes(() => backend.shift()!()), ["missing", "output", "end"]);
	assert.deepEqual(
		fetched.mock.calls.map((call) => String(call.arguments[0]).split("?")[1]),
		["token=A", "token=A&after=0", "after=0&token=B", "after=1&token=B", "after=1&token=C"],
	);
});

for (const [name, token, error] of [
	["a 403", () => new Response("", { status: 403 }), /status 403/],
	["a login page", () => new Response("<form>"), /must return a watch token/],
	["only revoked tokens", () => "revoked", /gave up/],
	["a token that cannot resume", () => "other", /cannot resume/],
] as const) {
	it(`stops if the backend returns ${name}`, async (t) => {
		t.mock.method(globalThis, "fetch", async (url: unknown) =>
			String(url).endsWith("other")
				? Response.json({ code: "invalid_value" }, { status: 400 })
				: new Response("", { status: 401 }),
		);
		accelerateTime(t);
		await assert.rejects(eventTypes(token), { name: "WatchTokenError", message: error });
	});
}

it("throws the reason of an aborted signal", async (t) => {
	t.mock.method(globalThis, "fetch", (_: unknown, init?: RequestInit) => hang(init!.signal!));
	for (const token of ["T", () => new Promise<string>(() => {})]) {
		const controller = new AbortController();
		const next = watch({ addrs: "a", token, signal: controller.signal }).next();
		controller.abort(new Error("left the page"));
		await assert.rejects(next, /left the page/);
	}
});

it("keeps the digits of a large integer", async (t) => {
	const data = '[1234567890123456789,0.1234567890123456789,"1234567890123456789",10000000000000000,1e16]';
	const stream = `id: 1\nevent: output\ndata: {"data":${data}}\n\n${message("end", "end", {})}`;
	t.mock.method(globalThis, "fetch", async () => new Response(stream));
	const output: unknown[] = [];
	for await (const event of watch({ addrs: "a", token: "T" })) if (event.type === "output") output.push(event.data);
	assert.deepEqual(output, [[1234567890123456789n, 0.12345678901234568, "1234567890123456789", 10n ** 16n, 1e16]]);
});
