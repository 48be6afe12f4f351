import { spawn, type ChildProcessWithoutNullStreams } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

import { checkOptions } from "../check-options.js";
import { onAbort } from "../client/abort.js";
import { Client } from "../client/client.js";
import { interception } from "../client/interception.js";

/** Options for {@link startTestNode}. */
export interface TestNodeOptions {
	/** The orrery executable. Defaults to the ORRERY_BINARY environment variable, then the @orrery-io/bin package, then "orrery" on the PATH. */
	binary?: string;
	/** Additional flags for `orrery server`. */
	args?: readonly string[];
	/** Aborts the startup. Defaults to a timeout of one minute. */
	signal?: AbortSignal;
}

/** A real node with a temporary data directory. It has no agents until you start one. */
export interface TestNode {
	/** The node's URL, for the `addrs` option of a Client or Agent. */
	readonly addr: string;
	/** A client for the default namespace. */
	readonly client: Client;
	/** Creates an empty namespace to isolate one test. Pass the result to `new Client` and `new Agent`. */
	createNamespace(): Promise<{ addrs: string; namespace: string }>;
	/** Kills the node and deletes its data. It is safe to call more than once. */
	stop: () => Promise<void>;
}

/** The number of characters of the node's log to include in a startup error. */
const maxLog = 8192;

/**
 * Starts a node on a free loopback port, and resolves when it accepts requests. The node does not keep
 * this process alive. It is stopped when this process exits, unless a signal kills the process.
 */
export async function startTestNode(options: TestNodeOptions = {}): Promise<TestNode> {
	checkOptions(options, ["binary", "args", "signal"]);
	const {
		binary = process.env["ORRERY_BINARY"] || packagedBinary() || "orrery",
		args = [],
		signal = AbortSignal.timeout(60_000),
	} = options;
	signal.throwIfAborted();

	const { child, stop } = spawnNode(binary, args);
	const addr = await readAddress(child, signal).catch(async (error) => {
		await stop();
		throw error;
	});
	for (const handle of [child, child.stdout as Socket, child.stderr as Socket]) {
		handle.unref();
	}

	interception.testNodes.add(addr);
	const client = new Client({ addrs: addr, namespace: "default", token: "" });
	const createNamespace = async () => {
		const namespace = `test-${randomBytes(6).toString("hex")}`;
		await client.request("PUT", `/v1/namespaces/${namespace}`, { body: {} });
		return { addrs: addr, namespace };
	};
	return { addr, client, createNamespace, stop };
}

/** Returns the binary from @orrery-io/bin, if installed. The package's wrapper command could not forward SIGKILL. */
function packagedBinary(): string | undefined {
	let entry: string;
	try {
		entry = require.resolve("@orrery-io/bin", { paths: [process.cwd(), __dirname] });
	} catch {
		return undefined;
	}
	return require(entry).binaryPath();
}

function spawnNode(binary: string, args: readonly string[]) {
	const dir = mkdtempSync(join(tmpdir(), "orrery-test-"));
	// The server reads its flags from ORRERY_ variables, which could make it join a real cluster.
	const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ORRERY_")));
	const keyFile = join(dir, "secrets.key");
	writeFileSync(keyFile, randomBytes(32).toString("base64"), { mode: 0o600 });

	const flags = ["--http", "127.0.0.1:0", "--data", join(dir, "data"), "--secrets-key-file", keyFile];
	const child = spawn(binary, ["server", ...flags, ...args], { env });

	const exited = new Promise((resolve) => child.once("exit", resolve).once("error", resolve));
	const destroy = () => {
		child.kill("SIGKILL");
		rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
	};
	process.once("exit", destroy);

	const stop = async () => {
		child.ref();
		child.kill("SIGKILL");
		await exited;
		process.off("exit", destroy);
		destroy();
	};
	return { child, stop };
}

function readAddress(child: ChildProcessWithoutNullStreams, signal: AbortSignal): Promise<string> {
	let log = "";
	let unsubscribe: () => void;
	child.stderr.on("data", (chunk) => (log = (log + chunk).slice(-maxLog)));

	return new Promise<string>((resolve, reject) => {
		unsubscribe = onAbort(signal, () => reject(signal.reason));
		child.once("error", (cause) => {
			const message = `cannot run ${child.spawnfile}: install @orrery-io/bin, add orrery to the PATH, or set ORRERY_BINARY`;
			reject(new Error(message, { cause }));
		});
		child.once("close", () => reject(new Error(`the node exited during startup:\n${log}`)));

		createInterface(child.stdout).on("line", (line) => {
			const addr = /^node ready at ([^\s,]+)/.exec(line)?.[1];
			if (addr) {
				resolve(addr);
			}
		});
	}).finally(() => unsubscribe());
}
