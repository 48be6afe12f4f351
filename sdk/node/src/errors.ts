import { shareIdentity } from "./identity.js";
import type { ID } from "./scalars.js";
import type { BatchItem, CallReply, CallEnd, FieldError, Job, Problem, StartRunResult } from "./types.js";

/** The category of an {@link OrreryError}. */
export type ErrorKind =
	| "invalid"
	| "unauthorized"
	| "forbidden"
	| "not_found"
	| "conflict"
	| "too_large"
	| "overloaded"
	/** The request had no effect, and you can retry it. */
	| "unavailable"
	/** The request may or may not have taken effect. */
	| "unknown"
	| "internal";

const errorKinds: Record<string, ErrorKind> = {
	unreachable: "unavailable",
	untrusted: "unavailable",
	no_response: "unknown",
	outcome_unknown: "unknown",
	bad_response: "internal",
	401: "unauthorized",
	403: "forbidden",
	404: "not_found",
	409: "conflict",
	412: "conflict",
	413: "too_large",
	429: "overloaded",
	502: "unavailable",
	503: "unavailable",
	504: "unavailable",
};

/** A failed request. Either a node returned an error, or no usable response arrived. */
export class OrreryError extends Error {
	override readonly name: string = "OrreryError";
	/** The HTTP status, or 0 if no response arrived. */
	readonly status: number;
	/**
	 * A stable, machine-readable error code, such as "job_not_found". The SDK itself uses these
	 * codes:
	 *
	 * - "unreachable": the client could not connect to a node.
	 * - "untrusted": the TLS handshake or certificate verification failed.
	 * - "outcome_unknown": a write may have taken effect. See {@link requestId}.
	 * - "no_response": the response to a read was lost, or a stream broke.
	 * - "proxy_error": a proxy responded instead of a node.
	 * - "bad_response": the response is not a valid Orrery response.
	 * - "checksum_mismatch": a downloaded artifact does not match its digest.
	 * - "wrong_job_type": the job of a handle belongs to another task.
	 */
	readonly code: string;
	/** A suggested fix, or "". */
	readonly hint: string;
	/** The ID of the conflicting job, if any. */
	readonly job: ID | undefined;
	/** The validation errors for individual fields. */
	readonly errors: readonly FieldError[];
	/** Milliseconds that the node asked the client to wait before retrying, or 0. */
	readonly retryAfter: number;
	/** The ID of the request whose outcome is unknown, if any. */
	readonly requestId: string | undefined;

	constructor(problem: Problem, options: { cause?: unknown; retryAfter?: number; requestId?: string } = {}) {
		if (problem.code === "idempotency_key_reused" && problem.hint) {
			problem = {
				...problem,
				hint: `${problem.hint}; metadata counts too, so an enqueue hook should put a request ID in correlationId, if it is unset`,
			};
		}

		super(formatProblem(problem), options.cause === undefined ? undefined : { cause: options.cause });
		this.status = problem.status ?? 0;
		this.code = problem.code ?? "";
		this.hint = problem.hint ?? "";
		this.job = problem.job;
		this.errors = problem.errors ?? [];
		this.retryAfter = options.retryAfter ?? 0;
		this.requestId = options.requestId;
	}

	/** The category of the error, derived from its code and status. */
	get kind(): ErrorKind {
		const isClientError = this.status >= 400 && this.status < 500;
		return errorKinds[this.code] ?? errorKinds[this.status] ?? (isClientError ? "invalid" : "internal");
	}

	/** Whether the request definitely did not reach a node. */
	get notSent(): boolean {
		return this.code === "unreachable" || this.code === "untrusted";
	}

	/** Whether the error is likely to be temporary. */
	get transient(): boolean {
		if (this.status === 0) {
			return this.notSent || this.kind === "unknown";
		}
		// schema_too_old has the status 503, but lasts until an hour after an upgrade.
		return [429, 502, 503, 504].includes(this.status) && this.code !== "schema_too_old";
	}
}

/** Formats a problem document, including its field errors and hint, as one line. */
function formatProblem(problem: Problem): string {
	let text = problem.detail ?? problem.title?.toLowerCase() ?? `the node returned HTTP ${problem.status}`;
	const unmentioned = (problem.errors ?? []).filter(({ detail }) => !text.includes(detail));
	if (unmentioned.length > 0) {
		const descriptions = unmentioned.map(({ pointer, detail }) => `${pointer.replace(/^[/?]+/, "")} ${detail}`.trim());
		text += `: ${descriptions.join("; ").replaceAll("?; ", "? ")}`;
	}
	return problem.hint ? `${text} (${problem.hint})` : text;
}

/** Thrown by `Client.result` when the job finished in a state other than "completed". */
export class JobEndedError extends Error {
	override readonly name = "JobEndedError";

	constructor(readonly job: Job) {
		const detail = job.error ? `: ${job.error.kind}: ${job.error.message}` : "";
		super(`job ${job.id} has no result because its state is ${job.state}${detail}`);
	}
}

/** The outcome of one job or run of a bulk request. */
type ItemOutcome = StartRunResult & Partial<BatchItem>;

/**
 * Thrown by `Client.submitBatch`, `Batches.add` and `Runs.startMany` if the cluster rejected some jobs or runs.
 * It has stored the others.
 */
export class ItemsRejectedError extends Error {
	override readonly name = "ItemsRejectedError";
	/** The outcome of every item, in order. A rejected item has a `problem`. */
	readonly items: readonly ItemOutcome[];

	constructor(items: readonly ItemOutcome[]) {
		const rejected = items.filter(({ problem }) => problem).length;
		const first = items.findIndex(({ problem }) => problem);
		const detail = formatProblem(items[first]!.problem!);
		super(`${rejected} of ${items.length} items were rejected, and the others were stored; item ${first}: ${detail}`);
		this.items = items;
	}
}

/** Throws if any item was rejected. */
export function checkAccepted(items: readonly ItemOutcome[]): void {
	if (items.some(({ problem }) => problem)) {
		throw new ItemsRejectedError(items);
	}
}

/** Thrown by `Client.invoke` when the handler did not complete or no agent replied. */
export class CallError extends Error {
	override readonly name = "CallError";

	constructor(
		readonly reply: CallReply | undefined,
		readonly end: CallEnd | undefined,
	) {
		const detail = reply?.error ? `${reply.error.kind}: ${reply.error.message}` : reply?.outcome;
		super(reply ? `agent ${reply.agent}: ${detail}` : `no agent replied (${end?.endReason})`);
	}
}

/** The error for when a node has rejected the agent and reconnecting will not help. */
export class RejectedError extends Error {
	override readonly name = "RejectedError";

	constructor(
		readonly addr: string,
		/** A machine-readable error code, such as "invalid_hello" or "invalid_token". */
		readonly code: string,
		/** The node's explanation. */
		readonly detail: string,
	) {
		super(`${addr} rejected the agent: ${detail} (${code})`);
	}
}

shareIdentity({ OrreryError, JobEndedError, ItemsRejectedError, CallError, RejectedError });
