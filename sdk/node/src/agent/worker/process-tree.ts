import { spawnSync } from "node:child_process";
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
 * A worker process, which leads its own session, and its descendants.
 *
 * On Linux, a descendant is recognized by its session, its parent or the marker in its environment.
 * Other Unix systems cover only the process group, and Windows only the descendants of a live worker.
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

	/** Sends SIGKILL to the processes, and reports whether any was alive. On Linux, the calling process is spared. */
	kill(): boolean {
		if (process.platform === "win32") {
			return spawnSync("taskkill", ["/pid", String(this.pid), "/t", "/f"], { windowsHide: true }).status === 0;
		}
		if (this.#startTime === undefined) {
			return sendKill(-this.pid);
		}
		const members = this.#members(this.#startTime).filter((pid) => pid !== process.pid);
		if (members.length > 0 && this.pid !== process.pid) {
			sendKill(-this.pid); // this also reaches processes that fork faster than /proc can be read
		}
		members.forEach(sendKill);
		return members.length > 0;
	}

	#members(since: number): number[] {
		const members = new Set<number>();
		const candidates = readdirSync("/proc")
			.flatMap((name) => (/^\d+$/.test(name) && readProcess(Number(name))) || [])
			.filter(({ startTime }) => startTime >= since)
			.sort((a, b) => a.startTime - b.startTime || a.pid - b.pid); // parents first
		for (const { pid, parent, session } of candidates) {
			if (this.#sessions.has(session) || members.has(parent) || readProcFile(pid, "environ").includes(`${markerVariable}=${this.marker}`)) {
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

/** Returns undefined if the process has exited or the system has no /proc. See proc(5) for the fields. */
function readProcess(pid: number): ProcessInfo | undefined {
	const stat = readProcFile(pid, "stat");
	const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
	const exited = stat === "" || (fields[0] === "Z" && fields[17] === "1"); // a zombie can have live threads
	return exited ? undefined : { pid, parent: Number(fields[1]), session: Number(fields[3]), startTime: Number(fields[19]) };
}

function readProcFile(pid: number, name: string): string {
	try {
		return readFileSync(`/proc/${pid}/${name}`, "utf8");
	} catch {
		return "";
	}
}
