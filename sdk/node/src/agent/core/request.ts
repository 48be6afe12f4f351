import http from "node:http";
import https from "node:https";

import { isSecure } from "../../address.js";
import { abandon, poolFor } from "../../proxy.js";

const maxResponseLength = 1 << 20;

/** Sends a GET request on a new connection, or a POST request if there is a body, and reads the response. */
export async function request(
	addr: string,
	path: string,
	tls: https.RequestOptions,
	signal: AbortSignal,
	body?: object,
): Promise<{ response: http.IncomingMessage; text: string }> {
	signal.throwIfAborted();

	const options = {
		...tls,
		agent: poolFor(addr),
		...(body && { method: "POST", headers: { "content-type": "application/json" } }),
	};
	const req = (isSecure(addr) ? https : http).request(addr + path, options);

	const abort = () => abandon(req, signal.reason as Error);
	signal.addEventListener("abort", abort);
	try {
		const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
			req
				.on("response", resolve)
				.on("error", reject)
				.end(body && JSON.stringify(body));
		});

		let text = "";
		for await (const part of response.setEncoding("utf8")) {
			text = (text + (part as string)).slice(0, maxResponseLength);
		}
		return { response, text };
	} finally {
		signal.removeEventListener("abort", abort);
	}
}
