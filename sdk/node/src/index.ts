/**
 * Node.js SDK for Orrery. Use {@link Client} to submit jobs and {@link Agent} to run them.
 *
 * @packageDocumentation
 */
import { provideRequire } from "./bundle.js";

const removeRequire = provideRequire(); // this file compiles to CommonJS, so the modules below load afterward

export { Client } from "./client/client.js";
export * as outbox from "./outbox.js";
export type { Abortable } from "./client/abort.js";
export type { CancelOptions, PutOptions, ReasonOptions, RetryOptions, UpdateOptions } from "./client/api.js";
export type { JobHandle, StoredResult, TaskJob } from "./client/job-handle.js";
export type { Artifacts, UploadOptions } from "./client/artifacts.js";
export type { Batches, FromAttempt } from "./client/batches.js";
export type { DeadLetterRetryOptions, DeadLetterSelection, DeadLetters, PurgeOptions } from "./client/dead-letters.js";
export type { QueueLimitChange, Queues, RetentionPolicy } from "./client/queues.js";
export type { RunFilter, Runs } from "./client/runs.js";
export type { MaintenanceOptions, MergePatch, ScheduleFilter, Schedules } from "./client/schedules.js";
export type { Twins } from "./client/twins.js";
export type { WorkflowSource, Workflows } from "./client/workflows.js";
export type { ClientOptions } from "./client/transport.js";
export type { ConnectOptions } from "./environment.js";
export type {
	BatchFilter,
	CallOptions,
	EventOptions,
	FindOptions,
	JobFilter,
	ListOptions,
	LogOptions,
	ReadOptions,
} from "./client/queries.js";
export { CallError, ItemsRejectedError, JobEndedError, OrreryError, RejectedError, type ErrorKind } from "./errors.js";
export type { AnyID, Duration, ID, Time } from "./scalars.js";
export { defineTask, type JobOptions, type Task, type TaskDefaults } from "./task.js";
export { App, type ScheduleChange, type ScheduleOptions } from "./app.js";
export {
	child,
	signal,
	timer,
	workflow,
	type Child,
	type ChildTarget,
	type RaceBranch,
	type SignalBranch,
	type TimerBranch,
	type WorkflowRef,
} from "./child.js";
export { PayloadError, type PayloadIssue, type Schema, type Serialized } from "./payload.js";
export { hasEnded } from "./types.js";
export type * from "./types.js";
export { Agent, type HandlerOptions, type ModuleLocation, type RunOptions } from "./agent/agent.js";
export { JobError, Snooze, StopError, type StopReason } from "./agent/outcomes.js";
export { RunningJob, type FailedJob, type JobDetails, type Level } from "./agent/host/job.js";
export type { Handler, HandlerOf, Middleware } from "./agent/host/handlers.js";
export { onError, onWorkerExit, useSentry } from "./agent/host/hooks.js";
export type { SagaOptions } from "./agent/steps/effect.js";
export { ChildError, JobCancelledError, NoSignalError, StepError } from "./agent/steps/errors.js";
export type {
	Cancellable,
	ChildResult,
	ChildStepOptions,
	CleanupOptions,
	MapOptions,
	RaceBranches,
	RaceOptions,
	Settled,
	StepContext,
	StepOptions,
	WaitOptions,
	Winner,
} from "./agent/steps/options.js";
export type { AgentHooks, AgentOptions } from "./agent/options.js";
export type { ResourceOptions } from "./agent/resources.js";
export type { Logger } from "./agent/logger.js";

removeRequire();
