import { readFileSync } from "node:fs";

import type { ConnectOptions } from "./client/transport.js";

/** Fills in omitted connection options from the CLI's environment variables. Throws if one names an unreadable file. */
export function withEnvironment<T extends ConnectOptions>(options: T): T {
	const { env } = process;
	const ca = options.tls?.ca ?? readFileNamedBy("ORRERY_CA_FILE");
	return {
		...options,
		addrs: options.addrs ?? env["ORRERY_ADDR"],
		namespace: options.namespace ?? env["ORRERY_NAMESPACE"],
		token: options.token ?? (readFileNamedBy("ORRERY_TOKEN_FILE") ?? env["ORRERY_TOKEN"])?.trim(),
		insecure: options.insecure ?? /^(1|t|true)$/i.test(env["ORRERY_INSECURE"] ?? ""),
		tls: ca ? { ...options.tls, ca } : options.tls,
	};
}

function readFileNamedBy(variable: string): string | undefined {
	const path = process.env[variable];
	try {
		return path ? readFileSync(path, "utf8") : undefined;
	} catch (cause) {
		throw new Error(`cannot read ${variable}: ${(cause as Error).message}`, { cause });
	}
}
