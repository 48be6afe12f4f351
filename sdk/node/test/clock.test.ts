import assert from "node:assert/strict";
import { it } from "node:test";

// These are not a part of what the package exports.
const importInternal = (name: string) => import(new URL(`../../dist/agent/${name}.js`, import.meta.url).href) as Promise<unknown>;
const { LeaseClock } = (await importInternal("clock")) as typeof import("../dist/agent/clock.js");
const { Lease } = (await importInternal("lease")) as typeof import("../dist/agent/lease.js");

it("counts the time for which the machine was suspended, and not what somebody does to the wall clock", () => {
	const at = { wall: 1000, monotonic: 50 };
	let suspended = 700; // before the agent was made
	const clock = new LeaseClock(() => ({ ...at }), () => suspended);
	assert.equal(clock.now(), 50);
	at.wall += 20_000; // suspended for 20 s: the monotonic clock stands still
	suspended += 20_000;
	assert.equal(clock.now(), 20_050);
	at.wall += 3_600_000; // somebody sets the clock
	assert.equal(clock.now(), 20_050);
	at.wall += 10;
	at.monotonic += 10;
	assert.equal(clock.now(), 20_060);
});

it("measures a lease from when the heartbeat was sent that was answered last", () => {
	const lease = new Lease();
	assert(!lease.valid(0, 0));
	lease.renew({ length: 15_000, margin: 3000, heartbeat: 5000 }, 100);
	assert.equal(lease.expiresAt(0), 12_100);
	assert.equal(lease.expiresAt(60_000), 57_100); // a job's own, when it is longer
	const [one, two] = [lease.recordHeartbeat(5000), lease.recordHeartbeat(10_000)];
	lease.handleAck(two);
	lease.handleAck(one); // late, and overtaken
	assert.equal(lease.expiresAt(0), 22_000);
	lease.updateTerms({ length: 2000, margin: 400, heartbeat: 700 }); // a shorter one counts from the next answer on
	assert.equal(lease.expiresAt(0), 22_000);
	lease.handleAck(lease.recordHeartbeat(30_000));
	assert.equal(lease.expiresAt(0), 31_600);
});
