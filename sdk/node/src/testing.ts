/**
 * Helpers for testing applications that use Orrery. They work with any test runner.
 *
 * @packageDocumentation
 */
export { runHandler, type HandlerRun, type RecordedStep, type RunHandlerOptions } from "./agent/run-handler.js";
