import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import type { HandlerSink, JobDetails } from "../dist/agent/host/job.js";

// Import the module by path, because the package does not export it.
const { RunningJob } = (await import(
	new URL("../../dist/agent/host/job.js", import.meta.url).href
)) as typeof import("../dist/agent/host/job.js");

function recordingJob(isCall: boolean): { lines: string[]; job: InstanceType<typeof RunningJob> } {
	const lines: string[] = [];
	const sink: Partial<HandlerSink> = {
		writeLogLine: (_level, text, continued) => void lines.push(continued ? `${text}…` : text),
		waitForLogSpace: async () => {},
	};
	return { lines, job: new RunningJob({ isCall } as JobDetails<unknown>, sink as HandlerSink) };
}

it("drops text only after repeated carriage returns, and never from a call", () => {
	for (const [line, logged] of Object.entries({
		"1%\r2%\r3%\r": "3%",
		"\r1%\r   \rskipped a.jpg": "skipped a.jpg",
		"status 200\r, retrying": "status 200\r, retrying",
	})) {
		for (const isCall of [false, true]) {
			const { job, lines } = recordingJob(isCall);
			const output = job.output("stdout");
			for (const character of `${line}\r\n`) {
				output.write(character);
			}
			job.log(`${line}\r\n`, "stderr");
			assert.deepEqual(lines, isCall ? [line, line] : [logged, logged]);
		}
	}
});

it("logs the latest state of a progress bar that stalls", async () => {
	const { job, lines } = recordingJob(false);
	const output = job.output("stderr");
	output.write("\r1%\r2%\r3%");
	while (lines.length === 0) {
		await sleep(50);
	}
	output.write("\r4%\r5%\nnext\n");
	assert.deepEqual(lines, ["3%…", "\r5%", "next"]);
});

it("keeps a nested progress bar on one line", () => {
	const { job, lines } = recordingJob(false);
	const output = job.output("stderr");
	for (const n of [1, 2, 3, 4]) {
		output.write(`\n\n\rinner ${n}\x1b[A\x1b[A`);
	}
	output.write("done\nplain\x1b[A\nnext\n");
	assert.deepEqual(lines, ["", "", "inner 4\x1b[A\x1b[Adone", "plain\x1b[A", "next"]);
});
