// An agent for the conformance tests. To test it, run `conformance -- node
// test/dist/conformance-agent.js`. With the argument "modules", its handlers run in worker processes.
import { Agent, defineTask } from "@orrery-io/sdk";

import { handlers } from "./conformance-handlers.js";

const agent = new Agent({
	exitOnStuckHandler: true,
	addrs: process.env["ORRERY_ADDR"],
	id: process.env["ORRERY_AGENT_ID"],
	slots: Number(process.env["ORRERY_AGENT_SLOTS"] ?? 1),
	resources: process.env["ORRERY_AGENT_GPUS"] ? { gpu: { units: 4, env: "ORRERY_AGENT_GPUS" } } : {},
	queues: [process.env["ORRERY_TEST_QUEUE"] ?? "default"],
	logger: { info: console.error, warn: console.error },
});

for (const [type, handler] of handlers) {
	const options = type === "conformance.pinned" ? { version: "1", pin: true } : {};
	agent.handle(
		type === "conformance.declared" ? defineTask<never>(type, { maxAttempts: 1, timeout: "30s" }) : type,
		process.argv[2] === "modules" ? new URL("./conformance-handlers.js", import.meta.url) : handler,
		options,
	);
}
agent.use(new URL("./outer-middleware.js", import.meta.url), new URL("./inner-middleware.js", import.meta.url));
agent.handleTwin((desired) => {
	if (typeof desired["fail"] === "string") {
		throw new Error(desired["fail"]);
	}
	return desired;
});

await agent.run();
