// A build identifies a handler's code, so that a resumed job can detect a deployment.

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { getCallSites } from "node:util";

const hash = (file: string, source = ""): string =>
	createHash("sha256")
		.update(readFileSync(file.startsWith("file:") ? new URL(file) : file))
		.update(source)
		.digest("hex")
		.slice(0, 16);

/** Returns the build of a module handler, or undefined if its file cannot be read. */
export function buildOfModule(path: string): string | undefined {
	try {
		return hash(path);
	} catch {
		return undefined;
	}
}

/**
 * Returns the build of a function handler, or undefined if it is unknown. Call it directly from the method that
 * registers the handler. It covers the file that called that method, and the function, which may be in another file.
 */
export function buildOfFunction(handler: (...args: never[]) => unknown): string | undefined {
	try {
		return hash(getCallSites(3, { sourceMap: false })[2]!.scriptName, String(handler));
	} catch {
		return undefined;
	}
}
