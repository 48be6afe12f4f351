import type { AnyID, ID } from "./json.js";
import type { Problem } from "./errors.js";

// What the API reads and writes, with its own names: what docs and curl say is what stands here.

/** A length of time: milliseconds, or text such as "250ms", "1h30m" and "7d". */
export type Duration = number | string;

/** A point in time: RFC 3339 text, or a Date where one is given. */
export type Time = string | Date;

export type State =
	| "scheduled"
	| "pending"
	| "dispatched"
	| "running"
	| "completed"
	| "failed"
	| "timed_out"
	| "cancelled"
	| "expired";

const ended: readonly string[] = ["completed", "failed", "timed_out", "cancelled", "expired"];

/** Whether a job in this state goes on no more, unless somebody retries it. */
export const hasEnded = (state: State): boolean => ended.includes(state);

/** How long to wait between two attempts. Without one it is 1 s, 2 s, 4 s … up to 10 minutes. */
export interface Retry {
	backoff?: "exponential" | "linear" | "fixed" | "list";
	initial?: Duration;
	max?: Duration;
	/** Of "exponential"; 2 unless given. */
	multiplier?: number;
	/** Of "list": the last one is used again. */
	delays?: Duration[];
	/** Switches the jitter (±25 %) off. */
	no_jitter?: boolean;
}

/** How much runs at once of what names the same key. */
export interface Concurrency {
	key?: string;
	/** An expression that the node computes the key from. */
	key_from?: string;
	/** Left out, it is what is declared for the key. */
	limit?: number;
	units?: number;
	when_full?: "queue" | "drop" | "cancel_oldest" | "keep_newest";
}

/** How much starts per time of what names the same key. */
export interface Rate {
	key?: string;
	key_from?: string;
	n?: number;
	per?: Duration;
	burst?: number;
	units?: number;
	when_full?: "queue" | "drop";
}

/** Keeps a job from being there twice. `{}` is for the same payload, until the job has ended. */
export interface Unique {
	/** "payload", "queue", "tags", JSON pointers into the payload, or "type" for nothing else. */
	by?: string[];
	states?: State[];
	period?: Duration;
	on_conflict?: "return" | "reject" | "replace";
}

/** Asks for a job. Only `type` is required. */
export interface Submission<Payload = unknown> {
	/** Which handler executes it. */
	type: string;
	/** "default" unless given. */
	queue?: string;
	/** Any JSON value. */
	payload?: Payload;
	/** Raw bytes, in place of a payload. */
	payload_bytes?: Uint8Array;
	/** 0 to 9, higher first; 4 unless given. */
	priority?: number;
	run_at?: Time;
	delay?: Duration;
	/** Counts executions that failed or timed out; 5 unless given. */
	max_attempts?: number;
	retry?: Retry;
	/** Bounds one attempt. */
	timeout?: Duration;
	/** Ends the job as expired when it was not started by then. */
	expires_in?: Duration;
	/** How long an agent may be silent before its attempt counts as lost. */
	lease?: Duration;
	tags?: string[];
	metadata?: Record<string, string>;
	correlation_id?: string;
	traceparent?: string;
	/** Makes a repeated submission return the first job, for as long as that is kept. */
	idempotency_key?: string;
	retention?: Duration;
	concurrency?: Concurrency[];
	rate?: Rate[];
	/** The tenant that the job is for: those of a queue take turns. */
	fairness_key?: string;
	/** Which agents may have it: a selector. */
	requires?: string;
	/** Which of them gets it: "round_robin", "pack", "lowest GAUGE", "highest GAUGE", "spread LABEL" or "sticky KEY". */
	placement?: string;
	fairness_key_from?: string;
	unique?: Unique;
	/** Delays the job until nothing was submitted with its key for a while. */
	debounce?: { key?: string; wait: Duration; max_wait?: Duration };
	/** Makes one job of many submissions, whose payload is the list of theirs. */
	collect?: { key?: string; max?: number; wait: Duration };
	/** Has the job wait for the end of others. `items` are places in the same atomic batch. */
	depends_on?: AnyID[] | { jobs?: AnyID[]; items?: number[]; on_failure?: "fail" | "go_on" | "wait" };
	/** The batch that counts the job; it must be open. */
	batch?: AnyID;
}

