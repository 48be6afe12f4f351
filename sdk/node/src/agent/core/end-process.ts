import { writeSync } from "node:fs";
import { Worker } from "node:worker_threads";

/** How long a blocked stderr can delay the end of the process, in milliseconds. */
const writeTimeout = 50;

/**
 * Writes a message to stderr and ends the whole process, even if the application's thread is blocked.
 *
 * The write is synchronous, because an asynchronous write waits for the thread pool, which the stuck
 * handler may have filled. If the write blocks, a second thread kills the process.
 */
export async function endProcess(message: string): Promise<void> {
	try {
		const source = `setTimeout(require(${JSON.stringify(__filename)}).killProcess, ${writeTimeout})`;
		new Worker(source, { eval: true });
		writeSync(2, `orrery: ${message}\n`);
	} catch {
		// The process must end even if the message cannot be written.
	}
	await killProcess();
}

export async function killProcess(): Promise<void> {
	process.kill(process.pid, "SIGKILL");
	// Process 1 of a container cannot kill itself, but the inspector can interrupt its JavaScript.
	const session = new (await import("node:inspector")).Session();
	session.connectToMainThread();
	session.post("Runtime.evaluate", { expression: "process.exit(137)" });
}
