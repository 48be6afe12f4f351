// Zod and Valibot strip unknown fields, so an old agent would complete a job while ignoring a new field such as
// `dryRun`. Standard Schema has no strict mode. A field counts as unknown if the schema neither returns nor reads it.

import { parseData, stringifyData } from "./json.js";

interface Field {
	parent: object;
	key: string;
	path: string;
}

const isObject = (value: unknown): value is Record<string, unknown> =>
	typeof value === "object" && value !== null && !ArrayBuffer.isView(value);

function* missingFields(input: unknown, output: unknown, prefix = ""): Generator<Field> {
	if (input === output || !isObject(input) || !isObject(output)) {
		return;
	}

	for (const [key, value] of Object.entries(input)) {
		if (key in output) {
			yield* missingFields(value, output[key], `${prefix}${key}.`);
		} else if (!Array.isArray(input)) {
			yield { parent: input, key, path: prefix + key };
		}
	}
}

/** Returns the dotted paths of the fields that `parse` ignored when it turned `input` into `output`. */
export async function unknownFields(
	input: unknown,
	output: unknown,
	parse: (input: unknown) => unknown,
): Promise<string[]> {
	if (missingFields(input, output).next().done) {
		return [];
	}

	// A transform may have renamed the missing fields, so parse a copy that records which of them are read.
	const copy = parseData(stringifyData(input));
	const unread = new Set(missingFields(copy, output));
	for (const field of unread) {
		let value: unknown = Reflect.get(field.parent, field.key);
		Object.defineProperty(field.parent, field.key, {
			get() {
				unread.delete(field);
				return value;
			},
			set(replacement: unknown) {
				value = replacement;
			},
		});
	}

	await parse(copy);
	return Array.from(unread, ({ path }) => path);
}