/** Why an attempt, or a job, did not end well. */
export interface Failure {
	kind: string;
	message: string;
	stack?: string;
	exit_code?: number;
	permanent?: boolean;
}

export interface Progress {
	percent?: number;
	step?: number;
	steps?: number;
	message?: string;
	at?: string;
}

/** One execution of a job on one agent. */
export interface Attempt {
	number: number;
	fence: ID;
	agent: string;
	node?: string;
	dispatched_at: string;
	finished_at?: string;
	outcome?: "completed" | "failed" | "timed_out" | "lost" | "revoked" | "cancelled" | "snoozed";
	error?: Failure;
	logged?: boolean;
}

export interface Pause {
	at: string;
	by?: string;
	reason?: string;
	until?: string;
}

/** A job as it is recorded. */
export interface Job<Payload = unknown, Result = unknown> {
	id: ID;
	namespace?: string;
	type: string;
	queue: string;
	state: State;
	revision: number;
	payload?: Payload;
	payload_bytes?: Buffer;
	result?: Result;
	result_bytes?: Buffer;
	error?: Failure;
	error_group?: string;
	priority: number;
	max_attempts: number;
	/** Attempts that failed or timed out, whose agent vanished, and that were put off. */
	failures: number;
	lost: number;
	snoozed?: number;
	attempts?: Attempt[];
	attempts_dropped?: number;
	agent?: string;
	fence?: ID;
	progress?: Progress;
	created_at: string;
	ready_at?: string;
	started_at?: string;
	finished_at?: string;
	run_at?: string;
	expires_at?: string;
	timeout?: string;
	lease?: string;
	retention?: string;
	retry?: Retry;
	tags?: string[];
	metadata?: Record<string, string>;
	correlation_id?: string;
	traceparent?: string;
	idempotency_key?: string;
	concurrency?: Concurrency[];
	rate?: Rate[];
	fairness_key?: string;
	/** Which agents may have it: a selector. */
	requires?: string;
	unique?: Unique;
	debounce?: Submission["debounce"];
	collect?: Submission["collect"];
	depends_on?: { jobs?: ID[]; on_failure?: string };
	waiting_for?: ID[];
	collected?: { payloads: unknown[] };
	batch?: ID;
	callback_of?: ID;
	schedule?: string;
	tick?: string;
	checkpoint?: { fence: ID; at: string; bytes: number };
	cancel_requested?: boolean;
	cancel_reason?: string;
	paused?: Pause;
}

/** What became of each job of a batch, in order. */
export interface BatchResult {
	items: BatchItem[];
	accepted: number;
	refused: number;
}

export interface BatchItem {
	/** The HTTP status that the job alone would have had. */
	status: number;
	id?: ID;
	job?: Job;
	/** How the submission became a part of a job that was there. */
	joined?: string;
	/** Why the job was refused. */
	problem?: Problem;
}

/** Jobs that are counted together, and jobs that are made when all of them have ended. */
export interface BatchDefinition {
	description?: string;
	tags?: string[];
	metadata?: Record<string, string>;
	/** A batch that shall not end before this one. */
	parent?: AnyID;
	/** More jobs will be added: the batch does not end before it is closed. */
	open?: boolean;
	jobs?: Submission[];
	on_success?: Submission;
	on_failure?: Submission;
	on_complete?: Submission;
}

export type BatchState = "open" | "running" | "cancelling" | "succeeded" | "failed" | "cancelled";

export interface Batch {
	id: ID;
	namespace?: string;
	state: BatchState;
	description?: string;
	tags?: string[];
	metadata?: Record<string, string>;
	parent?: ID;
	/** Jobs by state. */
	jobs: Record<string, number>;
	progress: { total: number; ended: number; percent: number };
	/** The jobs that were made at its end. */
	callbacks?: { success?: ID; failure?: ID; complete?: ID };
	created_at: string;
	closed_at?: string;
	ended_at?: string;
	cancel_reason?: string;
	/** Of a batch that was just made: its first jobs, in their order. */
	job_ids?: ID[];
}

