import { utf8Prefix } from "../outcomes.js";

/** The maximum length of a log line. Longer lines are split. */
export const maxLogLineBytes = 32 << 10;
/** `abridge` shortens text that exceeds either of these limits, which are twice what a buffer holds. */
const maxTextLength = 1 << 20;
const maxTextLines = 16_384;
/** The most that `abridge` keeps of each end. Both ends together fit in a buffer. */
const keptLength = 60 << 10;
const keptLines = 1000;
/**
 * How often a line must start over before its earlier text is dropped. A single carriage return inside
 * a line is more likely to come from data with Windows line endings than from a progress bar.
 */
export const minRedraws = 2;

/**
 * Replaces the middle of a text that is far too large for a log buffer with a note. This limits the
 * time for which one write blocks the event loop.
 */
export function abridge(text: string | Buffer): string | Buffer {
	if (isWithinLimits(text)) {
		return text;
	}

	// Encoding a string replaces a surrogate pair that the cut has split.
	const lines = (from: number, to?: number) =>
		(typeof text === "string" ? Buffer.from(text.slice(from, to)) : text.subarray(from, to)).toString().split("\n");
	const head = lines(0, keptLength).slice(0, keptLines);
	const tail = lines(-keptLength).slice(-keptLines);
	const note = `… (the middle of this text was dropped; ${Buffer.byteLength(text)} bytes total)`;
	return [...head, note, ...tail].join("\n");
}

function isWithinLimits(text: string | Buffer): boolean {
	if (text.length < maxTextLines) {
		return true;
	}
	if (text.length > maxTextLength) {
		return false;
	}
	const newlines = text.toString().split("\n", maxTextLines + 2).length - 1;
	return newlines <= maxTextLines;
}

/**
 * Splits text into lines, and long lines into pieces. `continued` is set on every piece of a line
 * except the last.
 */
export function* splitLines(text: string): Generator<{ text: string; continued: boolean }> {
	for (const line of text.replace(/\r?\n$/, "").split(/\r?\n/)) {
		yield* splitLongLine(line);
	}
}

/** Splits a line into pieces of at most `maxLogLineBytes`. */
export function* splitLongLine(line: string): Generator<{ text: string; continued: boolean }> {
	// A UTF-16 code unit takes at most three bytes, so a short line need not be measured.
	if (line.length * 3 <= maxLogLineBytes || Buffer.byteLength(line) <= maxLogLineBytes) {
		yield { text: line, continued: false };
		return;
	}

	let rest = Buffer.from(line);
	while (rest.length > maxLogLineBytes) {
		const text = utf8Prefix(rest, maxLogLineBytes);
		yield { text, continued: true };
		rest = rest.subarray(Buffer.byteLength(text));
	}
	yield { text: rest.toString(), continued: false };
}

/** Keeps only the last state of each line that carriage returns redraw more than once, as in a progress bar. */
export function dropRedraws(text: string): string {
	return text.split("\n").map(latestState).join("\n");
}

function latestState(line: string): string {
	const redraws = line.split("\r").filter((state, i) => i > 0 && state !== "");
	return redraws.length >= minRedraws ? redraws.at(-1)! : line;
}
