import { isIP } from "node:net";

/** Where a node listens unless told otherwise. */
export const defaultAddress = "http://127.0.0.1:7700";

/** Turns what a person writes into scheme://host[:port][/prefix]. */
export function normalizeAddress(raw: string): string {
	const text = raw.trim();
	let url: URL;
	try {
		url = new URL(text.includes("://") ? text : `http://${text}`);
	} catch {
		throw new TypeError(`"${raw}" is not the address of a node, such as ${defaultAddress}`);
	}
	const scheme = { "http:": "http", "https:": "https", "ws:": "http", "wss:": "https" }[url.protocol];
	if (scheme === undefined || url.hostname === "") {
		throw new TypeError(`"${raw}" is not the address of a node, such as ${defaultAddress}`);
	}
	if (url.username !== "" || url.password !== "") {
		throw new TypeError("the address of a node carries no user and password; give a token instead");
	}
	if (url.search !== "" || url.hash !== "") {
		throw new TypeError(`"${raw}": the address of a node has no query and no fragment`);
	}
	return `${scheme}://${url.host}${url.pathname.replace(/\/+$/, "")}`;
}

/** Normalizes a list, each address once. */
export function normalizeAddresses(given: string | readonly string[] | undefined): string[] {
	const list = typeof given === "string" ? given.split(",") : (given ?? []);
	const all = new Set(list.filter((one) => one.trim() !== "").map(normalizeAddress));
	return all.size > 0 ? [...all] : [defaultAddress];
}

/**
 * Whether only this machine has the address. A name counts only when it is localhost, because
 * what others resolve to may change.
 */
export function isLoopback(address: string): boolean {
	const host = new URL(address).hostname.replace(/^\[|\]$/g, "");
	return host === "localhost" || host === "::1" || (isIP(host) === 4 && host.startsWith("127."));
}

export const isSecure = (address: string): boolean => address.startsWith("https://");

/** Refuses to send a token to an address where others can read it. */
export function checkSecure(address: string): void {
	if (!isSecure(address) && !isLoopback(address)) {
		throw new TypeError(
			`everybody on the way to ${address} could read the token: use https, or allow it with "insecure" in a network that nobody else is in`,
		);
	}
}

/** Checks that a token can stand in a header. */
export function checkToken(token: string): void {
	if (!/^[\x21-\x7e]*$/.test(token)) {
		throw new TypeError("the token holds a space or an unprintable character; it must be one word");
	}
}
