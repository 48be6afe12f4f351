// Keeps secrets out of the agent's log and Sentry. Only nodes can mask a secret in all its encodings,
// so the SDK hides the whole message of a job's error. In other Sentry events, it finds the usual encodings.

import { unescape } from "node:querystring";

import type { Failure } from "./outcomes.js";

export const hiddenMessage = "*** (may contain a secret; see `orrery job show`)";

export function hasSecrets(job: { secrets?: object } | undefined): boolean {
	return Object.keys(job?.secrets ?? {}).length > 0;
}

/** Returns a copy of an error with only its name and stack frames. */
export function redact(error: unknown, message = "*** (may contain a secret)"): Error {
	const { name, stack } = error instanceof Error ? error : { name: "Error", stack: "" };
	return Object.assign(new Error(message), { name, stack: `${name}: ${message}${framesOf(String(stack))}` });
}

function framesOf(stack: string): string {
	return stack.match(/\n {4}at .*:\d+:\d+\)?$/gm)?.join("") ?? "";
}

/** Returns a failure's message, stack and causes for the agent's log. */
export function failureText({ kind, message, stack = "" }: Failure, job: { secrets?: object } | undefined): string {
	if (hasSecrets(job)) {
		return `${kind}: ${hiddenMessage}${framesOf(stack)}`;
	}
	return stack.includes(message) ? stack : `${message}\n${stack}`.trimEnd();
}

/** The forms of all secrets that this thread has received. A connection pool can keep one after its job. */
const forms = new Set<string>();

/** Sentry truncates long strings, so a part of a secret with this many characters must match too. */
const partLength = 32;

const credentialName = /pass|secret|token|key/i;
const settingName =
	/(type|prefix|space|name|file|path|mode|ur[il]|endpoint)$|(routing|partition|sort|cache)[_-]?key$|^(primary|project)[_-]?key$/i;
const plainWord = /^[A-Za-z][a-z]{0,9}$/;

/** Returns a secret and, if it is JSON, the members that nodes mask separately. */
function withMembers(secret: string): string[] {
	const secrets = [secret];
	try {
		JSON.parse(secret, (name, value: unknown) => {
			const namesCredential = credentialName.test(name) && !settingName.test(name);
			if (namesCredential && typeof value === "string" && Buffer.byteLength(value) >= 6 && !plainWord.test(value)) {
				secrets.push(value);
			}
			return value;
		});
	} catch {
		// The secret is not JSON.
	}
	return secrets;
}

export function noteSecrets(job: { secrets?: Record<string, string> } | undefined): void {
	for (const secret of Object.values(job?.secrets ?? {}).flatMap(withMembers)) {
		for (const part of [secret.slice(0, partLength), secret.slice(-partLength)]) {
			forms.add(part).add(JSON.stringify(part).slice(1, -1));

			// Base64 encodes three bytes at a time, so a part has one encoding for each alignment. The characters
			// at its edges also depend on the neighboring bytes, so they are left out.
			for (const offset of [0, 1, 2]) {
				const data = Buffer.from(" ".repeat(offset) + part);
				forms.add(data.toString("base64").slice(Math.ceil((4 * offset) / 3), Math.floor((4 * data.length) / 3)));
			}
		}
	}
}

function containsSecret(text: string): boolean {
	const texts = [text, unescape(text), unescape(text.replaceAll("+", " "))];
	return [...forms].some((form) => texts.some((decoded) => decoded.includes(form)));
}

/** Returns JSON data in which every string that contains a secret is replaced as a whole. */
export function mask(value: unknown, ancestors: unknown[] = []): unknown {
	if (forms.size === 0 || ArrayBuffer.isView(value) || value instanceof Date) {
		return value;
	}
	if (typeof value !== "object" || value === null) {
		return typeof value === "string" && containsSecret(value) ? "*** (contains a secret)" : value;
	}
	if (ancestors.includes(value)) {
		return "[Circular]";
	}

	const maskItem = (item: unknown) => mask(item, [...ancestors, value]);
	return Array.isArray(value)
		? value.map(maskItem)
		: Object.fromEntries(Object.entries(value).map(([name, item]) => [maskItem(name), maskItem(item)]));
}

/** Redacts an error whose job is unknown, if any job on this thread has had secrets. */
export function loggable(error: unknown): unknown {
	return forms.size > 0 ? redact(error).stack : error;
}
