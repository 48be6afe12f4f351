// Converts Temporal objects. They are recognized by their tags, because a polyfill or a Jest test has its own classes.

/**
 * An instance of a Temporal class, or never if the program's TypeScript has no types for Temporal.
 * Naming the class directly would break those programs.
 */
export type TemporalInstance<Name extends string> = typeof globalThis extends {
	Temporal: Record<Name, { prototype: infer Instance }>;
}
	? Instance
	: never;

export type TemporalDuration = TemporalInstance<"Duration">;

const tagOf = (value: unknown): unknown => Object(value)[Symbol.toStringTag];

export const isTemporalDuration = (value: unknown): value is TemporalDuration => tagOf(value) === "Temporal.Duration";

/**
 * Converts a Temporal.Duration to whole milliseconds, rounded up, and returns any other value unchanged.
 * A day has 24 hours. Throws RangeError for months and years.
 */
export function fromTemporalDuration<T>(value: T | TemporalDuration): T | number {
	if (!isTemporalDuration(value)) {
		return value;
	}
	if (value.years !== 0 || value.months !== 0) {
		throw new RangeError(`invalid duration ${value.toString()}: months and years vary in length; use days instead`);
	}
	return Math.ceil(value.with({ weeks: 0, days: 7 * value.weeks + value.days }).total("milliseconds"));
}

/**
 * Converts a Temporal.Instant or Temporal.ZonedDateTime to an RFC 3339 timestamp, and returns any other
 * value unchanged. Throws TypeError for a Temporal.PlainDateTime.
 */
export function fromTemporalTime(value: unknown): unknown {
	switch (tagOf(value)) {
		case "Temporal.Instant":
			return String(value);
		case "Temporal.ZonedDateTime":
			return String((value as Temporal.ZonedDateTime).toInstant());
		case "Temporal.PlainDateTime":
			throw new TypeError(`the time ${String(value)} has no time zone; convert it with toZonedDateTime`);
		default:
			return value;
	}
}
