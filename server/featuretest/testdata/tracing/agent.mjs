import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import { SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { Agent, Client, JobError } from "@orrery-io/sdk";
import { instrument } from "@orrery-io/sdk/opentelemetry";

const spanProcessors = [new SimpleSpanProcessor({ exporter: new OTLPTraceExporter() })];
context.setGlobalContextManager(new AsyncLocalStorageContextManager());
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }));
instrument();

const agent = new Agent({ id: "node" });
agent.handle("ship", () => "shipped");
agent.handle("node.leaf", (job) => {
	if (job.payload === "fail") throw new JobError("hunter2", { kind: "broken", permanent: true });
});
agent.handle("node.parent", async (job) => {
	const client = new Client();
	await client.submit({ type: "node.leaf", payload: "fail" });
	await client.submit({ type: "node.leaf", queue: "not valid" }).catch(() => {});
	await job.step("call", () => client.invoke("node.leaf", "ok"));
	await job.detach("child", "node.leaf", "ok");
	await job.sleep("sleep", "1h");
});
await agent.run();
