// The entry file of a worker process's second thread. It kills the worker if the agent dies or stops
// renewing the lease, whatever the main thread is doing. It also forwards renewals and stop requests,
// because a blocked main thread cannot read its own pipe.

import { parentPort, workerData, type MessagePort } from "node:worker_threads";

import { LeaseClock } from "../clock.js";
import { watchdogInputFD, type LeaseDeadline, type ToHost, type WorkerConfig } from "../messages.js";
import { Peer, unbatched } from "../peer.js";
import { readPipe } from "./lines.js";
import { markerVariable, ProcessTree, sendKill } from "./process-tree.js";
import { SharedLease } from "./shared-lease.js";

export interface WatchdogConfig {
	port: MessagePort;
	cells: SharedLease["cells"];
}

/** The longest time between lease checks, in milliseconds. */
const checkInterval = 100;
/** Limits the search for descendants, because the main thread may keep starting new ones. */
const maxKillRounds = 3;

const { port, cells } = workerData as WatchdogConfig;
const tree = new ProcessTree(process.pid, process.env[markerVariable]!);
const sharedLease = new SharedLease(cells);
let clock: LeaseClock | undefined;
let renewal: (LeaseDeadline & { key: number }) | undefined;

const observer = new Peer<Pick<ToHost, "renew" | "stop">, ToHost>(
	{ renew: (key, lease) => (renewal = { key, ...lease }), stop() {} },
	unbatched((batch) => port.postMessage(batch)),
);

function checkLease(): void {
	const started = sharedLease.get();
	let delay = checkInterval;
	if (started) {
		const { key, abortAt, killAt } = renewal?.key === started.key ? renewal : started;
		const now = clock!.now();
		if (now >= killAt) {
			killWorker();
		} else if (now >= abortAt) {
			observer.notify("stop", key, "lease_lost", "");
		}
		delay = Math.min(delay, (now < abortAt ? abortAt : killAt) - now);
	}
	setTimeout(checkLease, delay);
}

function killWorker(): void {
	try {
		for (let round = 0; round < maxKillRounds && tree.kill(); round++);
	} finally {
		sendKill(-process.pid);
		sendKill(process.pid);
	}
}

readPipe(watchdogInputFD, (line) => {
	if (clock) {
		port.postMessage(line);
		observer.receive(line);
	} else {
		const config = JSON.parse(line) as WorkerConfig;
		clock = new LeaseClock(config.clockOrigin);
		parentPort!.postMessage(config);
		checkLease();
	}
}).on("close", killWorker);
