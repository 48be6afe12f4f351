// Fulfills an order, and undoes the finished steps if a later one fails or the job is cancelled.

import { child, defineTask, type HandlerOf } from "@orrery-io/sdk";

export interface Order {
	id: string;
	address?: string;
}

/**
 * The services that an order uses. Each ignores a repeated request with the same idempotency key, and throws a permanent
 * JobError when it declines a request. After any other error, the request may have succeeded.
 */
export interface Shop {
	charge(order: Order, key: string): Promise<string>;
	refund(payment: string, key: string): Promise<unknown>;
	reserve(order: Order, key: string): Promise<string>;
	release(reservation: string, key: string): Promise<unknown>;
	ship(order: Order, key: string, signal: AbortSignal): Promise<string>;
}

export const fulfill = defineTask<Order, string>("order.fulfill");
export const refund = defineTask<{ payment: string }>("order.refund");
export const release = defineTask<{ reservation: string }>("order.release");

export function fulfillWith(shop: Shop, timeout = "30s"): HandlerOf<typeof fulfill> {
	return (job) =>
		job.saga("order", async () => {
			const order = job.payload;
			await job.step("charge", ({ key }) => shop.charge(order, key), {
				compensate: (payment) => child(refund, { payment }),
			});
			await job.step("reserve", ({ key }) => shop.reserve(order, key), {
				compensate: (reservation) => child(release, { reservation }),
			});
			await job.sleep("packing", "10s");
			return job.step("ship", ({ key, signal }) => shop.ship(order, key, signal), { timeout });
		});
}

export function refundWith(shop: Shop): HandlerOf<typeof refund> {
	return (job) => job.step("refund", ({ key }) => shop.refund(job.payload.payment, key));
}

export function releaseWith(shop: Shop): HandlerOf<typeof release> {
	return (job) => job.step("release", ({ key }) => shop.release(job.payload.reservation, key));
}
