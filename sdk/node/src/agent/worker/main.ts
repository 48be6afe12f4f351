// The entry file of a worker process, which runs module handlers.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { MessageChannel } from "node:worker_threads";

import { buildOfModule } from "../build.js";
import { createLeaseClock } from "../clock.js";
import { startThread } from "../entry-files.js";
import { compose, loadMiddleware, loadModule, type Handler } from "../host/handlers.js";
import { runExitHooks } from "../host/hooks.js";
import { Host } from "../host/host.js";
import { workerInputFD, workerOutputFD, type Modules, type WorkerConfig } from "../messages.js";
import { outcomeFromError } from "../outcomes.js";
import { loggable } from "../secrets.js";
import { readPipe } from "./lines.js";
import { SharedLease } from "./shared-lease.js";
import { StartGate } from "./start-gate.js";
import type { WatchdogConfig } from "./watchdog.js";

async function main(): Promise<void> {
	// systemd and nodemon signal every process of a service. The agent drains, and then ends its workers.
	for (const signal of ["SIGTERM", "SIGINT", "SIGUSR2"]) {
		process.on(signal, () => {});
	}

	const { port1: port, port2 } = new MessageChannel();
	const sharedLease = new SharedLease();
	const gate = new StartGate();
	const watchdog = startThread(
		"worker/watchdog",
		{ port: port2, cells: sharedLease.cells, gateCell: gate.cell } satisfies WatchdogConfig,
		[port2],
	);
	const [{ modules, clockOrigin, maxMemory = Infinity }] = (await once(watchdog, "message")) as [WorkerConfig];

	let exiting: Promise<void> | undefined;
	const host: Host = new Host({
		clock: createLeaseClock(clockOrigin),
		port,
		write,
		onExit(awaitKill) {
			exiting ??= exit(host, awaitKill);
		},
		onStart(key, lease) {
			gate.enter(key);
			if (lease) {
				sharedLease.set(key, lease);
			}
		},
		onFinished({ outcome, stopped, abandoned }) {
			// After an interrupted handler, the lease stays set, so that the watchdog ends this process even if the agent is paused.
			if (!stopped && !abandoned) {
				sharedLease.clear();
			}
			if (outcome && maxMemory < Infinity && process.memoryUsage.rss() > maxMemory) {
				host.core.notify("exhausted");
			}
		},
	});

	reportExits(host, gate);
	try {
		await loadHandlers(host, modules);
	} catch (error) {
		reportCrash(host, error);
		console.error((error as Error).cause ?? error);
		process.exit(1);
	}

	// The promise may belong to an earlier job, so its rejection must not fail the current one.
	process.on("unhandledRejection", (error) =>
		console.error("orrery: unhandled promise rejection; check for a missing await:", loggable(error)),
	);

	readPipe(workerInputFD, (batch) => host.receive(batch));
	host.core.notify("ready");
}

/** Blocks while the pipe is full, so no message is lost if the handler then crashes. */
function write(batch: string): void {
	try {
		writeFileSync(workerOutputFD, `${batch}\n`);
	} catch {
		// The agent has died. Leave the watchdog time to kill the descendants of this process.
		waitForKill();
		process.exit(1);
	}
}

/** Blocks the thread for up to ten seconds, by waiting on a cell that nothing ever changes. */
function waitForKill(): void {
	Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10_000);
}

async function exit(host: Host, awaitKill: boolean): Promise<void> {
	await runExitHooks();
	if (awaitKill) {
		// This listener runs after those of logging libraries. Exiting would orphan the handler's
		// subprocesses, and the agent cannot find every orphan.
		process.on("exit", () => {
			host.core.notify("flushed");
			waitForKill();
		});
	}
	process.exit(0);
}

/** Reports why the process exits, and which handler it started last. */
function reportExits(host: Host, gate: StartGate): void {
	process.on("uncaughtExceptionMonitor", (error) => {
		if (process.listenerCount("uncaughtException") === 0) {
			reportCrash(host, error);
			if (loggable(error) !== error) {
				console.error(loggable(error));
				process.exit(1); // before Node.js prints the message, which may contain a secret
			}
		}
	});
	process.on("exit", () => {
		const lastStarted = gate.close();
		if (lastStarted !== undefined) {
			host.core.notify("closed", lastStarted);
		}
	});
}

function reportCrash(host: Host, error: unknown): void {
	const { message, stack = "" } = outcomeFromError(error, undefined)!.error!;
	host.core.notify("crashing", message, stack);
}

async function loadHandlers(host: Host, modules: Modules): Promise<void> {
	const middleware = await loadMiddleware(modules.middleware);
	for (const { type, path, needsParse } of modules.handlers) {
		host.builds.set(type, buildOfModule(path));
		const { default: handler, parse } = await loadModule<Handler>(path);
		if ((needsParse || parse !== undefined) && typeof parse !== "function") {
			throw new Error(
				`the module ${path} must export a function named parse to validate the payloads of ${type}, because functions cannot be passed to a worker process`,
			);
		}
		host.handlers.set(type, compose(handler, parse, middleware));
	}
}

void main();
