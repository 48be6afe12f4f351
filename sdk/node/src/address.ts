import { isIP } from "node:net";

import { catchRejection } from "./promises.js";

/** The default address of a node. */
export const defaultAddress = "http://127.0.0.1:7700";

/** Validates a node address and returns it in the form scheme://host[:port][/prefix]. */
export function normalizeAddress(raw: string): string {
	const text = raw.trim();
	rejectCredentials(text);

	let url: URL;
	try {
		url = new URL(text.includes("://") ? text : `http://${text}`);
	} catch {
		throw new TypeError(`invalid node address "${raw}": use a URL such as ${defaultAddress}`);
	}

	const scheme = { "http:": "http", "https:": "https", "ws:": "http", "wss:": "https" }[url.protocol];
	if (scheme === undefined || url.hostname === "") {
		throw new TypeError(`invalid node address "${raw}": use a URL such as ${defaultAddress}`);
	}
	return `${scheme}://${url.host}${url.pathname.replace(/\/+$/, "")}`;
}

/** Rejects the parts of a URL that can hold credentials. Call it before an error quotes the URL. */
function rejectCredentials(text: string): void {
	if (text.includes("@")) {
		throw new TypeError("a node address must not contain a user name or password; use a token instead");
	}
	if (/[?#]/.test(text)) {
		throw new TypeError("a node address must not contain a query string or fragment");
	}
}

/** Normalizes and deduplicates an array or comma-separated string of addresses. */
export function normalizeAddresses(addresses: string | readonly string[] | undefined): string[] {
	if (typeof addresses === "string") {
		rejectCredentials(addresses); // before splitting, because a password can contain a comma
	}

	const list = typeof addresses === "string" ? addresses.split(",") : (addresses ?? []);
	const all = new Set(list.filter((address) => address.trim() !== "").map(normalizeAddress));
	return all.size > 0 ? [...all] : [defaultAddress];
}

/**
 * Reports whether the address's host is a loopback IP address or "localhost". For any other host
 * name, the result is false even if the name resolves to a loopback address, because its DNS
 * records can change.
 */
export function isLoopback(address: string): boolean {
	const host = hostOf(address);
	return host === "localhost" || host === "::1" || (isIP(host) === 4 && host.startsWith("127."));
}

/** Returns an address's host name, or its IP address without brackets. */
export const hostOf = (address: string): string => new URL(address).hostname.replace(/^\[|\]$/g, "");

export const isSecure = (address: string): boolean => address.startsWith("https://");

/** Throws if a token sent to `address` would cross the network unencrypted. */
export function checkSecure(address: string): void {
	if (!isSecure(address) && !isLoopback(address)) {
		throw new TypeError(
			`the token would be sent unencrypted to ${address}: use HTTPS, or set "insecure" if you trust the network`,
		);
	}
}

/** Throws if the token cannot be sent in an HTTP header. */
export function checkToken(token: string): void {
	if (!/^[\x21-\x7e]*$/.test(token)) {
		throw new TypeError(
			"the token must contain only printable ASCII characters and no spaces; if you read it from a file, trim the final newline",
		);
	}
}

/** Converts the token option to a function. That function throws TypeError if the option returns a promise. */
export function tokenSource(token: string | (() => string)): () => string {
	return () => {
		const value = typeof token === "function" ? token() : token;
		if (catchRejection(value)) {
			throw new TypeError("the token function returned a promise; it must return a string");
		}
		return value;
	};
}
