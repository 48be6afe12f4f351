import assert from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";

import { Client } from "orrery";

import { kill, packageDir, start, startNode, until } from "./cluster.js";

interface Round {
	machines: number;
	missing: string[];
	load: number;
	busiest: string;
}

it("examples/node-collect gathers readings from all connected machines", async () => {
	const { addr } = await startNode();
	const client = new Client({ addrs: addr });
	const program = join(packageDir, "../../examples/node-collect/collect.js");
	const machine = (name: string) => start(process.execPath, [program], { ORRERY_ADDR: addr, MACHINE: name, EVERY: "1s" });
	const [, , third] = ["one", "two", "three"].map(machine);

	/**
	 * Waits until the latest completed "readings.sum" job reports readings from exactly `machines`
	 * machines, and returns that job's result.
	 */
	const round = async (machines: number): Promise<Round> => {
		let found: Round | undefined;
		await until(`a round covers ${machines} machines`, async () => {
			for await (const { result } of client.list<unknown, Round>({ type: "readings.sum", state: "completed", limit: 1 })) {
				found = result;
			}
			return found?.machines === machines;
		});
		return found!;
	};
	const all = await round(3);
	assert.deepEqual(all.missing, []);
	assert(["one", "two", "three"].includes(all.busiest) && all.load > 0);
	await kill(third!);
	assert.notEqual((await round(2)).busiest, "three");
	client.close();
});
