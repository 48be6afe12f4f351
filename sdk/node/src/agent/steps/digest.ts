// A digest is a list of field=hash pairs, such as "type=1f0c22ab,.to=90d3e7c1". It lets a replay name the
// input of a child step that has changed. A leading dot marks a field of the payload.

import { createHash } from "node:crypto";

import { diverged } from "./errors.js";

// These limits keep a digest below the cluster's limit of 1,024 bytes.
const maxFields = 12;
const plainField = /^[\w$-]{1,40}$/;

/** The part of a child that must not change. `payload` is a JSON value. */
export interface ChildInput {
	type: string;
	payload: unknown;
}

/** Returns the digest of a step's children, and of the values in `shape`, such as their count. */
export function digestOf(children: readonly ChildInput[], shape: Record<string, unknown>): string {
	const payloads = children.map(({ payload }) => payload);
	const allFields = new Set(payloads.filter(isObject).flatMap(Object.keys));
	const fields = [...allFields]
		.filter((field) => plainField.test(field))
		.sort()
		.slice(0, maxFields);

	const parts: Record<string, unknown> = { ...shape, type: children.map(({ type }) => type) };
	for (const field of fields) {
		parts[`.${field}`] = payloads.map((payload) =>
			isObject(payload) && Object.hasOwn(payload, field) ? [payload[field]] : [],
		);
	}
	if (allFields.size > fields.length || !payloads.every(isObject)) {
		parts.payload = payloads.map((payload) => (isObject(payload) ? omit(payload, fields) : payload));
	}

	return Object.entries(parts)
		.map(([name, value]) => `${name}=${hash(value)}`)
		.join();
}

/** Reports whether another SDK computed a digest, which therefore cannot be compared with that of `digestOf`. */
export function isForeign(digest: string | undefined): boolean {
	return Boolean(digest) && !/^(count=\w+,)?(keys=\w+,signals=\w+,)?type=/.test(digest!);
}

/** Throws if a step's input has changed. A recorded digest that is empty or foreign matches any input. */
export function checkDigest(step: string, digest: string, recorded: string | undefined): void {
	if (!recorded || recorded === digest || isForeign(recorded)) {
		return;
	}

	const pairs = digest.split(",");
	const recordedPairs = recorded.split(",");
	const changed =
		pairs.find((pair) => !recordedPairs.includes(pair)) ?? recordedPairs.find((pair) => !pairs.includes(pair)) ?? "";
	const name = changed.split("=")[0]!;
	const what = name.startsWith(".") ? `the field "${name.slice(1)}"` : `the ${name}`;
	throw diverged(
		`the input of step "${step}" differs from an earlier attempt in ${what}; compute the value in a step, so that every replay passes the same one`,
	);
}

const isObject = (value: unknown): value is Record<string, unknown> =>
	typeof value === "object" && value !== null && !Array.isArray(value);

const omit = (object: object, fields: string[]) =>
	Object.fromEntries(Object.entries(object).filter(([field]) => !fields.includes(field)));

const hash = (value: unknown) => createHash("sha256").update(JSON.stringify(value, sortKeys)).digest("hex").slice(0, 8);

function sortKeys(_key: string, value: unknown): unknown {
	if (typeof value === "bigint") {
		return Number(value); // digests that version 0.1.0 recorded have the rounded value
	}
	return isObject(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
}
