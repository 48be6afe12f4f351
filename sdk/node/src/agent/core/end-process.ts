import { write } from "node:fs";

import { withTimeout } from "../../timers.js";

/** Writes a message to stderr and ends the whole process, even if the application's thread is blocked. */
export async function endProcess(message: string): Promise<void> {
	await withTimeout(50, new Promise((resolve) => write(2, `orrery: ${message}\n`, () => resolve())));
	process.kill(process.pid, "SIGKILL");
	// Process 1 of a container cannot kill itself, but the inspector can interrupt its JavaScript.
	const session = new (await import("node:inspector")).Session();
	session.connectToMainThread();
	session.post("Runtime.evaluate", { expression: "process.exit(137)" });
}
