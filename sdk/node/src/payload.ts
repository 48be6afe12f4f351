import { shareIdentity } from "./identity.js";
import { unknownFields } from "./unknown-fields.js";
import { encodeData } from "./value.js";

/** The part of the Standard Schema interface that tasks use. Zod and Valibot schemas implement it. */
export interface Schema<Input = unknown, Output = Input> {
	readonly "~standard": {
		readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
		readonly types?: { readonly input: Input; readonly output: Output } | undefined;
	};
}

type Validation<Output> = { value: Output; issues?: undefined } | { issues: readonly SchemaIssue[] };

interface SchemaIssue {
	message: string;
	path?: readonly (PropertyKey | { key: PropertyKey })[] | undefined;
}

type JSONValue = string | number | boolean | null | void | readonly JSONValue[] | { readonly [key: string]: JSONValue };

/** The type of a value after JSON encoding and decoding. For example, a Date becomes a string. */
export type Serialized<T> = unknown extends T
	? T
	: T extends JSONValue
		? T
		: T extends { toJSON(): infer Encoded }
			? Encoded
			: T extends bigint
				? bigint | number
				: T extends symbol | Function | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
					? never
					: { [Key in keyof T]: Serialized<T[Key]> };

/** A payload and options. The payload is optional if its type includes undefined. */
export type PayloadArguments<Input, Options> = undefined extends Input
	? [payload?: Input, options?: Options]
	: [payload: Input, options?: Options];

/** One validation error. `path` is a dotted path such as "items.0.price", or "" for the whole payload. */
export interface PayloadIssue {
	path: string;
	message: string;
}

/** Thrown when a task's payload cannot be encoded as JSON or does not match the task's schema. */
export class PayloadError extends TypeError {
	override readonly name = "PayloadError";

	constructor(
		type: string,
		readonly issues: readonly PayloadIssue[],
	) {
		const descriptions = issues.map(({ path, message }) => (path ? `${path}: ${message}` : message));
		super(`invalid JSON payload for ${type}: ${descriptions.join("; ")}`);
	}
}

shareIdentity({ PayloadError });

/** Resolves with the schema's output, or rejects with a PayloadError. */
export async function validate(type: string, schema: Schema, payload: unknown): Promise<unknown> {
	// The cluster does not distinguish a null payload from a missing one, so try both.
	let result = await schema["~standard"].validate(payload ?? undefined);
	if (result.issues && (payload === undefined || payload === null)) {
		result = await schema["~standard"].validate(null);
	}

	if (result.issues) {
		const issues = result.issues.map(({ path = [], message }) => ({
			path: Array.from(path, (part) => String(typeof part === "object" ? part.key : part)).join("."),
			message,
		}));
		throw new PayloadError(type, issues);
	}

	const [unknownPath] = await unknownFields(payload, result.value, (copy) => schema["~standard"].validate(copy));
	if (unknownPath !== undefined) {
		const message = "unknown field; add it to the schema, or allow extra fields, as z.looseObject does";
		throw new PayloadError(type, [{ path: unknownPath, message }]);
	}
	return result.value;
}

/** Works like JSON.stringify, but throws a PayloadError for a value whose content would be lost. */
export function encodePayload(type: string, payload: unknown): string | undefined {
	try {
		return encodeData(payload);
	} catch (error) {
		throw new PayloadError(type, [{ path: "", message: (error as Error).message }]);
	}
}
