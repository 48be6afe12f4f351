import * as http from "node:http";
import * as https from "node:https";
import { checkServerIdentity, type ConnectionOptions } from "node:tls";

import { HttpProxyAgent } from "http-proxy-agent";
import { HttpsProxyAgent } from "https-proxy-agent";
import { getProxyForUrl } from "proxy-from-env";

import { hostOf, isLoopback, isSecure } from "./address.js";
import type { Problem } from "./types.js";

/** How long a proxy may take to provide a connection, in milliseconds. */
const proxyTimeout = 10_000;

/** Returns the proxy that the environment selects for an address, if any. Throws TypeError if it is invalid. */
export function proxyFor(addr: string): URL | undefined {
	// The library only applies NO_PROXY. Unlike the other SDKs, it would also use ALL_PROXY, and assume
	// TLS if HTTPS_PROXY has no scheme.
	const name = isSecure(addr) ? "HTTPS_PROXY" : "HTTP_PROXY";
	const value = process.env[name.toLowerCase()] || process.env[name];
	if (!value || isLoopback(addr) || getProxyForUrl(addr) === "") {
		return undefined;
	}
	const url = value.includes("://") ? value : `http://${value}`;
	if (!/^https?:/i.test(url) || !URL.canParse(url)) {
		throw new TypeError(`invalid ${name}: use a URL such as http://proxy.example.com:3128, or add ${hostOf(addr)} to NO_PROXY`);
	}
	return new URL(url);
}

/** Returns a connection pool for an address, which uses a proxy if the environment selects one. */
export function poolFor(addr: string, { webSocket, ...options }: http.AgentOptions & { webSocket?: boolean } = {}): http.Agent {
	const proxy = proxyFor(addr);
	if (!proxy) {
		return isSecure(addr) ? new https.Agent(options) : new http.Agent(options);
	}
	const pool: Pick<HttpsProxyAgent<string>, "connect" | "connectOpts"> & http.Agent =
		isSecure(addr) || webSocket ? new HttpsProxyAgent(proxy, options) : new HttpProxyAgent(proxy, options);
	const connect = pool.connect.bind(pool);
	pool.connect = (req, target) => {
		// The libraries never give up on a silent proxy, and the socket would keep the process alive.
		const dial = new AbortController();
		const abort = () => dial.abort();
		const timer = setTimeout(abort, proxyTimeout);
		req.once("abandon", abort);
		Object.assign(pool.connectOpts, { signal: dial.signal });
		// They would also verify the certificate of an IP address against the proxy's name.
		const tls = target as ConnectionOptions;
		const verify = tls.checkServerIdentity ?? checkServerIdentity;
		const identity: ConnectionOptions = { checkServerIdentity: (_, certificate) => verify(tls.servername || hostOf(addr), certificate) };
		return connect(req, Object.assign({}, target, identity)).finally(() => {
			clearTimeout(timer);
			req.off("abandon", abort);
		});
	};
	return pool;
}

/** Destroys a request, even if it is still waiting for a proxy to provide a connection. */
export function abandon(req: http.ClientRequest, reason: Error): void {
	req.destroy(reason);
	req.emit("abandon");
}

/** Returns the problem document in an error response. Nodes always send one, so any other response gets the code "proxy_error". */
export function problemOf(addr: string, response: http.IncomingMessage, text: string, parse: (text: string) => unknown = JSON.parse): Problem {
	const { statusCode: status = 0, headers } = response;
	if (headers["content-type"]?.startsWith("application/problem+json")) {
		try {
			const problem = parse(text) as Problem;
			if (typeof problem.code === "string") {
				return { ...problem, status };
			}
		} catch {
			// The body is not a node's problem document.
		}
	}
	if (status === 400 && !isSecure(addr) && /http request/i.test(text) && /https/i.test(text)) {
		return { code: "unreachable", status, detail: `${addr} requires HTTPS`, hint: `use ${addr.replace("http", "https")}` };
	}
	const proxy = headers.server ? `a proxy (${headers.server})` : "a proxy";
	const hint = proxyHints[status] ?? "check the proxy's log, and that the address leads to an Orrery node";
	return { code: "proxy_error", status, detail: `${proxy} responded with HTTP ${status} for ${addr}`, hint };
}

const proxyHints: Record<number, string> = {
	407: "add the proxy's user name and password to HTTP_PROXY or HTTPS_PROXY",
	413: "raise the proxy's limit for request bodies, such as client_max_body_size in nginx",
	426: "configure the proxy to forward the Upgrade and Connection headers",
};