/** One entry of the feed of everything that happened. */
export interface Event {
	/** The place in the feed, the same on every node. */
	id: string;
	time: string;
	/** Such as "job.completed". */
	type: string;
	subject: { kind: string; namespace?: string; name?: string; id?: ID };
	job?: ID;
	job_type?: string;
	queue?: string;
	state?: State;
	fence?: ID;
	attempt?: number;
	agent?: string;
	detail?: string;
}

/** One line of a job's log, or of a call. */
export interface LogLine {
	attempt?: number;
	fence?: ID;
	seq: number;
	time: string;
	level: string;
	text: string;
	/** The text goes on in the next line of the same level. */
	more?: boolean;
	/** How many lines are missing right before this one, and about how long they were. */
	cut?: number;
	cut_bytes?: number;
}

/** What an agent has answered to a call. */
export interface CallAnswer {
	agent: string;
	outcome: "completed" | "failed" | "timed_out" | "cancelled";
	result?: unknown;
	result_bytes?: Buffer;
	error?: Failure;
	took_ms: number;
}

export interface CallEnd {
	ended: "answered" | "enough" | "sentinel" | "timeout" | "stalled";
	asked: number;
	/** The agents that have not answered. */
	silent?: string[];
}

/** One thing that comes while a call is answered; besides `agent` one field is set. */
export interface CallPart {
	agent?: string;
	line?: LogLine;
	progress?: Progress;
	/** A part of the answer, in JSON or raw bytes. */
	data?: unknown;
	data_bytes?: Buffer;
	answer?: CallAnswer;
	end?: CallEnd;
}

/** One thing that comes of a job that is watched. Besides `attempt` one field is there. */
export interface JobPart {
	attempt?: number;
	state?: Job["state"];
	line?: LogLine;
	progress?: Progress;
	/** A part of its output, in JSON or raw bytes. */
	data?: unknown;
	data_bytes?: Buffer;
	/** So many bytes of the output are missing here. */
	missing?: number;
}

/** What makes jobs by the clock. Expressions and the type of the template are required. */
export interface ScheduleDefinition {
	description?: string;
	/** Cron with 5 or 6 fields, "@daily" and the like, "@every 90s", "@at 2027-01-31T08:00:00Z". */
	expressions: string[];
	/** The IANA name of the zone in which they are read; UTC unless given. */
	timezone?: string;
	start?: Time;
	end?: Time;
	/** Takes dates and weekly windows out. */
	exclude?: string[];
	jitter?: Duration;
	/** What becomes of ticks that could not fire in their time. */
	catch_up?: { policy?: "last" | "none" | "all"; window?: Duration; max?: number };
	/** What a tick does while jobs of the schedule have not ended. */
	overlap?: "allow" | "skip" | "queue_one" | "cancel_running";
	/** Makes the schedule local: this agent executes the ticks, also without a connection. */
	agent?: string;
	/** The job that each tick makes. */
	template: Submission;
}

export interface Schedule {
	id: ID;
	name: string;
	state: "active" | "paused" | "ended";
	expressions: string[];
	timezone: string;
	/** When it fires, in plain words. */
	summary: string;
	/** What one should know before one relies on it. */
	warnings?: string[];
	next_at?: string;
	last_tick?: string;
	last_job?: ID;
	revision: number;
}

/** An agent as the cluster recorded it. */
export interface AgentInfo {
	id: string;
	name: string;
	group?: string;
	labels?: Record<string, string>;
	capabilities: { type: string; version?: string }[];
	queues: string[];
	slots: number;
	version?: string;
	status: "ready" | "draining" | "disconnected" | "lost" | "left";
	node?: string;
	connected_at: string;
	disconnected_at?: string;
	/** How busy it is right now; missing when it is not connected. */
	load?: { connected: boolean; held: number; waiting: number; credit: number; gauges?: Record<string, number> };
}
