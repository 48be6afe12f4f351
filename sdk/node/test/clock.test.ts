import assert from "node:assert/strict";
import { it } from "node:test";

// Import these modules by path, because the package does not export them.
const importInternal = (name: string) =>
	import(new URL(`../../dist/agent/${name}.js`, import.meta.url).href) as Promise<unknown>;
const { MonotonicClock, UptimeClock } = (await importInternal("clock")) as typeof import("../dist/agent/clock.js");
const { Lease } = (await importInternal("core/lease")) as typeof import("../dist/agent/core/lease.js");

it("counts suspended time but ignores changes to the wall clock", () => {
	const at = { wall: 1000, monotonic: 50 };
	let suspended = 700; // time suspended before the clock was created
	const clock = new MonotonicClock(
		undefined,
		() => ({ ...at }),
		() => suspended,
	);
	assert.equal(clock.now(), 50);
	at.wall += 20_000; // a 20 s suspend, during which the monotonic clock pauses
	suspended += 20_000;
	assert.equal(clock.now(), 20_050);
	at.wall += 3_600_000; // the wall clock is set forward
	assert.equal(clock.now(), 20_050);
	at.wall += 10;
	at.monotonic += 10;
	assert.equal(clock.now(), 20_060);
});

it("follows the wall clock on Bun and Deno only as far as the uptime confirms", () => {
	const at = { wall: 900_000, sinceBoot: 5000 };
	const agent = new UptimeClock(undefined, () => at);
	function advance(wall: number, sinceBoot: number): number {
		at.wall += wall;
		at.sinceBoot += sinceBoot;
		assert.equal(new UptimeClock(agent.origin, () => at).now(), agent.now(), "a new worker shows the same time");
		return agent.now();
	}
	assert.equal(advance(300, 0), 5300);
	assert.equal(advance(20_000, 20_000), 25_300); // a suspend
	assert.equal(advance(3_600_000, 0), 26_000); // the wall clock is set forward
	assert.equal(advance(-7_200_000, 10_000), 34_000); // and back
});

it("measures the lease from when the last acknowledged heartbeat was sent", () => {
	const lease = new Lease();
	assert(!lease.valid(0, 0));
	lease.renew({ length: 15_000, margin: 3000, heartbeat: 5000 }, 100);
	assert.equal(lease.expiresAt(0), 12_100);
	assert.equal(lease.expiresAt(60_000), 57_100); // a longer per-job lease takes precedence
	const [one, two] = [lease.recordHeartbeat(5000), lease.recordHeartbeat(10_000)];
	lease.handleAck(two);
	lease.handleAck(one); // an out-of-order acknowledgment has no effect
	assert.equal(lease.expiresAt(0), 22_000);
	lease.updateTerms({ length: 2000, margin: 400, heartbeat: 700 }); // the shorter lease takes effect only after the next heartbeat is acknowledged
	assert.equal(lease.expiresAt(0), 22_000);
	lease.handleAck(lease.recordHeartbeat(30_000));
	assert.equal(lease.expiresAt(0), 31_600);
});
