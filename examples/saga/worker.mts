// Runs the saga with a shop that only prints its requests.

import { Agent, JobError } from "@orrery-io/sdk";

import { fulfill, fulfillWith, refund, refundWith, release, releaseWith, type Shop } from "./saga.mts";

async function request(action: string, subject: string, key: string): Promise<string> {
	console.log(`${action} ${subject} (key ${key})`);
	return `${action}-${subject}`;
}

const shop: Shop = {
	charge: (order, key) => request("charge", order.id, key),
	refund: (payment, key) => request("refund", payment, key),
	reserve: (order, key) => request("reserve", order.id, key),
	release: (reservation, key) => request("release", reservation, key),
	async ship(order, key) {
		if (!order.address) {
			throw new JobError("the order has no address", { permanent: true });
		}
		return request("ship", order.id, key);
	},
};

await new Agent({ exitOnStuckHandler: true })
	.handle(fulfill, fulfillWith(shop))
	.handle(refund, refundWith(shop))
	.handle(release, releaseWith(shop))
	.run();
