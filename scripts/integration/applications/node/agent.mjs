import { setTimeout as sleep } from "node:timers/promises";

import { Agent, Client } from "@orrery-io/sdk";

import handler from "./handler.mjs";

/** Returns the bookings that the catch block would compensate. */
async function saga(job) {
	const booked = [];
	const bookHotel = async () => booked.push(await job.step("hotel", () => sleep(500, "hotel")));
	try {
		await Promise.all([bookHotel(), job.step("car", () => Promise.reject(new Error("sold out")), { maxAttempts: 1 })]);
	} catch {
		return [...booked];
	}
}

await new Agent({ slots: 2, stopGrace: 200 })
	.handle("function", handler)
	.handle("module", new URL("./handler.mjs", import.meta.url))
	.handle("client", async (job) => (await new Client().submitAndWait(job.payload)).error.kind)
	.handle("saga", saga)
	.run();
