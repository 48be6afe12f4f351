import { randomUUID } from "node:crypto";

import { idFields } from "./responses_gen.js";
import type { AnyID } from "./scalars.js";

/** The number in `id` as it stands in JSON. */
export function rawID(id: AnyID): string {
	const text = String(id);
	if (!/^[0-9]{1,19}$/.test(text) || (typeof id === "number" && !Number.isSafeInteger(id))) {
		throw new TypeError(`${text} is not the id of a job or a batch`);
	}
	return text;
}

const longNumber = /[0-9]{16}/;
const jsonToken = /"[^"\\]*(?:\\[^][^"\\]*)*"|-?[0-9]+(?:\.[0-9]+)?(?:[eE][-+]?[0-9]+)?/g;
const integer = /^-?[0-9]+$/;

/** Stands before an integer that a number can't hold. Nobody outside of this process knows it. */
const bigIntMarker = `${randomUUID()}:`;

/** What the users of a cluster write. In it numbers are those of JSON.parse, and nothing is an id. */
const userDataFields = new Set(["payload", "payloads", "result", "data", "metadata", "labels"]);

/** Like JSON.parse, but integers that a number can't hold become text, unless they are a user's. */
export function parseExact(text: string): unknown {
	if (!longNumber.test(text)) {
		return JSON.parse(text);
	}
	const marked = text.replace(jsonToken, (t) => (integer.test(t) && !Number.isSafeInteger(Number(t)) ? `"${bigIntMarker}${t}"` : t));
	return restoreBigInts(JSON.parse(marked), false);
}

function restoreBigInts(value: unknown, user: boolean): unknown {
	if (typeof value === "string") {
		if (!value.startsWith(bigIntMarker)) {
			return value;
		}
		const digits = value.slice(bigIntMarker.length);
		return user ? Number(digits) : digits;
	}
	if (typeof value === "object" && value !== null) {
		const fields = value as Record<string, unknown>;
		for (const key of Object.keys(fields)) {
			setOwnProperty(fields, key, restoreBigInts(fields[key], user || userDataFields.has(key)));
		}
	}
	return value;
}

/** Sets a field of its own: "__proto__" is a name like others in what users write. */
function setOwnProperty(fields: Record<string, unknown>, key: string, value: unknown): void {
	if (key === "__proto__") {
		Object.defineProperty(fields, key, { value, enumerable: true, configurable: true, writable: true });
	} else {
		fields[key] = value;
	}
}

const bytesFields = new Set(["payload_bytes", "result_bytes", "data_bytes"]);

/** Reads a document of the API: ids become text, and raw bytes Buffers. */
export function parseResponse(text: string): unknown {
	return convertFields(parseExact(text));
}

function convertFields(value: unknown): unknown {
	if (typeof value !== "object" || value === null) {
		return value;
	}
	if (Array.isArray(value)) {
		return value.map(convertFields);
	}
	const fields = value as Record<string, unknown>;
	for (const key of Object.keys(fields)) {
		const field = fields[key];
		if (userDataFields.has(key)) {
			continue;
		}
		if (idFields.has(key) && typeof field === "number") {
			fields[key] = String(field);
		} else if (idFields.has(key) && Array.isArray(field) && typeof field[0] !== "object") {
			fields[key] = field.map(String);
		} else if (bytesFields.has(key) && typeof field === "string") {
			fields[key] = Buffer.from(field, "base64");
		} else {
			convertFields(field);
		}
	}
	return fields;
}
