import { readdirSync, readFileSync } from "node:fs";

/** The environment variable that marks a worker process and its descendants. */
export const markerVariable = "ORRERY_NODE_WORKER";

interface ProcessInfo {
	pid: number;
	parent: number;
	session: number;
	startTime: number;
}

/**
 * Finds and kills a worker process and its descendants. The worker must be a session leader.
 *
 * On Linux, a process belongs to the tree if its parent or session leader does, or if it has
 * inherited the worker's `markerVariable`. On other Unix systems, only the worker's process group is
 * killed.
 */
export class ProcessTree {
	readonly #sessions: Set<number>;
	readonly #startTime: number | undefined;

	constructor(
		private readonly pid: number,
		private readonly marker: string,
	) {
		this.#sessions = new Set([pid]);
		this.#startTime = readProcess(pid)?.startTime;
	}

	/**
	 * Sends SIGKILL to every process in the tree. Returns true if it found a live process, so call it
	 * until it returns false. On Linux, it never kills the calling process.
	 */
	kill(): boolean {
		if (this.#startTime === undefined) {
			return sendKill(-this.pid);
		}

		const members = this.#members(this.#startTime).filter((pid) => pid !== process.pid);
		if (members.length > 0 && this.pid !== process.pid) {
			sendKill(-this.pid); // killing the process group also catches children that were forked after the scan
		}
		members.forEach(sendKill);
		return members.length > 0;
	}

	/** Returns the PIDs in the tree. Processes that started before `since` are too old to be descendants. */
	#members(since: number): number[] {
		const members = new Set<number>();
		const candidates = readdirSync("/proc")
			.filter((name) => /^\d+$/.test(name))
			.flatMap((name) => readProcess(Number(name)) ?? [])
			.filter(({ startTime }) => startTime >= since)
			.sort((a, b) => a.startTime - b.startTime || a.pid - b.pid); // parents first

		for (const { pid, parent, session } of candidates) {
			const isMember =
				this.#sessions.has(session) ||
				members.has(parent) ||
				readProcFile(pid, "environ").includes(`${markerVariable}=${this.marker}`);
			if (isMember) {
				members.add(pid);
				if (session === pid) {
					this.#sessions.add(session);
				}
			}
		}
		return [...members];
	}
}

/** Sends SIGKILL to a process, or to a process group if `pid` is negative. Reports whether it was delivered. */
export function sendKill(pid: number): boolean {
	try {
		return process.kill(pid, "SIGKILL");
	} catch {
		return false;
	}
}

/** Parses /proc/PID/stat (see proc(5)). Returns undefined if the process has exited or /proc is missing. */
function readProcess(pid: number): ProcessInfo | undefined {
	const stat = readProcFile(pid, "stat");
	const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
	const state = fields[0];
	const threads = fields[17];

	// A zombie with more than one thread is still running.
	const exited = stat === "" || (state === "Z" && threads === "1");
	if (exited) {
		return undefined;
	}
	return { pid, parent: Number(fields[1]), session: Number(fields[3]), startTime: Number(fields[19]) };
}

function readProcFile(pid: number, name: string): string {
	try {
		return readFileSync(`/proc/${pid}/${name}`, "utf8");
	} catch {
		return "";
	}
}
