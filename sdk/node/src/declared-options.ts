// A task's options also apply to jobs from other routes. A dispatch lists the options that nobody has set, and the
// agent hands the job back with the task's values. See docs/reference/agent-protocol.md.

import { requestBody, toMilliseconds } from "./encode.js";
import type { Duration } from "./scalars.js";
import type { Submission } from "./types.js";

/** The bits of a dispatch's `unset`. */
const optionBits = {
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
} as const;

type Option = keyof typeof optionBits;
type Options = Partial<Pick<Submission, Option>>;

/** The options that an agent supplies for one job type. */
export interface DeclaredOptions {
	mask: number;
	/** The options in the API's format. */
	values: unknown;
}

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
			return toMilliseconds(value as Duration) > 0;
		case "secrets":
		case "metadata":
			return Object.keys(value).length > 0;
		default:
			return name !== "maxAttempts" || value !== 0;
	}
}

export function declaredOptions(defaults: Options): DeclaredOptions {
	const names = (Object.keys(optionBits) as Option[]).filter((name) => isSet(defaults, name));
	const body = requestBody("Submission", Object.fromEntries(names.map((name) => [name, defaults[name]])));
	return { mask: names.reduce((mask, name) => mask | optionBits[name], 0), values: JSON.parse(body) };
}

/** Throws if an override only unsets one of the task's options, which the agent would then set again. */
export function checkNotRemoved(type: string, defaults: Options, overrides: Options): void {
	for (const name of Object.keys(overrides) as Option[]) {
		if (name in optionBits && overrides[name] !== undefined && !isSet(overrides, name) && isSet(defaults, name)) {
			throw new TypeError(
				`a job cannot remove the option ${name}, which the task ${type} declares; pass another value`,
			);
		}
	}
}
