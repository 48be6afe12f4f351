import assert from "node:assert/strict";
import { it } from "node:test";
import { runInNewContext } from "node:vm";

import * as fc from "fast-check";
import { Client, defineTask, outbox } from "@orrery-io/sdk";
import { runHandler, type HandlerRun } from "@orrery-io/sdk/testing";

const { decodeFrame } = (await import(
	new URL("../../dist/agent/protocol.js", import.meta.url).href
)) as typeof import("../dist/agent/protocol.js");

class Point {
	x = 1;
}

class Money {
	#cents = 1;
	get cents() {
		return this.#cents;
	}
}

const rejected = Symbol("rejected");
const lossy = [
	NaN,
	-Infinity,
	1n,
	Symbol(),
	() => {},
	new Date(NaN),
	new Money(),
	new Error("e"),
	/a/,
	new URLSearchParams("a=1"),
	new Map([[1, 2]]),
	new Set([1]),
	new WeakMap(),
	[1].values(),
	Buffer.from("a"),
	new Float32Array(1),
	new ArrayBuffer(1),
];

/** A value and the form in which it must arrive. */
type Case = [sent: unknown, expected: unknown];

const conversions: Case[] = [
	[new Date(0), "1970-01-01T00:00:00.000Z"],
	[new Point(), { x: 1 }],
	[1234567890123456789n, 1234567890123456789n],
	[-(2n ** 63n), -(2n ** 63n)],
	[1234567890123456800n, 1234567890123456800n],
	[{ a: undefined, b: [undefined, -0] }, { b: [null, 0] }],
	[runInNewContext("[{}]"), [{}]],
];

function combine(items: Case[], build: (values: unknown[]) => unknown): Case {
	const expected = items.map((item) => item[1]);
	return [build(items.map((item) => item[0])), expected.includes(rejected) ? rejected : build(expected)];
}

const text = fc.oneof(fc.string({ unit: "binary" }), fc.constantFrom("__proto__", "constructor", "\ud800"));
const number = fc
	.oneof(fc.double({ noNaN: true, noDefaultInfinity: true }), fc.bigInt(-(2n ** 64n), 2n ** 64n).map(Number))
	.map((n) => n + 0);
/** JavaScript writes an exponent from 1e21. */
const isLargeIntegerLiteral = (n: number) => Math.abs(n) >= 2 ** 53 && Math.abs(n) < 1e21;
const { value: cases } = fc.letrec<{ value: Case }>((tie) => ({
	value: fc.oneof(
		{ maxDepth: 3 },
		fc.oneof(text, fc.constantFrom(null, true, false)).map((value): Case => [value, value]),
		number.map((n): Case => [n, isLargeIntegerLiteral(n) ? BigInt(String(n)) : n]),
		fc.constantFrom(...conversions),
		fc.constantFrom(...lossy.map((value): Case => [value, rejected])),
		fc.array(tie("value"), { maxLength: 3 }).map((items) => combine(items, (values) => values)),
		fc.tuple(text, tie("value")).map(([key, item]) => combine([item], ([value]) => ({ [key]: value }))),
	),
}));

const resultOf = (run: HandlerRun) => (run.error ? assert.fail(run.error.message) : run.result);
const encode = (payload: unknown) => outbox.encode({ type: "t", payload });

const paths: Record<string, (value: unknown) => Promise<unknown>> = {
	"a payload": async (value) => decodeFrame(`[{"dispatch":${encode(value)}}]`)[0]!.dispatch!.payload,
	"a task's payload": async (value) => (await defineTask("t").submission(value)).payload,
	"a desired state": async (value) =>
		decodeFrame(`[{"twin":${encode(value).replace("payload", "desired")}}]`)[0]!.twin!.desired,
	"a result": async (value) => resultOf(await runHandler(() => value)),
	"a signal": async (payload) =>
		resultOf(await runHandler((job) => job.waitFor("w", "s"), null, { signals: [{ name: "s", payload }] })),
	"a step's result": async (value) => {
		const first = await runHandler((job) => job.step("s", () => value));
		const replay = await runHandler((job) => job.step("s", () => null), null, { steps: first.steps });
		assert.deepEqual(replay.result, resultOf(first));
		return replay.result;
	},
};

for (const [name, send] of Object.entries(paths)) {
	it(`delivers ${name} intact or rejects it`, async () => {
		const property = fc.asyncProperty(cases, async ([sent, expected]) => {
			assert.deepEqual(await send([sent]).catch(() => [rejected]), [expected]);
		});
		await fc.assert(property, { seed: 1, numRuns: 400 });
	});
}

it("sends no request with a value that JSON would change", async () => {
	const client = new Client({ addrs: "http://127.0.0.1:1", timeout: 100 });
	for (const v of [...lossy, Promise.resolve()]) {
		for (const send of [
			() => client.submit({ type: "t", payload: { v } }),
			() => client.signal(1, "s", { v }),
			() => client.invoke("t", { v }),
			() => client.call("t", null, { sentinel: { v } }).next(),
			() => client.twins.putDesired("a", { v }),
			() => client.runs.start("w", { input: { v } }),
			() => client.workflows.validate({ output: { v } }),
			() => client.workflows.validate("", { input: { v } }),
		]) {
			await assert.rejects(send, /TypeError: the field "v" is/);
		}
	}
});

it("describes a thrown object that has no JSON form", async () => {
	assert.match((await runHandler(() => Promise.reject({ status: 503, ids: new Set() }))).error!.message, /503/);
});
