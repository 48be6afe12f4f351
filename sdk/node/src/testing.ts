/**
 * Helpers for testing applications that use Orrery. They work with any test runner.
 *
 * @packageDocumentation
 */
export { runHandler, type HandlerRun, type RecordedChild, type RecordedStep, type RunHandlerOptions } from "./agent/run-handler.js";
export { assertEnqueued, enqueuedJobs } from "./testing/enqueued.js";
export { startTestNode, type TestNode, type TestNodeOptions } from "./testing/node.js";
