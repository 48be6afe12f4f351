import type { ClientRequest } from "node:http";
import { Readable } from "node:stream";

import { clearTimeout, setTimeout } from "../real-time.js";

/** A streamed request body. `open` is called again for each retry. */
export interface Upload {
	size: number;
	open(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
}

/** Milliseconds to wait for "100 Continue", which some proxies never send. */
const continueTimeout = 1000;

/**
 * Sends a request and streams its body, with the header "Expect: 100-continue". If the node responds
 * first, because it already has the content or rejects it, nothing is sent.
 */
export function sendUpload(
	req: ClientRequest,
	upload: Upload,
	onProgress: () => void,
	onReadError: (error: Error) => void,
): void {
	let source: Readable | undefined;
	const start = () => {
		if (source) {
			return;
		}
		source = Readable.from(upload.open(), { objectMode: false });
		source.on("error", (error) => {
			onReadError(error);
			req.destroy();
		});
		source.on("data", onProgress).pipe(req);
	};

	// A proxy's pool rewrites the headers, so they must not be encoded before the request has a socket.
	req.setHeader("expect", "100-continue").once("socket", () => req.flushHeaders());

	const timer = setTimeout(start, continueTimeout);
	const stop = () => {
		clearTimeout(timer);
		source?.off("data", onProgress).destroy();
	};

	req.once("continue", start).once("close", stop).once("abandon", stop);
	req.once("response", (response) => {
		stop();
		// A connection with an incomplete request cannot be reused.
		response.once("close", () => {
			if (!req.writableEnded) {
				req.destroy();
			}
		});
	});
}
