import { checkOptions } from "../check-options.js";
import { fieldPath, requestBody } from "../encode.js";
import { scheduleStatusFields } from "../requests_gen.js";
import type { Duration, Time } from "../scalars.js";
import type {
	BackfillRequest,
	BackfillResult,
	Job,
	MaintenanceResult,
	NextTicks,
	PauseRequest,
	Run,
	Schedule,
	ScheduleDefinition,
	SchedulePreview,
	SchedulePreviewRequest,
	Tick,
	TimelineRow,
} from "../types.js";
import type { Abortable } from "./abort.js";
import { segment, type API, type PutOptions, type ReasonOptions, type UpdateOptions } from "./api.js";
import { filterQuery, toQuery, type ListOptions, type OneOrMany, type ReadOptions } from "./queries.js";

/** Selects schedules. `type`, `queue` and `tag` refer to the job template. */
export interface ScheduleFilter {
	state?: OneOrMany<Schedule["state"] | "failing">;
	name?: OneOrMany<string>;
	host?: OneOrMany<string>;
	/** The start of the schedule's name. */
	prefix?: string;
	text?: string;
	type?: OneOrMany<string>;
	queue?: OneOrMany<string>;
	tag?: OneOrMany<string>;
}

/** Selects the schedules of a maintenance window. */
export interface MaintenanceOptions extends ScheduleFilter {
	/** Required to select all schedules without a filter. */
	all?: boolean;
	/** The name of the window. It suffices for resuming. */
	window?: string;
	dryRun?: boolean;
}

/** A JSON merge patch (RFC 7396): omitted fields are unchanged, and null removes a field. */
export type MergePatch<T> = T extends readonly unknown[] | Duration | Time | Uint8Array
	? T
	: T extends object
		? { [Key in keyof T]?: MergePatch<T[Key]> | null }
		: T;

const path = (name: string) => `/v1/schedules/${segment(name)}`;

/** Removes the read-only fields from a schedule that was fetched from the cluster. */
function withoutStatus(definition: object): object {
	if (!("revision" in definition)) {
		return definition;
	}
	return Object.fromEntries(Object.entries(definition).filter(([name]) => !scheduleStatusFields.has(name)));
}

/**
 * Encodes a definition for a PUT request. A fetched schedule keeps its revision, by which the node recognizes that the
 * template shows inherited options.
 */
function definitionBody(definition: object): string {
	const body = requestBody("ScheduleDefinition", withoutStatus(definition));
	const revision = "revision" in definition ? definition.revision : undefined;
	return revision === undefined || body === "{}" ? body : `{"revision":${Number(revision)},${body.slice(1)}`;
}

/** Recurring jobs and workflows. Available as `client.schedules`. */
export class Schedules {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/** Creates or replaces a schedule. The definition can be a fetched schedule. Sending it unchanged has no effect. */
	async put(name: string, definition: ScheduleDefinition, options: PutOptions = {}): Promise<Schedule> {
		return this.#api.upsert("PUT", path(name), options, { body: definitionBody(definition) });
	}

	/** Changes part of a definition. The fields listed in `replace` are replaced instead of merged. */
	async patch(
		name: string,
		patch: MergePatch<ScheduleDefinition>,
		{ replace, ...options }: UpdateOptions & { replace?: readonly string[] } = {},
	): Promise<Schedule> {
		return this.#api.update("PATCH", path(name), options, {
			query: toQuery({ replace: replace?.map((field) => fieldPath("ScheduleDefinition", field)) }),
			body: requestBody("ScheduleDefinition", patch),
		});
	}

	/** Returns a schedule by name. */
	async get(name: string, options: ReadOptions = {}): Promise<Schedule> {
		return this.#api.get(path(name), options);
	}

	/** Yields the schedules that match a filter. */
	async *list(filter: ScheduleFilter & ListOptions = {}): AsyncGenerator<Schedule> {
		yield* this.#api.paginate<Schedule>("/v1/schedules", "schedules", filter, filterQuery(filter));
	}

	/** Yields the matching schedules' ticks and results for the last 24 hours and the next 3, in 10-minute slots. */
	async *timeline(filter: ScheduleFilter & ListOptions = {}): AsyncGenerator<TimelineRow> {
		yield* this.#api.paginate<TimelineRow>("/v1/schedule-timeline", "schedules", filter, filterQuery(filter));
	}

	/** Deletes a schedule. */
	async delete(name: string, options: UpdateOptions = {}): Promise<void> {
		return this.#api.update("DELETE", path(name), options);
	}

	/** Submits a schedule's job or starts its workflow immediately, in addition to its regular ticks. */
	async run(name: string, options: ReasonOptions = {}): Promise<Job | Run> {
		return this.#api.postReason(`${path(name)}/run`, options);
	}

	/** Pauses a schedule. Without `for` or `until`, the pause lasts until you resume the schedule. */
	async pause(name: string, { signal, ifRevision, ...pause }: PauseRequest & UpdateOptions = {}): Promise<Schedule> {
		return this.#api.update(
			"POST",
			`${path(name)}/pause`,
			{ signal, ifRevision },
			{ body: requestBody("PauseRequest", pause) },
		);
	}

	/** Resumes a paused schedule. */
	async resume(name: string, options: UpdateOptions = {}): Promise<Schedule> {
		return this.#api.update("POST", `${path(name)}/resume`, options);
	}

	/** Starts a maintenance window for the matching schedules. Their existing pauses are unchanged. */
	async pauseMany(
		query: MaintenanceOptions,
		{ signal, ...pause }: PauseRequest & Abortable = {},
	): Promise<MaintenanceResult> {
		const content = { query: toQuery({ ...query }), body: requestBody("PauseRequest", pause) };
		return this.#api.write("POST", "/v1/schedules/pause", { signal }, content);
	}

	/** Ends the window that has the given name or filter. Schedules that have other pauses stay paused. */
	async resumeMany(query: MaintenanceOptions, options: Abortable = {}): Promise<MaintenanceResult> {
		return this.#api.write("POST", "/v1/schedules/resume", options, { query: toQuery({ ...query }) });
	}

	/** Runs the ticks of a past period. With `dryRun`, it only counts them. */
	async backfill(name: string, { signal, ...period }: BackfillRequest & Abortable): Promise<BackfillResult> {
		return this.#api.post(`${path(name)}/backfill`, { signal }, requestBody("BackfillRequest", period));
	}

	/** Returns a schedule's next `n` ticks after `from`, which defaults to now. */
	async next(
		name: string,
		{ n, from, ...options }: ReadOptions & { n?: number; from?: Time } = {},
	): Promise<NextTicks> {
		return this.#api.get(`${path(name)}/next`, options, { n, from });
	}

	/** Validates a definition and returns its next ticks, without storing it. */
	async preview(definition: SchedulePreviewRequest, options: Abortable = {}): Promise<SchedulePreview> {
		const body = requestBody("SchedulePreviewRequest", withoutStatus(definition));
		return this.#api.post("/v1/schedules/preview", options, body);
	}

	/** Yields a schedule's past ticks, newest first. */
	async *ticks(name: string, options: ListOptions = {}): AsyncGenerator<Tick> {
		checkOptions(options, ["limit", "pageSize", "linearizable", "signal"]);
		yield* this.#api.paginate<Tick>(`${path(name)}/ticks`, "ticks", options);
	}
}
