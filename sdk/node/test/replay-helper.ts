// The command for TestHelperProcess in server/replaytest.
import { createInterface } from "node:readline";
import { runHandler } from "@orrery-io/sdk/testing";

import { jobType, runProgram, world, type Program } from "./replay-program.js";

interface Case {
	program: Program;
	signals: { name: string; payload: string; after_ms: number }[];
	cancel_after_ms?: number;
}

for await (const line of createInterface(process.stdin)) {
	const { program, signals, cancel_after_ms } = JSON.parse(line) as Case;
	const cancellation = new AbortController();
	world.removeAllListeners().on("cancel", () => cancellation.abort());
	const { outcome, result, error, undone, standing, unknown } = await runHandler(runProgram, program, {
		job: { maxAttempts: 3 },
		retry: { initial: 5 },
		children: [[jobType, runProgram]],
		signals: signals.map(({ name, payload, after_ms }) => ({ name, payload, after: after_ms })),
		cancelAfter: cancel_after_ms,
		signal: cancellation.signal,
	});
	console.log(JSON.stringify({ state: outcome, result, error, undone, standing, unknown }));
}
