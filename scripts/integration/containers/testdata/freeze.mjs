// Usage: node freeze.mjs ARGUMENT SECONDS
// Stops the node that has the command-line argument, and lets it continue later.
import assert from "node:assert";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";

const [argument, seconds] = process.argv.slice(2);

function isNode(pid) {
	try {
		const argv = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
		return argv[1] === "server" && argv.includes(argument);
	} catch {
		return false; // not a process, or one that has exited
	}
}

const pids = readdirSync("/proc").filter(isNode);
assert.equal(pids.length, 1);
process.kill(pids[0], "SIGSTOP");
await setTimeout(seconds * 1000);
const status = readFileSync(`/proc/${pids[0]}/status`, "utf8");
process.kill(pids[0], "SIGCONT");
assert.match(status, /State:\sT/);
