import { camelCase } from "./names.js";
import { fromTemporalDuration, type TemporalDuration } from "./temporal.js";

/** Our options, each with the names of its counterparts in BullMQ and similar libraries. */
const counterparts: Record<string, readonly string[]> = {
	addrs: ["connection", "addr", "url"],
	backoff: ["type"],
	end: ["endDate"],
	expressions: ["pattern", "every", "cron"],
	idempotencyKey: ["jobId"],
	initial: ["delay"],
	maxAttempts: ["attempts", "retries", "maxRetries"],
	n: ["max"],
	namespace: ["prefix"],
	payload: ["data"],
	per: ["duration"],
	queue: ["queueName"],
	retention: ["removeOnComplete", "removeOnFail"],
	retry: ["backoff"],
	slots: ["concurrency"],
	start: ["startDate"],
	taskDefaults: ["defaultJobOptions"],
	timezone: ["tz"],
	type: ["name"],
	unique: ["jobId", "deduplication"],
	wait: ["ttl"],
};

/** Advice for the options of BullMQ whose counterpart is not an option of the same object. */
const advice = new Map([
	["repeat", "use app.schedule or client.schedules.put"],
	["limiter", 'set "rate" on the task'],
	["opts", "put the job's options beside its payload"],
	["defaultJobOptions", "pass the defaults to defineTask, or use new App({ taskDefaults })"],
]);

/** Returns the error for an option that is not in `known`. It names the option to use, if there is one. */
export function unknownOption(name: string, known: readonly string[]): TypeError {
	const spelling = camelCase(name).toLowerCase();
	const matches = known.filter((ours) => ours.toLowerCase() === spelling || counterparts[ours]?.includes(name));
	const fix = matches.length > 0 ? `use "${matches.join('" or "')}"` : advice.get(name);
	return new TypeError(
		`unknown option "${name}": ${fix ?? "check its spelling, and whether it belongs in another argument"}`,
	);
}

/** Throws TypeError if a name is in snake_case. Use it where the set of valid names is open. */
export function checkCamelCase(name: string): void {
	if (camelCase(name) !== name) {
		throw unknownOption(name, [camelCase(name)]);
	}
}

/** Makes a list of option names a compile error unless it has every key of `Options`. */
type Complete<Options, Name> = [Exclude<keyof Options, Name>] extends [never]
	? unknown
	: { missing: Exclude<keyof Options, Name> };

/**
 * Throws TypeError unless `options` is an object whose keys are all in `known`. TypeScript checks only
 * object literals, and ignoring an option such as `dryRun` or `idempotencyKey` would change a request's effect.
 */
export function checkOptions<Options extends object, Name extends keyof Options & string>(
	options: Options,
	known: readonly Name[] & Complete<Options, NoInfer<Name>>,
): void {
	checkIsOptions(options, known[0]!);
	const unknown = Object.keys(options).find((name) => !known.includes(name as Name));
	if (unknown !== undefined) {
		throw unknownOption(unknown, known);
	}
}

/** Throws TypeError if another kind of value was passed in place of an options object. */
export function checkIsOptions(options: object, example: string): void {
	if (typeof options !== "object" || options === null || options instanceof AbortSignal) {
		throw new TypeError(`the options must be an object, such as { ${example}: ... }`);
	}
}

/** Returns those of `names` that have a value in `options`. */
export const givenOptions = <Options extends object>(
	options: Options,
	names: readonly (keyof Options & string)[],
): string[] => names.filter((name) => options[name] !== undefined);

/** Describes options that have no effect. `reason` completes the sentence, as in "in a call". */
export function noEffect(names: readonly string[], reason: string): string {
	const list = names.map((name) => `"${name}"`).join(", ");
	return `${names.length === 1 ? `the option ${list} has` : `the options ${list} have`} no effect ${reason}`;
}

/** Throws TypeError if `names` lists any option. */
export function rejectOptions(names: readonly string[], reason: string): void {
	if (names.length > 0) {
		throw new TypeError(noEffect(names, reason));
	}
}

const maxWarnings = 1000;
const emittedWarnings = new Set<string>();

/** Emits a process warning if `names` lists any option. The same warning is never emitted twice. */
export function warnAboutOptions(names: readonly string[], reason: string): void {
	if (names.length === 0 || emittedWarnings.size >= maxWarnings) {
		return;
	}

	const text = noEffect(names, reason);
	if (!emittedWarnings.has(text)) {
		emittedWarnings.add(text);
		process.emitWarning(text, { code: "ORRERY_IGNORED_OPTION" });
	}
}

/** Returns an option in milliseconds. Throws TypeError unless it is omitted, or is a non-negative number or Temporal.Duration. */
export function millisecondsOption(name: string, option: number | TemporalDuration | undefined): number | undefined {
	const value = fromTemporalDuration(option);
	const isNonNegative = typeof value === "number" && value >= 0;
	if (value !== undefined && !isNonNegative) {
		throw new TypeError(`${name} is the ${typeof value} ${value}; it must be a non-negative number of milliseconds`);
	}
	return value;
}
