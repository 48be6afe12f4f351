import type { AnyID } from "./json.js";
import { rawID } from "./json.js";
import type { BatchDefinition, Duration, Rate, ScheduleDefinition, Submission } from "./types.js";

/** A length of time as the API reads it. */
export function formatDuration(d: Duration): string {
	if (typeof d === "string") {
		return d;
	}
	if (!(d >= 0 && d < Infinity)) {
		throw new RangeError(`${d} is not a number of milliseconds`);
	}
	return `${Math.ceil(d)}ms`;
}

const units: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** The milliseconds of a length of time; 0 for what can't be read, which the node refuses. */
export function toMilliseconds(d: Duration): number {
	if (typeof d === "number") {
		return d;
	}
	let sum = 0;
	for (const [, n, unit] of d.matchAll(/([0-9.]+)(ms|[smhd])/g)) {
		sum += Number(n) * units[unit!]!;
	}
	return sum;
}

const maybe = (d: Duration | undefined) => (d === undefined ? undefined : formatDuration(d));

/** The body of POST /v1/jobs. */
export function submissionBody(s: Submission): string {
	const { depends_on: dependsOn, batch, payload_bytes: bytes, ...rest } = s;
	const text = JSON.stringify({
		...rest,
		delay: maybe(s.delay),
		timeout: maybe(s.timeout),
		expires_in: maybe(s.expires_in),
		lease: maybe(s.lease),
		retention: maybe(s.retention),
		retry: s.retry && {
			...s.retry,
			initial: maybe(s.retry.initial),
			max: maybe(s.retry.max),
			delays: s.retry.delays?.map(formatDuration),
		},
		rate: s.rate?.map((r: Rate) => ({ ...r, per: maybe(r.per) })),
		unique: s.unique && { ...s.unique, period: maybe(s.unique.period) },
		debounce: s.debounce && { ...s.debounce, wait: maybe(s.debounce.wait), max_wait: maybe(s.debounce.max_wait) },
		collect: s.collect && { ...s.collect, wait: maybe(s.collect.wait) },
		payload_bytes: bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64"),
	});
	// Ids are numbers in JSON that a number of JavaScript may not hold.
	const more: string[] = [];
	if (dependsOn) {
		const { jobs, ...others } = Array.isArray(dependsOn) ? { jobs: dependsOn } : dependsOn;
		more.push(`"depends_on":${withFields(JSON.stringify(others), jobs ? [`"jobs":${rawIDs(jobs)}`] : [])}`);
	}
	if (batch !== undefined) {
		more.push(`"batch":${rawID(batch)}`);
	}
	return withFields(text, more);
}

const rawIDs = (ids: readonly AnyID[]) => `[${ids.map(rawID).join()}]`;

/** Adds fields to the text of an object. */
function withFields(object: string, fields: readonly string[]): string {
	if (fields.length === 0) {
		return object;
	}
	const inner = object.slice(1, -1);
	return `{${inner}${inner === "" ? "" : ","}${fields.join()}}`;
}

export const submissionsBody = (jobs: readonly Submission[]): string => `[${jobs.map(submissionBody).join()}]`;

/** The body of POST /v1/batches. */
export function batchBody(d: BatchDefinition): string {
	const { jobs, parent, on_success: success, on_failure: failure, on_complete: complete, ...rest } = d;
	const more: string[] = [];
	if (jobs) {
		more.push(`"jobs":${submissionsBody(jobs)}`);
	}
	if (parent !== undefined) {
		more.push(`"parent":${rawID(parent)}`);
	}
	for (const [name, job] of Object.entries({ on_success: success, on_failure: failure, on_complete: complete })) {
		if (job) {
			more.push(`"${name}":${submissionBody(job)}`);
		}
	}
	return withFields(JSON.stringify(rest), more);
}

/** The body of PUT /v1/schedules/{name}. */
export function scheduleBody(d: ScheduleDefinition): string {
	const { template, jitter, catch_up: catchUp, ...rest } = d;
	const text = JSON.stringify({
		...rest,
		jitter: maybe(jitter),
		catch_up: catchUp && { ...catchUp, window: maybe(catchUp.window) },
	});
	return withFields(text, [`"template":${submissionBody(template)}`]);
}
