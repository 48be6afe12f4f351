import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { JobError } from "@orrery-io/sdk";
import { runHandler } from "@orrery-io/sdk/testing";

import { fulfillWith, refund, refundWith, release, releaseWith, type Shop } from "./saga.mts";

/** Runs an order in a shop whose services fail the given number of times. */
async function runOrder(failures: Partial<Record<keyof Shop, number>>, cancelAfter?: string, overrides?: Partial<Shop>) {
	const effects: string[] = [];
	const keys = new Set<string>();
	const service = (name: keyof Shop) => async (_: unknown, key: string) => {
		keys.add(key);
		if (failures[name]) {
			failures[name]--;
			throw new Error(`${name} is unavailable`);
		}
		effects.push(name);
		return name;
	};
	const shop = { charge: service("charge"), refund: service("refund"), reserve: service("reserve"), release: service("release"), ship: service("ship") };
	const children = [[refund, refundWith(shop)], [release, releaseWith(shop)]] as const;
	const order = { id: "A1", address: "1 Main St" };
	const { outcome, error } = await runHandler(fulfillWith({ ...shop, ...overrides }, "20ms"), order, { cancelAfter, children });
	return { outcome, error, effects, keys };
}

test("retries each step with its own key", async () => {
	const { outcome, effects, keys } = await runOrder({ charge: 4, ship: 4 });
	assert.deepEqual([outcome, effects, keys.size], ["completed", ["charge", "reserve", "ship"], 3]);
});

test("refunds an order that cannot be shipped", async () => {
	const ship = () => Promise.reject(new JobError("the order has no address", { permanent: true }));
	const { outcome, effects } = await runOrder({ refund: 1 }, undefined, { ship });
	assert.deepEqual([outcome, effects], ["failed", ["charge", "reserve", "release", "refund"]]);
});

test("undoes an order that is cancelled during packing", async () => {
	const { outcome, effects } = await runOrder({}, "5s");
	assert.deepEqual([outcome, effects], ["cancelled", ["charge", "reserve", "release", "refund"]]);
});

test("leaves the decision to an operator if the carrier keeps failing", async () => {
	const { error, effects } = await runOrder({ ship: Infinity });
	assert.deepEqual([error?.kind, effects], ["saga_undecided", ["charge", "reserve"]]);
});

test("leaves the decision to an operator if the carrier never responds", async () => {
	const { error, effects } = await runOrder({}, undefined, { ship: (_order, _key, signal) => sleep(60_000, "late", { signal }) });
	assert.deepEqual([error?.kind, effects], ["saga_undecided", ["charge", "reserve"]]);
});
