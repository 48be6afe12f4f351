// The entry file of a worker process's second thread. It kills the worker if the agent dies or stops
// renewing the lease, whatever the main thread is doing. It also forwards renewals and stop requests,
// because a blocked main thread cannot read its own pipe.

import { writeFileSync } from "node:fs";
import { parentPort, workerData, type MessagePort } from "node:worker_threads";

import { createLeaseClock, type LeaseClock } from "../clock.js";
import {
	watchdogInputFD,
	workerOutputFD,
	type FromWorker,
	type LeaseDeadline,
	type ToHost,
	type ToWatchdog,
	type WorkerConfig,
} from "../messages.js";
import { Peer, unbatched } from "../peer.js";
import { readPipe } from "./lines.js";
import { markerVariable, ProcessTree, sendKill } from "./process-tree.js";
import { SharedLease } from "./shared-lease.js";
import { StartGate } from "./start-gate.js";

export interface WatchdogConfig {
	port: MessagePort;
	cells: SharedLease["cells"];
	gateCell: StartGate["cell"];
}

/** The longest time between lease checks, in milliseconds. */
const checkInterval = 100;
/** Limits the search for descendants, because the main thread may keep starting new ones. */
const maxKillRounds = 3;

const { port, cells, gateCell } = workerData as WatchdogConfig;
const tree = new ProcessTree(process.pid, process.env[markerVariable]!);
const sharedLease = new SharedLease(cells);
const gate = new StartGate(gateCell);
let clock: LeaseClock | undefined;
let renewal: (LeaseDeadline & { key: number }) | undefined;

const host = new Peer<object, ToHost>(
	{},
	unbatched((batch) => port.postMessage(batch)),
);
const core: Peer<ToWatchdog, FromWorker> = new Peer<ToWatchdog, FromWorker>(
	{
		renew(key, lease) {
			renewal = { key, ...lease };
			host.notify("renew", key, lease);
		},
		stop: (...args) => host.notify("stop", ...args),
		checkStarted(key) {
			const lastStarted = gate.close(key);
			if (lastStarted !== undefined) {
				core.notify("closed", lastStarted);
			}
		},
	},
	unbatched(writeToCore),
);

function writeToCore(batch: string): void {
	try {
		writeFileSync(workerOutputFD, `${batch}\n`);
	} catch {
		killWorker(); // the agent has died
	}
}

function checkLease(): void {
	const started = sharedLease.get();
	let delay = checkInterval;
	if (started) {
		const { key, abortAt, killAt } = renewal?.key === started.key ? renewal : started;
		const now = clock!.now();
		if (now >= killAt) {
			killWorker();
		} else if (now >= abortAt) {
			host.notify("stop", key, "lease_lost", "");
		}
		const nextDeadline = now < abortAt ? abortAt : killAt;
		delay = Math.min(delay, nextDeadline - now);
	}
	setTimeout(checkLease, delay);
}

function killWorker(): void {
	try {
		for (let round = 0; round < maxKillRounds; round++) {
			const foundProcess = tree.kill();
			if (!foundProcess) {
				break;
			}
		}
	} finally {
		sendKill(-process.pid);
		sendKill(process.pid);
	}
}

readPipe(watchdogInputFD, (line) => {
	if (clock) {
		core.receive(line);
	} else {
		const config = JSON.parse(line) as WorkerConfig;
		clock = createLeaseClock(config.clockOrigin);
		parentPort!.postMessage(config);
		checkLease();
	}
}).on("close", killWorker);
