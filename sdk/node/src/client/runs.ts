import { requestBody } from "../encode.js";
import { checkAccepted } from "../errors.js";
import { rawID } from "../json.js";
import type { AnyID } from "../scalars.js";
import type {
	RetryRunRequest,
	RolloutTargets,
	Run,
	RunExplanation,
	RunItem,
	RunRequest,
	StartRunResult,
	VoteRequest,
} from "../types.js";
import { encodeData } from "../value.js";
import type { Abortable } from "./abort.js";
import { segment, type API, type ReasonOptions } from "./api.js";
import { filterQuery, type JobFilter, idList, type ListOptions, type OneOrMany, type ReadOptions } from "./queries.js";

/** Selects runs. A run must match every field that is set. */
export interface RunFilter extends Pick<JobFilter, "finishedAfter" | "finishedBefore"> {
	workflow?: string;
	state?: OneOrMany<Run["state"]>;
	tag?: OneOrMany<string>;
	/** The ID of the parent run. */
	parent?: AnyID;
}

const terminalStates: readonly Run["state"][] = ["completed", "failed", "cancelled", "timed_out"];

const path = (id: AnyID) => `/v1/runs/${rawID(id)}`;
const stepPath = (id: AnyID, step: string) => `${path(id)}/steps/${segment(step)}`;

/** Runs of workflows. Available as `client.runs`. */
export class Runs {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/** Starts a run of a workflow, and resolves when the run is stored durably. */
	async start(workflow: string, { signal, ...run }: RunRequest & Abortable = {}): Promise<Run> {
		return this.#api.post(`/v1/workflows/${segment(workflow)}/runs`, { signal }, requestBody("RunRequest", run));
	}

	/**
	 * Starts up to 1,000 runs independently, and returns their results in the same order.
	 *
	 * @throws `ItemsRejectedError` if some runs were rejected and the others were started.
	 */
	async startMany(workflow: string, runs: readonly RunRequest[], options: Abortable = {}): Promise<StartRunResult[]> {
		const body = requestBody("RunRequest", runs);
		const batchPath = `/v1/workflows/${segment(workflow)}/runs/batch`;
		const response = await this.#api.post<{ runs: StartRunResult[] }>(batchPath, options, body);
		checkAccepted(response.runs);
		return response.runs;
	}

	/** Returns the current state of a run. With `graph`, it includes the workflow's step graph. */
	async get<Output = unknown>(
		id: AnyID,
		{ graph, ...options }: ReadOptions & { graph?: boolean } = {},
	): Promise<Run<Output>> {
		return this.#api.get(path(id), options, { graph });
	}

	/** Resolves with the run when it has finished, even if it failed. To limit the wait, use `signal`. */
	async wait<Output = unknown>(id: AnyID, options: Abortable = {}): Promise<Run<Output>> {
		return this.#api.pollUntil<Run<Output>>(path(id), (run) => terminalStates.includes(run.state), options);
	}

	/** Yields the runs that match a filter, newest first. */
	async *list(filter: RunFilter & ListOptions = {}): AsyncGenerator<Run> {
		yield* this.#api.paginate<Run>("/v1/runs", "runs", filter, {
			...filterQuery(filter),
			parent: idList(filter.parent),
		});
	}

	/** Explains why a run has not finished. */
	async explain(id: AnyID, options: ReadOptions = {}): Promise<RunExplanation> {
		return this.#api.get(`${path(id)}/explain`, options);
	}

	/** Stops a run from starting new steps. Running jobs continue. */
	async pause(id: AnyID, options: ReasonOptions = {}): Promise<Run> {
		return this.#api.postReason(`${path(id)}/pause`, options);
	}

	/** Resumes a paused run. */
	async resume(id: AnyID, options: ReasonOptions = {}): Promise<Run> {
		return this.#api.postReason(`${path(id)}/resume`, options);
	}

	/** Cancels a run. Its cleanup steps may still be running when this resolves. */
	async cancel(id: AnyID, options: ReasonOptions = {}): Promise<Run> {
		return this.#api.postReason(`${path(id)}/cancel`, options);
	}

	/** Ends a run immediately, skipping its compensations and `finally` steps. It cannot be retried. */
	async terminate(id: AnyID, options: ReasonOptions = {}): Promise<Run> {
		return this.#api.postReason(`${path(id)}/terminate`, options);
	}

	/**
	 * Cancels a run if it is unfinished, and then compensates its completed steps. With `force`, it also
	 * rolls back the agents that a newer rollout with the same lock has changed.
	 */
	async rollBack(id: AnyID, options: ReasonOptions & { force?: boolean } = {}): Promise<Run> {
		const { reason, force, ...rest } = options;
		return this.#api.post(`${path(id)}/rollback`, rest, JSON.stringify({ reason, force }));
	}

	/** Approves a step that is waiting for approval. */
	async approve(id: AnyID, step: string, { signal, ...vote }: VoteRequest & Abortable = {}): Promise<Run> {
		return this.#api.post(`${stepPath(id, step)}/approve`, { signal }, requestBody("VoteRequest", vote));
	}

	/** Rejects a step that is waiting for approval. */
	async reject(id: AnyID, step: string, { signal, ...vote }: VoteRequest & Abortable = {}): Promise<Run> {
		return this.#api.post(`${stepPath(id, step)}/reject`, { signal }, requestBody("VoteRequest", vote));
	}

	/** Resumes a finished run from the point of failure, or from the step named by `from`. */
	async retry(id: AnyID, { signal, ...retry }: RetryRunRequest & Abortable = {}): Promise<Run> {
		return this.#api.post(`${path(id)}/retry`, { signal }, requestBody("RetryRunRequest", retry));
	}

	/** Sends a signal with a JSON payload. The run stores it until a step waits for that name. */
	async signal(id: AnyID, name: string, payload?: unknown, options: Abortable = {}): Promise<Run> {
		return this.#api.post(`${path(id)}/signals/${segment(name)}`, options, encodeData(payload));
	}

	/** Yields the items of a loop step that have started. */
	async *items(
		id: AnyID,
		step: string,
		filter: ListOptions & { state?: OneOrMany<RunItem["state"]> } = {},
	): AsyncGenerator<RunItem> {
		yield* this.#api.paginate<RunItem>(`${stepPath(id, step)}/items`, "items", filter, filterQuery(filter));
	}

	/** Returns the target agents of a rollout. `step` selects one of the run's `agents` steps. */
	async targets(id: AnyID, { step, ...options }: ReadOptions & { step?: string } = {}): Promise<RolloutTargets> {
		return this.#api.get(`${path(id)}/targets`, options, { step });
	}

	/** Deletes a finished run. */
	async delete(id: AnyID, options: Abortable = {}): Promise<void> {
		return this.#api.write("DELETE", path(id), options);
	}
}
