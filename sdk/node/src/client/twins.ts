import type { AgentActionResult, Twin, TwinSummary } from "../types.js";
import { encodeData } from "../value.js";
import type { Abortable } from "./abort.js";
import { segment, type API, type PutOptions } from "./api.js";
import { filterQuery, toQuery, type ListOptions, type ReadOptions } from "./queries.js";

const path = (agent: string) => `/v1/agents/${segment(agent)}/twin`;

/** Agents' desired and reported state. Available as `client.twins`. */
export class Twins {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/** Returns an agent's twin, including the difference between its two states. */
	async get(agent: string, options: ReadOptions = {}): Promise<Twin> {
		return this.#api.get(path(agent), options);
	}

	/** Yields a summary of each twin. With `differs`, it omits twins that have reached their desired state. */
	async *list(filter: ListOptions & { differs?: boolean } = {}): AsyncGenerator<TwinSummary> {
		yield* this.#api.paginate<TwinSummary>("/v1/twins", "twins", filter, filterQuery(filter));
	}

	/** Replaces the desired state. An offline agent receives it when it connects. */
	async putDesired(agent: string, state: object, options: PutOptions = {}): Promise<Twin> {
		return this.#api.upsert("PUT", `${path(agent)}/desired`, options, { body: encodeData(state) });
	}

	/** Merges a patch into the desired state. Omitted fields are unchanged, and null removes a field. */
	async patchDesired(agent: string, patch: object, options: PutOptions = {}): Promise<Twin> {
		return this.#api.upsert("PATCH", `${path(agent)}/desired`, options, { body: encodeData(patch) });
	}

	/** Replaces the reported state on behalf of an agent. */
	async putReported(agent: string, state: object, options: PutOptions = {}): Promise<Twin> {
		return this.#api.upsert("PUT", `${path(agent)}/reported`, options, { body: encodeData(state) });
	}

	/** Merges a patch into the reported state on behalf of an agent. */
	async patchReported(agent: string, patch: object, options: PutOptions = {}): Promise<Twin> {
		return this.#api.upsert("PATCH", `${path(agent)}/reported`, options, { body: encodeData(patch) });
	}

	/**
	 * Merges a patch into the desired state of every agent that matches a selector, such as "env=prod".
	 * With `dryRun`, it only lists the agents.
	 */
	async patchMany(
		selector: string,
		patch: object,
		{ dryRun, ...options }: Abortable & { dryRun?: boolean } = {},
	): Promise<AgentActionResult> {
		return this.#api.write("PATCH", "/v1/twins", options, {
			query: toQuery({ selector, dryRun }),
			body: encodeData(patch),
		});
	}

	/** Deletes both states. The agent's next report creates a new twin. */
	async delete(agent: string, options: Abortable = {}): Promise<void> {
		return this.#api.write("DELETE", path(agent), options);
	}
}
