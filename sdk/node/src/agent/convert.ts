// Converts a handler's values to text, numbers and JSON. String, Number and JSON.stringify can block
// the event loop for hours on a small value with shared references, so these functions count their work.

import { types } from "node:util";

import { catchRejection } from "../promises.js";

/** The maximum nesting depth of a value. A cyclic value exceeds it. */
const maxDepth = 64;
/** The number of characters and array elements after which `toText` omits the rest of an array. */
const textBudget = 64 << 10;
/** Formatting a bigint takes more than linear time, so larger ones are not formatted. */
const maxBigInt = 1n << 4096n;

const isObject = (value: unknown): value is Record<PropertyKey, unknown> => (typeof value === "object" && value !== null) || typeof value === "function";

/** Like String, but replaces the rest of a large or deeply nested array with "…". */
export function toText(root: unknown): string {
	let budget = textBudget;
	const visit = (value: unknown, depth: number): string => {
		catchRejection(value);
		if (--budget < 0 || depth > maxDepth) {
			return "…";
		}
		if (Buffer.isBuffer(value)) {
			return visit(value.toString("utf8", 0, 4 * textBudget), depth + 1);
		}
		if (isObject(value) && value.toString === Array.prototype.toString) { // typed arrays have the same method
			const [items, parts] = [value as unknown as ArrayLike<unknown>, [] as string[]];
			for (let i = 0; i < items.length && budget >= 0; i++) {
				parts.push(visit(items[i] ?? "", depth + 1));
			}
			return parts.join();
		}
		if (isObject(value) && value.toString === Error.prototype.toString) {
			return [value["name"], value["message"]].map((part) => visit(part ?? "", depth + 1)).filter(Boolean).join(": ");
		}
		const primitive = toPrimitive(value);
		const text = typeof primitive === "bigint" && (primitive > maxBigInt || primitive < -maxBigInt) ? "(a huge bigint)" : String(primitive);
		const kept = depth > 0 && text.length > budget ? `${Buffer.from(text.slice(0, budget))}…` : text;
		budget -= text.length;
		return kept;
	};
	return typeof root === "string" ? root : visit(root, 0);
}

/** Calls an object's conversion methods in the same order as String. */
function toPrimitive(value: unknown): unknown {
	if (!isObject(value)) {
		return value;
	}
	if (types.isBigIntObject(value)) {
		return BigInt.prototype.valueOf.call(value);
	}
	for (const name of [Symbol.toPrimitive, "toString", "valueOf"]) {
		const method = value[name];
		const result: unknown = typeof method !== "function" ? value : name === Symbol.toPrimitive ? method.call(value, "string") : method.call(value);
		if (!isObject(result)) {
			return result;
		}
		catchRejection(result);
	}
	throw new TypeError("the object cannot be converted to a string");
}

/** Like Number, but converts an object with `toText`. */
export const toNumber = (value: unknown): number => Number(isObject(value) ? toText(value) : value);

/** Thrown by `toJSON`. The message completes the sentence "the value ...". */
export class TooLargeError extends Error {}

/**
 * Like JSON.stringify, but with bounded work.
 *
 * @throws TooLargeError if the JSON would have more than `limit` characters, or if the value has more
 * than `limit` properties, including those that JSON omits.
 * @throws TypeError if the value is nested too deeply, or contains a promise, bigint, Map, Set or generator.
 */
export function toJSON(root: unknown, limit: number): string | undefined {
	let [json, properties, hasPromise] = ["", 0, false];
	const reserve = (length: number) => {
		if (json.length + length > limit) {
			throw new TooLargeError(`is larger than the limit of ${limit} bytes`);
		}
	};
	const quote = (text: string) => (reserve(text.length), JSON.stringify(text));
	/** Applies the value's toJSON method, and returns undefined if JSON omits the value. */
	const resolve = (value: unknown, key: string | number): unknown => {
		const method = isObject(value) || typeof value === "bigint" ? (value as { toJSON?: unknown }).toJSON : undefined;
		if (typeof method === "function") {
			reserve(method === Buffer.prototype.toJSON ? 2 * (value as Buffer).length : 0); // Buffer's toJSON copies every byte into an array
			value = method.call(value, String(key));
		}
		return typeof value === "function" || typeof value === "symbol" ? undefined : value;
	};
	const write = (value: unknown, depth: number): void => {
		if (typeof value === "string" || types.isStringObject(value)) {
			json += quote(String(value));
		} else if (!isObject(value) || types.isBoxedPrimitive(value) || isRawJSON?.(value)) {
			json += JSON.stringify(value) ?? "null";
		} else if (catchRejection(value)) {
			hasPromise = true; // continue, because other promises in the value may also reject
		} else if (depth >= maxDepth) {
			throw new TypeError(`it is circular or nested more than ${maxDepth} levels deep`);
		} else if (Array.isArray(value)) {
			const { length } = value;
			reserve(length);
			json += "[";
			for (let i = 0; i < length; i++) {
				json += i > 0 ? "," : "";
				write(resolve(value[i], i), depth + 1);
			}
			json += "]";
		} else if (types.isMap(value) || types.isSet(value) || types.isGeneratorObject(value)) {
			throw new TypeError("it contains a Map, Set or generator, whose items would be lost; use an array or a plain object");
		} else {
			reserve(types.isTypedArray(value) ? 5 * value.length : 0); // every index is a key
			const keys = Reflect.ownKeys(value);
			if ((properties += keys.length) > limit) {
				throw new TooLargeError(`has more than ${limit} properties`);
			}
			let separator = "";
			json += "{";
			for (const key of keys) {
				const child = typeof key === "string" && Object.prototype.propertyIsEnumerable.call(value, key) ? resolve(value[key], key) : undefined;
				if (child !== undefined) {
					json += `${separator}${quote(key as string)}:`;
					separator = ",";
					write(child, depth + 1);
				}
			}
			json += "}";
		}
		reserve(0);
	};
	const value = resolve(root, "");
	if (value === undefined) {
		return undefined;
	}
	write(value, 0);
	if (hasPromise) {
		throw new TypeError("it contains a promise; await the promise first, and do not make toJSON async");
	}
	return json;
}

/** Available since Node.js 21. */
const { isRawJSON } = JSON as { isRawJSON?: (value: unknown) => boolean };
