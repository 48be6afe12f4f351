// The entry file of a worker process's second thread. It forwards the core's messages to the main
// thread. It also kills the worker if the agent dies or stops renewing the lease, whatever the main
// thread is doing.

import { Socket } from "node:net";
import { parentPort, workerData, type MessagePort } from "node:worker_threads";

import { LeaseClock } from "../clock.js";
import { workerInputFD, type LeaseDeadline, type ToHost, type WorkerConfig } from "../messages.js";
import { Peer, unbatched } from "../peer.js";
import { readLines } from "./lines.js";
import { markerVariable, ProcessTree, sendKill } from "./process-tree.js";

export interface WatchdogConfig {
	port: MessagePort;
	/** The key of the latest assignment that finished without being stopped, in shared memory. */
	finishedKey: BigInt64Array;
}

/** Timers pause while the machine is suspended, so the lease is checked at least this often, in milliseconds. */
const checkInterval = 250;
/** Limits the search for descendants, because the main thread may keep starting new ones. */
const maxKillRounds = 3;

const { port, finishedKey } = workerData as WatchdogConfig;
const tree = new ProcessTree(process.pid, process.env[markerVariable]!);
let clock: LeaseClock | undefined;
let current: { key: number; lease: LeaseDeadline | undefined } | undefined;
let timer: NodeJS.Timeout | undefined;

const observer = new Peer<ToHost, ToHost>(
	{ run: (key, { lease }) => watch(key, lease), renew: watch, stop() {}, exit() {} },
	unbatched((batch) => port.postMessage(batch)),
);

function watch(key: number, lease: LeaseDeadline | undefined): void {
	current = { key, lease };
	if (!timer || (lease && lease.abortAt - clock!.now() < checkInterval)) {
		checkLease();
	}
}

function checkLease(): void {
	clearTimeout(timer);
	timer = undefined;
	if (!current?.lease || Atomics.load(finishedKey, 0) === BigInt(current.key)) {
		return;
	}
	const { abortAt, killAt } = current.lease;
	const now = clock!.now();
	if (now >= killAt) {
		killWorker();
	} else if (now >= abortAt) {
		observer.notify("stop", current.key, "lease_lost", "");
	}
	timer = setTimeout(checkLease, Math.min(checkInterval, (now < abortAt ? abortAt : killAt) - now));
}

function killWorker(): void {
	try {
		for (let round = 0; round < maxKillRounds && tree.kill(); round++);
	} finally {
		sendKill(-process.pid);
		sendKill(process.pid);
	}
}

const input = new Socket({ fd: workerInputFD, writable: false }).on("error", killWorker).on("end", killWorker);
readLines(input, (line) => {
	if (clock) {
		port.postMessage(line);
		observer.receive(line);
	} else {
		const config = JSON.parse(line) as WorkerConfig;
		clock = new LeaseClock(config.clockOrigin);
		parentPort!.postMessage(config);
	}
});
