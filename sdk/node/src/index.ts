/**
 * Node.js SDK for Orrery. Use {@link Client} to submit jobs and {@link Agent} to run them.
 *
 * @packageDocumentation
 */
export { Client, type Abortable, type FromAttempt } from "./client/client.js";
export type { ClientOptions, ConnectOptions } from "./client/transport.js";
export type { BatchFilter, CallOptions, EventOptions, JobFilter, ListOptions, LogOptions } from "./client/queries.js";
export { CallError, JobEndedError, OrreryError, type ErrorKind } from "./errors.js";
export type { AnyID, Duration, ID, Time } from "./scalars.js";
export { defineTask, type JobOptions, type Task, type TaskDefaults } from "./task.js";
export { PayloadError, type PayloadIssue, type Schema, type Serialized } from "./payload.js";
export { hasEnded } from "./types.js";
export type * from "./types.js";
export { Agent, type HandlerOptions, type ModuleLocation, type RunOptions } from "./agent/agent.js";
export { JobError, Snooze, StopError, type StopReason } from "./agent/outcomes.js";
export { RunningJob, type JobDetails, type Level } from "./agent/host/job.js";
export type { Handler, Middleware } from "./agent/host/handlers.js";
export { NoSignalError, StepError, type SleepOptions, type WaitOptions } from "./agent/host/steps.js";
export type { AgentHooks, AgentOptions } from "./agent/options.js";
export type { Logger } from "./agent/logger.js";
export { RejectedError } from "./errors.js";
