// This file exports the API's types under their public names. The types' fields are defined in the
// generated files, and use the HTTP API's names in camelCase.

import type { components as RequestComponents } from "./requests_gen.js";
import type { components as ResponseComponents } from "./responses_gen.js";
import type { ID } from "./scalars.js";

type Requests = RequestComponents["schemas"];
type Responses = ResponseComponents["schemas"];

/** A request to create a job. Only `type` is required. */
export interface Submission<Payload = unknown> extends Omit<Requests["Submission"], "payload"> {
	/** Any JSON value. */
	payload?: Payload;
}

/** The delays between attempts. The default is 1 s, 2 s, 4 s and so on, up to 10 minutes. */
export type Retry = Requests["RetryPolicy"];
/** Limits how many jobs with the same key run concurrently. */
export type Concurrency = Requests["Concurrency"];
/** Limits how often jobs with the same key start. */
export type Rate = Requests["Rate"];
/**
 * A policy for deduplicating jobs. With the empty policy `{}`, a new job is a duplicate if it has
 * the same payload as an unfinished job.
 */
export type Unique = Requests["UniquePolicy"];
/**
 * A request to create a batch. A batch is a group of jobs that are tracked together. It can have
 * callback jobs, which run when all of its jobs have finished.
 */
export type BatchDefinition = Requests["BatchDefinition"];
/** A request to create or replace a schedule. */
export type ScheduleDefinition = Requests["ScheduleDefinition"];

/** A stored job. */
export interface Job<Payload = unknown, Result = unknown> extends Omit<Responses["Job"], "payload" | "result"> {
	payload?: Payload;
	result?: Result;
}

export type State = Job["state"];

const terminalStates: readonly State[] = ["completed", "failed", "timed_out", "cancelled", "expired"];

/** Reports whether a state is terminal: the job will not run again unless it is retried. */
export const hasEnded = (state: State): boolean => terminalStates.includes(state);

/** One execution of a job on one agent. */
export type Attempt = Responses["Attempt"];
/** The error of an attempt or a job. */
export type Failure = Responses["Failure"];
export type Progress = Responses["Progress"];
export type Pause = Responses["Paused"];

/** The result for each job of a bulk submission, in order. */
export type BatchResult = Responses["BatchResult"];
export type BatchItem = Responses["BatchItem"];

export interface Batch extends Omit<Responses["CreatedBatch"], "jobIds"> {
	/** The IDs of the initial jobs, in order. Only `batches.create` returns them. */
	jobIds?: ID[];
}

export type BatchState = Batch["state"];
export type Schedule = Responses["Schedule"];

/** One execution of a workflow. Unlike a job, it has a `workflow` field. */
export interface Run<Output = unknown> extends Omit<Responses["Run"], "output"> {
	output?: Output;
}

/** The number of dead letters that match a filter, grouped by error. */
export type DeadLetterSummary = Omit<Responses["DeadLetters"], "jobs" | "nextCursor">;
/** The durable steps, waits and unread signals of a job. */
export type JobSteps = Responses["Steps"];

export type BackfillRequest = Requests["BackfillRequest"];
export type PauseRequest = Requests["PauseRequest"];
export type RetryRunRequest = Requests["RetryRunRequest"];
export type RunRequest = Requests["RunRequest"];
export type SchedulePreviewRequest = Requests["SchedulePreviewRequest"];
export type VoteRequest = Requests["VoteRequest"];
export type WatchTokenRequest = Requests["WatchTokenRequest"];

export type AgentActionResult = Responses["AgentActionResult"];
export type Artifact = Responses["Artifact"];
export type BackfillResult = Responses["BackfillResult"];
export type MaintenanceResult = Responses["MaintenanceResult"];
export type TimelineRow = Responses["TimelineRow"];
export type DeadLetterResult = Responses["DeadLetterResult"];
export type NextTicks = Responses["NextTicks"];
export type Queue = Responses["Queue"];
export type RolloutTargets = Responses["RolloutTargets"];
export type RunExplanation = Responses["RunExplanation"];
export type RunItem = Responses["RunItem"];
export type SchedulePreview = Responses["SchedulePreview"];
export type StartRunResult = Responses["StartRunResult"];
export type Tick = Responses["Tick"];
export type Twin = Responses["Twin"];
export type TwinSummary = Responses["TwinSummary"];
export type WatchToken = Responses["WatchToken"];
export type Workflow = Responses["Workflow"];
export type WorkflowDiff = Responses["WorkflowDiff"];
export type WorkflowPlan = Responses["WorkflowPlan"];
export type WorkflowValidation = Responses["WorkflowValidation"];
export type WorkflowVersion = Responses["WorkflowVersion"];
export type AgentInfo = Responses["Agent"];
/** An entry of the event feed. */
export type Event = Responses["Event"];

/** A log line of a job or a call. Only a job's lines have `attempt` and `fence`. */
export interface LogLine extends Omit<Responses["LogLine"], "attempt" | "fence"> {
	attempt?: number;
	fence?: ID;
}

/** One agent's response to a call. */
export type CallReply = Responses["CallReply"];
/** The summary at the end of a call. */
export type CallEnd = Omit<Responses["CallResult"], "replies">;

/** An error response (RFC 9457). Errors that the SDK creates itself have only some of the fields. */
export type Problem = Partial<Responses["Problem"]>;
/** A validation error for one field of a request. */
export type FieldError = Responses["FieldError"];

// The following types are written by hand, because the OpenAPI document has no schemas for the
// items of streams.

/**
 * One item in a call's response stream. Each item has exactly one field set, plus an optional
 * `agent` field.
 */
export interface CallPart {
	agent?: string;
	line?: LogLine;
	progress?: Progress;
	/** A chunk of JSON output. Binary output is in `dataBytes` instead. */
	data?: unknown;
	dataBytes?: Buffer;
	reply?: CallReply;
	end?: CallEnd;
}

/**
 * One item in the stream that `Client.watch` returns. Apart from the optional `attempt`, exactly
 * one of the fields below is set.
 */
export interface JobPart {
	attempt?: number;
	state?: Job["state"];
	line?: LogLine;
	progress?: Progress;
	/** A chunk of JSON output. Binary output is in `dataBytes` instead. */
	data?: unknown;
	dataBytes?: Buffer;
	/** The number of output bytes that were lost at this point in the stream. */
	missing?: number;
	/** The number of bytes at the end of the output so far that a retry replaces. */
	discard?: number;
	/** The job's outcome, which is the last part of the stream. */
	end?: { state: Job["state"]; error?: Failure };
}
