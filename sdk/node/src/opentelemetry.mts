// The ES module entry point re-exports the CommonJS build, so that each class exists only once.
export * from "./opentelemetry.js";
