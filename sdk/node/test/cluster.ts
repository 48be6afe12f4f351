import { execFile, execFileSync, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { after } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

/** The package's root directory. The compiled tests run from test/dist. */
export const packageDir = join(dirname(fileURLToPath(import.meta.url)), "../..");

const repositoryDir = join(packageDir, "../..");
const tempDir = mkdtempSync(join(tmpdir(), "orrery-node-sdk-"));
const children = new Set<ChildProcess>();

// Kill all child processes on exit, no matter how the tests end.
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));
process.on("SIGTERM", () => process.exit(1));

after(async () => {
	await Promise.all([...children].map((child) => kill(child)));
	rmSync(tempDir, { recursive: true, force: true, maxRetries: 5 });
});

// A synchronous call would block concurrent tests, whose requests would then time out.
const execute = promisify(execFile);

let built: string | undefined;

/**
 * Returns the path of the orrery binary. If ORRERY_BINARY is not set, the binary is built first.
 */
export function binary(): string {
	built ??= process.env["ORRERY_BINARY"];
	if (!built) {
		built = join(tempDir, "orrery");
		const env = { ...process.env, CGO_ENABLED: "0" };
		execFileSync("go", ["build", "-trimpath", "-o", built, "."], { cwd: repositoryDir, env, stdio: "inherit" });
	}
	return built;
}

/** Kills a child process and waits for it to exit. */
export async function kill(child: ChildProcess, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
	children.delete(child);
	if (child.exitCode === null && child.signalCode === null) {
		const end = once(child, "exit");
		child.kill(signal);
		await end;
	}
}

/** Starts a child process that is killed when the tests finish. */
export function start(command: string, args: readonly string[], env: Record<string, string> = {}): ChildProcess {
	const child = spawn(command, args, { env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
	children.add(child);
	return child;
}

/** A running node process. */
export interface Node {
	addr: string;
	child: ChildProcess;
	/** A temporary directory that holds the data of the node's cluster. Tests may add files to it. */
	dir: string;
	args: readonly string[];
}

/** Starts a cluster of `count` nodes and resolves when they are ready. */
export async function startCluster(count: number): Promise<Node[]> {
	const dir = mkdtempSync(join(tempDir, "cluster-"));
	const prebuilt = process.env["ORRERY_TEST_CLUSTER_PLAN"];
	const goArgs = prebuilt ? [] : ["run", "scripts/lib/cluster-plan.go"];
	const plan = await execute(prebuilt || "go", [...goArgs, binary(), dir, String(count)], {
		cwd: repositoryDir,
	});
	const nodes = plan.stdout
		.trimEnd()
		.split("\n")
		.map((line) => line.split("\t"));
	return Promise.all(nodes.map(([addr, ...args]) => launchNode({ addr: addr!, dir, args })));
}

/** Starts a cluster of one node and resolves when it is ready. */
export async function startNode(): Promise<Node> {
	return (await startCluster(1))[0]!;
}

/** Starts or restarts a node's process and resolves when the node is ready. */
export async function launchNode(node: Omit<Node, "child">): Promise<Node> {
	const child = start(binary(), node.args);
	const stderrLines: string[] = [];
	createInterface(child.stderr!).on("line", (line) => stderrLines.push(line));
	for await (const line of createInterface(child.stdout!)) {
		if (line.startsWith("node ready at ")) {
			child.stdout!.resume();
			return { ...node, child };
		}
	}
	throw new Error(`the node did not start:\n${stderrLines.join("\n")}`);
}

/** Runs an orrery command and returns its standard output. */
export async function run(...args: string[]): Promise<string> {
	return (await execute(binary(), args)).stdout;
}

/** Polls until `condition` is true. Throws after a minute. */
export async function until(description: string, condition: () => boolean | Promise<boolean>): Promise<void> {
	const end = performance.now() + 60_000;
	while (!(await condition())) {
		if (performance.now() > end) {
			throw new Error(`timed out after a minute waiting until ${description}`);
		}
		await new Promise((resolve) => setTimeout(resolve, 10));
	}
}
