import { readFileSync } from "node:fs";

import type { ConnectOptions } from "./client/transport.js";

/**
 * Fills in omitted connection options from the CLI's environment variables. Throws if
 * ORRERY_CA_FILE or ORRERY_TOKEN_FILE names an unreadable file, or if the token file is invalid.
 */
export function withEnvironment<T extends ConnectOptions>(options: T): T {
	// The string "false" would disable the TLS check.
	if (typeof (options.insecure ?? false) !== "boolean") {
		throw new TypeError(`insecure has the type ${typeof options.insecure}; it must be true or false`);
	}
	const { env } = process;
	const ca = options.tls?.ca ?? readFileNamedBy("ORRERY_CA_FILE");
	return {
		...options,
		addrs: options.addrs ?? env["ORRERY_ADDR"],
		namespace: options.namespace ?? env["ORRERY_NAMESPACE"],
		token: options.token ?? readTokenFile() ?? env["ORRERY_TOKEN"]?.trim(),
		insecure: options.insecure ?? /^(1|t|true)$/i.test(env["ORRERY_INSECURE"] ?? ""),
		tls: ca ? { ...options.tls, ca } : options.tls,
	};
}

/** Returns the first token in ORRERY_TOKEN_FILE. Each line is blank, a # comment, `TOKEN` or `NAME: TOKEN`. */
function readTokenFile(): string | undefined {
	const text = readFileNamedBy("ORRERY_TOKEN_FILE");
	if (text === undefined) {
		return undefined;
	}
	const entry = text.split("\n").map((line) => line.trim()).find((line) => line !== "" && !line.startsWith("#"));
	const token = /^(?:[\w.-]+:\s*)?([^\s:]+)$/.exec(entry ?? "")?.[1];
	if (token === undefined) {
		throw new Error(`invalid token file ${process.env["ORRERY_TOKEN_FILE"]}: its first entry must have the form "TOKEN" or "NAME: TOKEN"`);
	}
	return token;
}

function readFileNamedBy(variable: string): string | undefined {
	const path = process.env[variable];
	try {
		return path ? readFileSync(path, "utf8") : undefined;
	} catch (cause) {
		throw new Error(`cannot read ${variable}: ${(cause as Error).message}`, { cause });
	}
}
