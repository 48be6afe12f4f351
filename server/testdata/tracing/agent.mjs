import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import { NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { Agent } from "orrery";
import { instrument } from "orrery/opentelemetry";

new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(new OTLPTraceExporter())] }).register();
instrument();

const agent = new Agent({ id: "node" });
agent.handle("ship", () => "shipped");
await agent.run();
