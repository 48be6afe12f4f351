// Like CUDA, this module selects its devices once, and holds them until its process dies.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { onWorkerExit, type RunningJob } from "@orrery-io/sdk";

const file = (name: string) => join(process.env["DEVICE_DIR"]!, name);
const selected = process.env["GPUS"]!;

function isAlive(pid: number): boolean {
	try {
		return process.kill(pid, 0);
	} catch {
		return false;
	}
}

for (const device of selected.split(",").filter(Boolean)) {
	if (existsSync(file(device)) && isAlive(Number(readFileSync(file(device), "utf8")))) {
		throw new Error(`device ${device} is in use`);
	}
	writeFileSync(file(device), String(process.pid));
}
if (selected && existsSync(file("broken"))) {
	throw new Error("the driver is broken");
}
if (selected && existsSync(file("delay"))) {
	const delay = Number(readFileSync(file("delay"), "utf8"));
	writeFileSync(file("starting"), "");
	await sleep(delay);
}

onWorkerExit(() => sleep(50));

export default (job: RunningJob) => ({ ids: job.resources, selected, pid: process.pid });
