import { existsSync } from "node:fs";
import { join } from "node:path";
import { Worker, type MessagePort } from "node:worker_threads";

/** Returns the path of a file that runs as a thread or process. Throws if a bundler has left it behind. */
export function entryFile(name: "core/main" | "worker/main" | "worker/watchdog"): string {
	const path = typeof __dirname === "string" ? join(__dirname, `${name}.js`) : undefined;
	if (path === undefined || !existsSync(path)) {
		throw new Error(
			`cannot find the agent's file ${name}.js, probably because @orrery-io/sdk was bundled; mark the package as external, such as with --external:@orrery-io/sdk in esbuild or serverExternalPackages in Next.js`,
		);
	}
	return path;
}

/** Starts a thread that runs no user code, not even the modules that Node.js options preload. */
export function startThread(
	name: "core/main" | "worker/watchdog",
	workerData: object,
	transferList: MessagePort[],
): Worker {
	// Do not pipe the output of the thread, which would change how process.stderr handles errors.
	return new Worker(entryFile(name), {
		workerData,
		transferList,
		execArgv: [],
		// Under `node --watch`, the thread would post a message to its parent for each module that it loads.
		env: { ...process.env, NODE_OPTIONS: "", WATCH_REPORT_DEPENDENCIES: "" },
		stdout: true,
		stderr: true,
	});
}
