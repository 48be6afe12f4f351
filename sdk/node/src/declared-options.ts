// A task's options also apply to jobs from other routes. The agent declares them in its hello. If a job was
// accepted earlier, its dispatch lists the options that nobody has set, and the agent hands the job back with the
// task's values. See docs/reference/agent-protocol.md.

import { requestBody, toMilliseconds } from "./encode.js";
import { camelCase, snakeCase } from "./names.js";
import type { Duration } from "./scalars.js";
import type { Submission } from "./types.js";

/** The fields of a submission that describe one job, and that a task therefore cannot declare. */
type FieldOfOneJob =
	| "type"
	| "payload"
	| "payloadBytes"
	| "runAt"
	| "expiresAt"
	| "correlationId"
	| "traceparent"
	| "idempotencyKey"
	| "dependsOn"
	| "batch"
	| "without";

type Option = Exclude<keyof Submission, FieldOfOneJob>;
type Options = Partial<Pick<Submission, Option>>;

/** The options that a task can declare, and their bits in a dispatch's `unset`. */
const optionBits: Record<Option, number> = {
	queue: 1,
	priority: 2,
	maxAttempts: 4,
	retry: 8,
	timeout: 16,
	lease: 32,
	tags: 64,
	concurrency: 128,
	rate: 256,
	fairnessKey: 512,
	fairnessKeyFrom: 512,
	requires: 1024,
	placement: 2048,
	onFailure: 4096,
	retention: 8192,
	secrets: 16384,
	metadata: 32768,
	expiresIn: 65536,
	orderingKey: 131072,
	orderingKeyFrom: 131072,
	unique: 262144,
	debounce: 524288,
	collect: 1048576,
	resources: 4194304,
	delay: 0, // the leader takes it from the hello
};

/** The options that an agent supplies for one job type. */
export interface DeclaredOptions {
	mask: number;
	/** The options in the API's format. */
	values: Record<string, unknown>;
}

const maxTotalBytes = 1 << 20;

const bitsByAPIName = new Map(Object.entries(optionBits).map(([name, bit]) => [snakeCase(name), bit]));

type Removable = "unique" | "debounce" | "collect" | "ordering_key" | "delay";

/** The name in `without` for each option that it can remove. */
const removableAs: Partial<Record<string, Removable>> = {
	unique: "unique",
	debounce: "debounce",
	collect: "collect",
	orderingKey: "ordering_key",
	orderingKeyFrom: "ordering_key",
	delay: "delay",
};

const deduplication = ["unique", "debounce", "collect"] as const;

/** A job that has any of these fields does not take the named option from its task. */
const replacements: Record<Removable, readonly (keyof Submission)[]> = {
	unique: deduplication,
	debounce: deduplication,
	collect: deduplication,
	ordering_key: ["orderingKey", "orderingKeyFrom"],
	delay: ["delay", "runAt"],
};

/** Reports whether the cluster counts an option as set. For most options, an empty value counts. */
function isSet(options: Options, name: Option): boolean {
	const value = options[name];
	if (value === undefined || value === null) {
		return false;
	}

	switch (name) {
		case "timeout":
		case "lease":
		case "retention":
		case "expiresIn":
		case "delay":
			return toMilliseconds(value as Duration) > 0;
		case "secrets":
		case "metadata":
		case "resources":
			return Object.keys(value).length > 0;
		case "orderingKey":
		case "orderingKeyFrom":
			return value !== "";
		default:
			return name !== "maxAttempts" || value !== 0;
	}
}

export function declaredOptions(defaults: Options): DeclaredOptions {
	const names = (Object.keys(optionBits) as Option[]).filter((name) => isSet(defaults, name));
	const body = requestBody("Submission", Object.fromEntries(names.map((name) => [name, defaults[name]])));
	return { mask: names.reduce((mask, name) => mask | optionBits[name], 0), values: JSON.parse(body) };
}

/** Returns the options that a dispatch lacks. */
export function unsetValues({ values }: DeclaredOptions, unset: number): Record<string, unknown> {
	return Object.fromEntries(Object.entries(values).filter(([name]) => bitsByAPIName.get(name)! & unset));
}

/** Returns the hello's `declarations`, or undefined if no task has options. Throws RangeError if they are too large. */
export function helloDeclarations(declared: ReadonlyMap<string, DeclaredOptions>): object | undefined {
	// The order is the same in every process of a program, so that nodes store one copy.
	const entries = [...declared.keys()]
		.sort()
		.map((type) => [type, declared.get(type)!.values] as const)
		.filter(([, values]) => Object.keys(values).length > 0);
	const declarations = Object.fromEntries(entries);

	const size = Buffer.byteLength(JSON.stringify(declarations));
	if (size > maxTotalBytes) {
		throw new RangeError(
			`the options of all tasks have ${size} bytes, and the limit is ${maxTotalBytes}; shorten taskDefaults, or divide the tasks between several agents`,
		);
	}
	return entries.length > 0 ? declarations : undefined;
}

/** Reports whether a job's `without` names an option. */
export function isTurnedOff(option: string, { without }: Pick<Submission, "without">): boolean {
	if (typeof without === "string") {
		throw new TypeError(`without must be an array of options; write [${JSON.stringify(without)}]`);
	}
	const name = removableAs[option];
	return name !== undefined && (without ?? []).some((listed) => removableAs[camelCase(listed)] === name);
}

/**
 * Makes a job's options and its `without` agree after the hooks have run. It deletes the task's options that the job
 * lists, and lists those that the job lacks, so that the cluster does not restore them.
 */
export function keepRemovals(job: Submission, defaults: Options, overrides: Options): void {
	for (const option of Object.keys(defaults) as Option[]) {
		if (isTurnedOff(option, job)) {
			if (overrides[option] === undefined) {
				delete job[option];
			}
			continue;
		}

		const name = removableAs[option];
		const isReplaced = name && replacements[name].some((field) => (job[field] ?? null) !== null);
		if (name && !isReplaced && isSet(defaults, option)) {
			job.without = [...new Set([...(job.without ?? []), name])];
		}
	}
}

/** Throws if an override only unsets one of the task's options, which the cluster would then set again. */
export function checkNotRemoved(type: string, defaults: Options, overrides: Options): void {
	for (const name of Object.keys(overrides) as Option[]) {
		const isPermanent = name in optionBits && !removableAs[name];
		if (isPermanent && overrides[name] !== undefined && !isSet(overrides, name) && isSet(defaults, name)) {
			throw new TypeError(
				`a job cannot remove the option ${name}, which the task ${type} declares; pass another value`,
			);
		}
	}
}
