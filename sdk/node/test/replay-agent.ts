// The agent for TestAgentProcess in server/replaytest.
import { Agent } from "@orrery-io/sdk";

import { jobType, runProgram } from "./replay-program.js";

const agent = new Agent({
	addrs: process.env["ORRERY_ADDR"]!,
	id: process.env["ORRERY_AGENT_ID"]!,
	slots: Number(process.env["ORRERY_AGENT_SLOTS"]),
	logger: { info() {}, warn() {} },
});
agent.handle(jobType, runProgram);
await agent.run();
