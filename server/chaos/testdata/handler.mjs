// The Node.js handler of the chaos suite. sdk_case_test.go describes the payload and the records.
import { spawn, spawnSync } from "node:child_process";
import { appendFileSync, existsSync, statSync } from "node:fs";
import { setTimeout } from "node:timers/promises";

const interval = 50; // milliseconds between records
const childScript = `trap '' TERM INT HUP; while [ -e "$2" ]; do echo "$3 $BASHPID \${EPOCHREALTIME/[.,]/}" >>"$1"; sleep 0.1; done`;

export default async function handler({ payload: { behavior, records, hold, once }, fence, signal }) {
	const record = () => appendFileSync(records, `${fence} ${process.pid} ${Date.now()}000\n`);
	const hasRecords = () => statSync(records).size > 0;
	const childArguments = (script) => ["-c", script, "child", records, hold, fence];

	function held() {
		record();
		return existsSync(hold);
	}

	async function sleep(options = { signal }) {
		while (held()) await setTimeout(interval, undefined, options);
	}

	async function startChild({ detached }) {
		spawn("bash", childArguments(detached ? `(${childScript}) &` : childScript), { detached, stdio: "ignore" });
		while (!hasRecords()) await setTimeout(interval);
	}

	const behaviors = {
		async finish() {
			for (let i = 0; i < 10; i++) {
				record();
				await setTimeout(interval);
			}
		},
		sleep,
		"ignore-cancel": () => sleep({}),
		"busy-loop"() {
			while (held()) for (const end = performance.now() + interval; performance.now() < end; );
		},
		block() {
			while (held()) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, interval);
		},
		native: () => spawnSync("bash", childArguments(childScript)), // V8 cannot interrupt this call
		subprocess: () => startChild({ detached: false }).then(() => sleep()),
		daemon: () => startChild({ detached: true }).then(() => sleep()),
		exit: () => startChild({ detached: false }).then(() => process.exit(3)),
		segfault: () => startChild({ detached: true }).then(() => process.kill(process.pid, "SIGSEGV")).then(() => sleep()),
	};
	if (once && hasRecords()) return behaviors.finish();
	await behaviors[behavior]();
	if (once) throw new Error("the suite released the handler");
}
