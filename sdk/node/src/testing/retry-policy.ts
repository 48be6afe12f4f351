// The cluster's retry rules, without jitter. See docs/guides/retries.md.

import type { Failure } from "../agent/outcomes.js";
import { toMilliseconds } from "../encode.js";
import type { Retry } from "../types.js";

export function isRetryable(failure: Failure, { on = [], except = [] }: Retry): boolean {
	const matches = (pattern: string) => matchesPattern(failure, pattern);
	return !failure.permanent && !except.some(matches) && (on.length === 0 || on.some(matches));
}

/** Returns the delay after the given number of failures, in milliseconds. */
export function backoffDelay(
	failures: number,
	{ delays = [], backoff, initial = "1s", max = "10m", multiplier = 2 }: Retry,
): number {
	if (delays.length > 0) {
		return toMilliseconds(delays[Math.min(failures, delays.length) - 1]!);
	}

	const factors = { exponential: multiplier ** (failures - 1), linear: failures, fixed: 1, list: 1 };
	const first = toMilliseconds(initial);
	return Math.min(Math.floor(first * factors[backoff ?? "exponential"]), Math.max(first, toMilliseconds(max)));
}

function matchesPattern({ kind, base_kinds = [], message, exit_code, http_status }: Failure, pattern: string): boolean {
	const codePatterns = [`exit:${exit_code}`, `http:${http_status}`, `http:${String(http_status)[0]}xx`];
	if (codePatterns.includes(pattern)) {
		return true;
	}

	const literals = pattern.split("*").map((text) => text.replace(/\W/g, "\\$&"));
	const glob = new RegExp(`^${literals.join(".*")}$`, "s");
	// A base kind matches only by its exact name.
	const name = base_kinds.find((base) => base === pattern.split(": ")[0]) ?? kind;
	return glob.test(name) || glob.test(`${name}: ${message}`);
}
