import { types } from "node:util";

import { requestBody } from "../encode.js";
import type {
	RunRequest,
	Workflow,
	WorkflowDiff,
	WorkflowPlan,
	WorkflowValidation,
	WorkflowVersion,
} from "../types.js";
import { encodeData } from "../value.js";
import type { Abortable } from "./abort.js";
import { segment, type API, type PutOptions, type UpdateOptions } from "./api.js";
import { filterQuery, toQuery, type ListOptions, type ReadOptions } from "./queries.js";

/** A workflow definition, as YAML or JSON text, or as an object. */
export type WorkflowSource = string | Uint8Array | object;

const path = (name: string) => `/v1/workflows/${segment(name)}`;

function content(source: WorkflowSource) {
	const isText = typeof source === "string" || types.isUint8Array(source);
	return isText ? { body: source, headers: { "content-type": "application/yaml" } } : { body: encodeData(source) };
}

/** Workflow definitions and their versions. Available as `client.workflows`. */
export class Workflows {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/** Creates a workflow or adds a version. Existing runs keep their version. */
	async put(name: string, source: WorkflowSource, options: PutOptions = {}): Promise<Workflow> {
		return this.#api.upsert("PUT", path(name), options, content(source));
	}

	/**
	 * Checks a definition without storing it. It resolves even if the definition is invalid, so check
	 * `valid` and `problems`. With `input`, the result includes a plan.
	 */
	async validate(
		source: WorkflowSource,
		{ input, ...options }: Abortable & { input?: unknown } = {},
	): Promise<WorkflowValidation> {
		return this.#api.write("POST", "/v1/workflows/validate", options, {
			...content(source),
			query: toQuery({ input: encodeData(input) }),
		});
	}

	/** Returns a workflow. `version` defaults to the latest. */
	async get(name: string, { version, ...options }: ReadOptions & { version?: number } = {}): Promise<Workflow> {
		return this.#api.get(path(name), options, { version });
	}

	/** Yields all workflows, or those whose names start with `prefix`. */
	async *list(filter: ListOptions & { prefix?: string } = {}): AsyncGenerator<Workflow> {
		yield* this.#api.paginate<Workflow>("/v1/workflows", "workflows", filter, filterQuery(filter));
	}

	/** Returns the stored versions of a workflow. */
	async versions(name: string, options: ReadOptions = {}): Promise<WorkflowVersion[]> {
		return this.#api.all<WorkflowVersion>(`${path(name)}/versions`, "versions", options);
	}

	/** Compares two versions, by default the latest and the one before it. */
	async diff(
		name: string,
		{ from, to, ...options }: ReadOptions & { from?: number; to?: number } = {},
	): Promise<WorkflowDiff> {
		return this.#api.get(`${path(name)}/diff`, options, { from, to });
	}

	/** Returns the steps that a run would execute, without starting it. */
	async plan(name: string, { signal, ...run }: RunRequest & Abortable = {}): Promise<WorkflowPlan> {
		return this.#api.post(`${path(name)}/plan`, { signal }, requestBody("RunRequest", run));
	}

	/** Deletes a workflow and all its versions. If it has active runs, the error's kind is "conflict". */
	async delete(name: string, options: UpdateOptions = {}): Promise<void> {
		return this.#api.update("DELETE", path(name), options);
	}
}
