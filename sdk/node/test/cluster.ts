import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { after } from "node:test";
import { fileURLToPath } from "node:url";

/** The folder of the package, whose tests are compiled into test/dist. */
export const packageDir = join(dirname(fileURLToPath(import.meta.url)), "../..");

const tempDir = mkdtempSync(join(tmpdir(), "orrery-node-sdk-"));
const children = new Set<ChildProcess>();

// Whatever ends the tests, nothing is left behind.
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));
process.on("SIGTERM", () => process.exit(1));

after(async () => {
	await Promise.all([...children].map((child) => kill(child)));
	rmSync(tempDir, { recursive: true, force: true, maxRetries: 5 });
});

let built: string | undefined;

/** The program under test: ORRERY_BINARY, or built from the tree. */
function binary(): string {
	built ??= process.env["ORRERY_BINARY"];
	if (!built) {
		built = join(tempDir, "orrery");
		const env = { ...process.env, CGO_ENABLED: "0" };
		execFileSync("go", ["build", "-trimpath", "-o", built, "."], { cwd: join(packageDir, "../.."), env, stdio: "inherit" });
	}
	return built;
}

/** Kills a process that a test has started, and waits for its end. */
export async function kill(child: ChildProcess, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
	children.delete(child);
	if (child.exitCode === null && child.signalCode === null) {
		const end = once(child, "exit");
		child.kill(signal);
		await end;
	}
}

/** Starts a program that is killed when the tests have ended. */
export function start(command: string, args: readonly string[], env: Record<string, string> = {}): ChildProcess {
	const child = spawn(command, args, { env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
	children.add(child);
	return child;
}

/** A real node. */
export interface Node {
	addr: string;
	child: ChildProcess;
	data: string;
}

let nodes = 0;

/** Starts a node and resolves when it is ready. With `old` it is the same one again, after its end. */
export async function startNode(args: readonly string[] = [], old?: Node): Promise<Node> {
	const data = old?.data ?? join(tempDir, `data-${++nodes}`);
	const http = old ? new URL(old.addr).host : "127.0.0.1:0";
	const child = start(binary(), ["server", "--data", data, "--http", http, "--log-level", "warn", ...args]);
	const said: string[] = [];
	createInterface(child.stderr!).on("line", (line) => said.push(line));
	for await (const line of createInterface(child.stdout!)) {
		const addr = /^node ready at (\S+),/.exec(line)?.[1];
		if (addr) {
			child.stdout!.resume();
			return { addr, child, data };
		}
	}
	throw new Error(`the node did not start:\n${said.join("\n")}`);
}

/** Starts the nodes of a cluster. */
export async function startCluster(count: number): Promise<Node[]> {
	const key = join(tempDir, `cluster-${++nodes}.key`);
	run("cluster", "key", "--out", key);
	const ports = await freePorts(count);
	const others = ports.map((port) => `127.0.0.1:${port}`).join();
	return Promise.all(
		ports.map((port) =>
			startNode(["--cluster", `127.0.0.1:${port}`, "--cluster-key-file", key, "--bootstrap-expect", String(count), "--join", others]),
		),
	);
}

/** Ports of loopback that nobody listens on at the moment. */
async function freePorts(count: number): Promise<number[]> {
	const servers = await Promise.all(
		Array.from({ length: count }, async () => {
			const server = createServer();
			await once(server.listen(0, "127.0.0.1"), "listening");
			return server;
		}),
	);
	const ports = servers.map((server) => (server.address() as AddressInfo).port);
	await Promise.all(servers.map((server) => once(server.close(), "close")));
	return ports;
}

/** Runs a command of the program, and returns what it prints. */
export function run(...args: string[]): string {
	return execFileSync(binary(), args, { encoding: "utf8" });
}

/** Resolves once the condition holds. It asks often and gives up after a minute. */
export async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
	const end = performance.now() + 60_000;
	while (!(await condition())) {
		if (performance.now() > end) {
			throw new Error(`not within a minute: ${what}`);
		}
		await new Promise((resolve) => setTimeout(resolve, 10));
	}
}
