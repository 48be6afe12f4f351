import { once } from "node:events";
import * as http from "node:http";
import type { AddressInfo } from "node:net";

/** Returns all items of an asynchronous iterable. */
export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
	const all: T[] = [];
	for await (const item of items) {
		all.push(item);
	}
	return all;
}

type Relay = (from: http.IncomingMessage, to: http.ServerResponse) => unknown;

/** Starts a proxy to a node, which records its exchanges. `relay` copies each response body, and may damage it. */
export async function startProxy(target: string, relay: Relay = (from, to) => from.pipe(to)) {
	const requests: { method: string; path: string; status: number }[] = [];
	const server = http.createServer((req, res) => {
		const upstream = http.request(target, { path: req.url, method: req.method, headers: req.headers }, (response) => {
			requests.push({ method: req.method!, path: req.url!.split("?")[0]!, status: response.statusCode! });
			relay(response, res.writeHead(response.statusCode!, response.headers));
		});
		req.pipe(upstream.on("error", () => res.destroy()));
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	const close = () => server.close().closeAllConnections();
	return { addr: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests, close };
}
