// Fulfills an order, and undoes the finished steps if a later one fails or the job is cancelled.

import { defineTask, type HandlerOf } from "@orrery-io/sdk";

export interface Order {
	id: string;
	address?: string;
}

/** The services that an order uses. Each ignores a repeated request with the same idempotency key. */
export interface Shop {
	charge(order: Order, key: string): Promise<string>;
	refund(payment: string, key: string): Promise<unknown>;
	reserve(order: Order, key: string): Promise<string>;
	release(reservation: string, key: string): Promise<unknown>;
	ship(order: Order, key: string, signal: AbortSignal): Promise<string>;
}

export const fulfill = defineTask<Order, string>("order.fulfill");

export function fulfillWith(shop: Shop, timeout = "30s"): HandlerOf<typeof fulfill> {
	return async (job) => {
		const order = job.payload;
		const compensations: (() => Promise<unknown>)[] = [];
		await job.allowCleanup();
		try {
			const payment = await job.step("charge", ({ key }) => shop.charge(order, key));
			compensations.push(() => job.step("refund", ({ key }) => shop.refund(payment, key)));

			const reservation = await job.step("reserve", ({ key }) => shop.reserve(order, key));
			compensations.push(() => job.step("release", ({ key }) => shop.release(reservation, key)));

			await job.sleep("packing", "10s");
			return await job.step("ship", ({ key, signal }) => shop.ship(order, key, signal), { timeout });
		} catch (error) {
			// Only a step's final failure or a cancellation arrives here. If one compensation fails, the
			// other still runs to its end. The shield keeps a late cancellation from interrupting them.
			const outcomes = await job.shield(() => Promise.allSettled(compensations.reverse().map((compensate) => compensate())));
			throw outcomes.find((outcome) => outcome.status === "rejected")?.reason ?? error;
		}
	};
}
