// Converts a handler's values to text and numbers. String and Number can block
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
