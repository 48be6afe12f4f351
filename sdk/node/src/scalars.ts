import type { TemporalDuration, TemporalInstance } from "./temporal.js";

/**
 * The ID of a job or a batch, or a fencing token, such as "41".
 *
 * The SDK always returns IDs as strings. The API uses integers up to 2^63, but a JavaScript number
 * is exact only up to 2^53.
 */
export type ID = string;

/** An ID passed to the SDK. */
export type AnyID = string | number | bigint;

/** A number of milliseconds, a string such as "250ms", "1h30m" or "7d", or a Temporal.Duration without months or years. */
export type Duration = number | string | TemporalDuration;

/** An RFC 3339 timestamp, a Date, a Temporal.Instant or a Temporal.ZonedDateTime. */
export type Time = string | Date | TemporalInstance<"Instant"> | TemporalInstance<"ZonedDateTime">;
