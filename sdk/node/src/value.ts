// Encodes users' values, such as payloads and results. JSON.stringify silently loses the content of many
// types, and can block the event loop for hours on a small value with shared references.

import { types } from "node:util";

import { catchRejection } from "./promises.js";

/** Thrown by `toJSON`. The message completes the sentence "the value ...". */
export class TooLargeError extends Error {}

/**
 * Like JSON.stringify, but with bounded work and only the conversions that docs/guides/handlers.md lists.
 *
 * @throws TooLargeError if the JSON would have more than `limit` characters. An omitted property counts as one.
 * @throws TypeError if the value is nested too deeply, or if JSON would lose its content.
 */
export function toJSON(value: unknown, limit: number, maxDepth = 64): string | undefined {
	return new Encoder(limit, maxDepth).encode(value);
}

/** Encodes a part of a request. It leaves the limits to the node, but detects cycles. */
export const encodeData = (data: unknown): string | undefined => toJSON(data, Infinity, 500);

type Key = string | number;

/** Available since Node.js 21. */
const { isRawJSON } = JSON as { isRawJSON?: (value: unknown) => boolean };

/** Passes a checked copy to JSON.stringify, so that getters and toJSON methods run only once. */
class Encoder {
	/** A lower bound for the length of the JSON. */
	#size = 0;
	#problem: string | undefined;

	constructor(
		readonly limit: number,
		readonly maxDepth: number,
	) {}

	encode(value: unknown): string | undefined {
		const copy = this.#copy(value, "", 0);
		if (this.#problem) {
			throw new TypeError(this.#problem);
		}
		const json: string | undefined = JSON.stringify(copy);
		this.#grow((json?.length ?? 0) - this.#size);
		return json;
	}

	#grow(length: number): void {
		if ((this.#size += length) > this.limit) {
			throw new TooLargeError(`is larger than the limit of ${this.limit} bytes`);
		}
	}

	/** Does not throw, because the rest of the value may hold promises whose rejections must be handled. */
	#reject(key: Key, what: string, fix = "use a string, finite number, array or plain object"): void {
		this.#problem ??= `${key === "" ? "the value" : `the field "${key}"`} is ${what}; ${fix}`;
	}

	#copy(value: unknown, key: Key, depth: number): unknown {
		if (ArrayBuffer.isView(value)) {
			return this.#reject(key, "binary data", "use a base64 string, or payload_bytes for a whole payload");
		}
		const converted = typeof value === "object" || typeof value === "bigint" ? applyToJSON(value, key) : value;
		switch (typeof converted) {
			case "string":
				this.#grow(converted.length);
				return converted;
			case "number":
				return Number.isFinite(converted) ? converted : this.#reject(key, String(converted));
			case "boolean":
			case "undefined":
				return converted;
			case "object":
				if (converted === null) {
					return value && types.isDate(value) ? this.#reject(key, "an invalid Date") : null;
				}
				if (depth >= this.maxDepth) {
					throw new TypeError(`the value is circular or nested more than ${this.maxDepth} levels deep`);
				}
				return Array.isArray(converted) ? this.#copyArray(converted, depth + 1) : this.#copyObject(converted, key, depth + 1);
			default:
				return this.#reject(key, `a ${typeof converted}`);
		}
	}

	#copyArray(items: unknown[], depth: number): unknown[] {
		const { length } = items;
		this.#grow(length);
		const copy = [];
		for (let i = 0; i < length; i++) {
			copy.push(this.#copy(items[i], i, depth));
		}
		return copy;
	}

	#copyObject(object: object, key: Key, depth: number): unknown {
		if (isRawJSON?.(object)) {
			return object;
		}
		if (isOpaque(object)) {
			return catchRejection(object) ? this.#reject(key, "a promise", "await it first") : this.#reject(key, `of type ${object.constructor?.name}, whose content would be lost`);
		}
		const copy: Record<string, unknown> = { ...object };
		for (const name of Object.keys(copy)) {
			copy[name] = this.#copy(copy[name], name, depth);
			this.#grow(copy[name] === undefined ? 1 : name.length + 1);
		}
		return copy;
	}
}

function applyToJSON(value: unknown, key: Key): unknown {
	const method = (value as { toJSON?: unknown } | null)?.toJSON;
	return typeof method === "function" ? method.call(value, String(key)) : value;
}

/** Reports whether an object keeps its content outside its fields, as a Map or a class with only private fields does. */
function isOpaque(object: object): boolean {
	const prototype: unknown = Object.getPrototypeOf(object);
	if (prototype === Object.prototype || prototype === null) {
		return false;
	}
	// A plain object from another context, such as a Jest test, has that context's Object.prototype.
	const isInstance = Object.getPrototypeOf(prototype) !== null;
	return Object.prototype.toString.call(object) !== "[object Object]" || (isInstance && Object.keys(object).length === 0);
}
