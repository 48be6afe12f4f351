import { types } from "node:util";

import { unknownOption, warnAboutOptions } from "./check-options.js";
import { rawID } from "./json.js";
import { snakeCase } from "./names.js";
import { fieldKinds, type components } from "./requests_gen.js";
import type { AnyID, Duration } from "./scalars.js";
import { fromTemporalDuration, fromTemporalTime } from "./temporal.js";
import type { Retry, Submission } from "./types.js";
import { encodeData } from "./value.js";

/** Formats a duration for the API. Numbers are rounded up to whole milliseconds. */
export function formatDuration(duration: Duration): string {
	if (typeof duration === "string") {
		return duration;
	}

	const ms = fromTemporalDuration(duration);
	if (!(ms >= 0 && ms < Infinity)) {
		throw new RangeError(`invalid duration ${String(duration)}: use a finite, non-negative number of milliseconds`);
	}
	return `${Math.ceil(ms)}ms`;
}

/** Reports whether a string is a duration such as "90s" or "1h30m". */
export const isDuration = (text: string): boolean => /^(\d+(\.\d+)?(ms|[smhd]))+$/.test(text);

/** The pattern in `toMilliseconds` takes quadratic time on a run of digits, so longer strings are cut. */
const maxDurationLength = 256;

const units: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/**
 * Converts a duration to milliseconds. A string that cannot be parsed becomes 0. This function does
 * not validate the duration, but leaves that to the node.
 */
export function toMilliseconds(duration: Duration): number {
	if (typeof duration !== "string") {
		return fromTemporalDuration(duration);
	}

	let sum = 0;
	for (const [, amount, unit] of duration.slice(0, maxDurationLength).matchAll(/([0-9.]+)(ms|[smhd])/g)) {
		sum += Number(amount) * units[unit!]!;
	}
	return sum;
}

/**
 * Encodes a value as JSON, converting names, IDs, durations and binary data to the API's formats. `kind`
 * is the value's type: "id", "duration", "time", "bytes", or a key of `fieldKinds` such as "Submission". If
 * `kind` is "json", the value is not converted.
 *
 * JSON.stringify alone is not enough. The API expects each ID as a JSON integer, but an ID may be
 * too large for a JavaScript number.
 */
function encode(value: unknown, kind: string): string | undefined {
	if (kind === "json" || value === undefined || value === null) {
		return encodeData(value);
	}
	if (Array.isArray(value)) {
		// For dependsOn, an array of job IDs is shorthand for `{ jobs: [...] }`.
		return kind === "Dependencies"
			? encode({ jobs: value }, kind)
			: `[${value.map((item) => encode(item, kind)).join()}]`;
	}

	switch (kind) {
		case "duration":
			return JSON.stringify(formatDuration(value as Duration));
		case "time":
			return encodeData(fromTemporalTime(value));
		case "id":
			return rawID(value as AnyID);
		case "bytes": {
			const bytes = value as Uint8Array;
			return `"${Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64")}"`;
		}
	}

	if (typeof value !== "object") {
		return JSON.stringify(value); // a simple value given in place of an object, as in `unique: true`
	}

	return encodeObject(value, kind);
}

function encodeObject(value: object, kind: string): string {
	checkIsData(value, kind);
	if (kind === "RetryPolicy") {
		warnAboutUnusedRetryFields(value);
	}

	const kinds = fieldKinds[kind]!;
	const fields: string[] = [];
	for (const [name, field] of Object.entries(value)) {
		if (!Object.hasOwn(kinds, name)) {
			throw unknownOption(name, Object.keys(kinds));
		}
		checkFinite(name, field);
		if (name === "onFailure" && kinds[name] === "json") {
			checkIsJobType(field);
		}

		const listsOptions = name === "without" && Array.isArray(field);
		const json = encode(listsOptions ? field.map(snakeCase) : field, kinds[name]!);
		if (json !== undefined) {
			fields.push(`"${snakeCase(name)}":${json}`);
		}
	}
	return `{${fields.join()}}`;
}

const unusedRetryFields = new Map<Retry["backoff"], (keyof Retry)[]>([
	["linear", ["multiplier"]],
	["fixed", ["multiplier", "max"]],
	["list", ["multiplier", "max", "initial"]],
]);

/** The node accepts these fields, so a policy that was fetched from it may have them. */
function warnAboutUnusedRetryFields(retry: Retry): void {
	const unused = unusedRetryFields.get(retry.backoff)?.filter((name) => retry[name]) ?? [];
	warnAboutOptions(unused, `in a retry policy with ${retry.backoff} backoff`);
}

/** Throws RangeError for a value that JSON would encode as null, which selects a default or removes a value. */
export function checkFinite<T>(name: string, value: T): T {
	const isNumeric = typeof value === "number" || types.isDate(value);
	if (isNumeric && !Number.isFinite(Number(value))) {
		throw new RangeError(`${name} is ${String(value)}; use a finite number or a valid date, or omit the field`);
	}
	return value;
}

/** Throws TypeError if a promise or a task was passed in place of an object of the given kind. */
export function checkIsData(value: unknown, kind: string): void {
	if (types.isPromise(value)) {
		throw new TypeError(`expected a ${kind}, but got a promise: add await, as in "await task.submission(payload)"`);
	}
	if ("submission" in Object(value)) {
		throw new TypeError(`expected a ${kind}, but got a task: pass "await task.submission(payload)"`);
	}
}

function checkIsJobType(onFailure: unknown): void {
	if (typeof onFailure === "function" || "submission" in Object(onFailure)) {
		throw new TypeError(
			"onFailure takes a job type here, not a task or function; use handler.type, or pass the handler's task to defineTask",
		);
	}
}

/** Encodes a request body that has the named OpenAPI schema. */
export const requestBody = (schema: keyof components["schemas"], value: object): string => encode(value, schema)!;

/** Returns the body of POST /v1/jobs. */
export const submissionBody = (job: Submission): string => encode(job, "Submission")!;

/** Returns the body of POST /v1/jobs/batch. */
export const submissionsBody = (jobs: readonly Submission[]): string => encode(jobs, "Submission")!;

/** Converts a dotted path such as "template.maxAttempts" to the API's names. Keys inside user data are unchanged. */
export function fieldPath(kind: string, path: string): string {
	const kinds = fieldKinds[kind];
	if (!kinds) {
		return path;
	}

	const [name = "", ...rest] = path.split(".");
	if (!Object.hasOwn(kinds, name)) {
		throw unknownOption(name, Object.keys(kinds));
	}
	return rest.length === 0 ? snakeCase(name) : `${snakeCase(name)}.${fieldPath(kinds[name]!, rest.join("."))}`;
}
