/**
 * Throws TypeError unless `options` is an object whose keys are all in `known`. TypeScript checks only
 * object literals, and ignoring an option such as `dryRun` or `idempotency_key` would change a request's effect.
 */
export function checkOptions(options: object, known: readonly string[]): void {
	if (typeof options !== "object" || options === null || options instanceof AbortSignal) {
		throw new TypeError(`the options must be an object, such as { ${known[0]}: ... }`);
	}
	const unknown = Object.keys(options).find((name) => !known.includes(name));
	if (unknown !== undefined) {
		throw new TypeError(`unknown option "${unknown}": check its spelling, and whether it belongs in another argument`);
	}
}

/** Throws TypeError unless the option is omitted or is a non-negative number. */
export function checkMilliseconds(name: string, value: number | undefined): void {
	if (value !== undefined && !(typeof value === "number" && value >= 0)) {
		throw new TypeError(`${name} is the ${typeof value} ${value}; it must be a non-negative number of milliseconds`);
	}
}
