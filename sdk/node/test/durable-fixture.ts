import { after } from "node:test";

import { Agent, type AgentOptions, type Handler, type JobOptions, type Middleware } from "@orrery-io/sdk";
import { startTestNode } from "@orrery-io/sdk/testing";

import { binary, until } from "./cluster.js";

/** Starts a node and an agent that runs any function as a job. Both stop when the file's tests have finished. */
export async function startFixture(options: AgentOptions, middleware: Middleware[] = []) {
	const node = await startTestNode({ binary: binary() });
	const { client } = node;
	const handlers: Handler<any>[] = [];
	const agent = new Agent({ addrs: node.addr, logger: { info() {}, warn() {} }, ...options });
	middleware.forEach((layer) => agent.use(layer));
	agent.handle("test", (job) => handlers[Number(job.metadata["handler"])]!(job));
	agent.handle("echo", (job) => job.payload);
	const running = agent.run({ handleSignals: false });
	after(async () => {
		void agent.close();
		await running;
		await node.stop();
	});

	async function submit<Payload>(
		handler: Handler<Payload>,
		fields: JobOptions & { payload?: Payload } = {},
	): Promise<string> {
		const metadata = { handler: String(handlers.push(handler) - 1) };
		return (await client.submit({ type: "test", metadata, retry: { initial: 10 }, ...fields })).id;
	}

	/** Resolves when the job is suspended. */
	const suspended = (id: string) =>
		until("the job is suspended", async () => (await client.get(id)).attempts?.at(-1)?.outcome === "suspended");

	async function logs(id: string): Promise<string[]> {
		const lines = [];
		for await (const { text } of client.logs(id)) {
			lines.push(text);
		}
		return lines;
	}

	return { addr: node.addr, client, submit, suspended, logs };
}
