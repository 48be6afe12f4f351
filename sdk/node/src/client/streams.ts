import type { IncomingMessage } from "node:http";

import { OrreryError } from "../errors.js";
import { parseResponse } from "../json.js";
import { performance } from "../real-time.js";
import { Backoff } from "../timers.js";
import { streamError, decodeResponse, type Request, type Transport } from "./transport.js";
import type { Problem } from "../types.js";

/**
 * The maximum length of a line in a streamed response, in characters. The limit is large because a
 * line can contain a whole job, including its payload and result.
 */
const maxLine = 8 << 20;

/** Yields the lines of a response as they arrive, without line endings. */
async function* readLines(response: IncomingMessage): AsyncGenerator<string> {
	response.setEncoding("utf8");
	let parts: string[] = [];
	let size = 0;

	for await (const chunk of response as AsyncIterable<string>) {
		let from = 0;
		for (let to = chunk.indexOf("\n"); to >= 0; to = chunk.indexOf("\n", from)) {
			parts.push(chunk.slice(from, to));
			const line = parts.length === 1 ? parts[0]! : parts.join("");
			parts = [];
			size = 0;
			from = to + 1;
			yield line.endsWith("\r") ? line.slice(0, -1) : line;
		}

		if (from < chunk.length) {
			parts.push(chunk.slice(from));
			size += chunk.length - from;
			if (size > maxLine) {
				throw new OrreryError({
					code: "bad_response",
					detail: `a line of the stream is longer than ${maxLine} characters`,
				});
			}
		}
	}
}

/**
 * Sends a request and yields the documents of its NDJSON response. An interrupted stream is not
 * resumed.
 */
export async function* readNDJSON(transport: Transport, request: Request): AsyncGenerator<unknown> {
	const response = await transport.stream({
		...request,
		headers: { ...request.headers, accept: "application/x-ndjson" },
	});
	try {
		for await (const line of readLines(response)) {
			if (line !== "") {
				yield decodeResponse(line, request);
			}
		}
	} catch (error) {
		throw streamError(error, request);
	} finally {
		response.destroy();
	}
}

/**
 * Yields the body of an immutable resource. If the transfer breaks or stalls, the function tries for
 * up to a minute to resume it with a range request.
 */
export async function* readResumable(transport: Transport, request: Request): AsyncGenerator<Buffer> {
	let backoff: Backoff | undefined; // set once a response has arrived
	let offset = 0;
	for (;;) {
		try {
			const headers = { accept: "*/*", ...(offset > 0 && { range: `bytes=${offset}-` }) };
			const response = await transport.stream({ ...request, headers });
			backoff ??= new Backoff();
			response.setTimeout(transport.timeout, () => response.destroy(new Error("the download stalled")));

			let position = response.statusCode === 206 ? offset : 0; // a proxy may ignore the range
			for await (const chunk of response as AsyncIterable<Buffer>) {
				position += chunk.length;
				// Skip the bytes that were already yielded. A negative index counts from the end of the chunk.
				const newBytes = position - offset;
				if (newBytes > 0) {
					yield chunk.subarray(-newBytes);
					offset = position;
					backoff = new Backoff();
				}
			}
			return;
		} catch (error) {
			const cause = streamError(error, request);
			if (cause instanceof OrreryError && cause.status === 416) {
				return; // the transfer broke after the last byte
			}
			const isTransient = cause instanceof OrreryError && cause.transient;
			if (!isTransient || !backoff) {
				throw cause;
			}
			if (!(await backoff.retry(cause, request.signal))) {
				throw cause;
			}
		}
	}
}

/** One server-sent event. */
export interface ServerEvent {
	name: string;
	data: string;
}

/**
 * Yields server-sent events up to and including the "end" event.
 *
 * If the stream is interrupted, the function tries for up to a minute to resume it with
 * Last-Event-ID, on another node if necessary. If the stream cannot be opened in the first place,
 * the function throws immediately.
 */
export async function* followEvents(transport: Transport, request: Request): AsyncGenerator<ServerEvent> {
	let backoff = new Backoff();
	let lastID = "";
	let everOpened = false;

	for (;;) {
		const startedAt = performance.now();
		const headers: Record<string, string> = { ...request.headers, accept: "text/event-stream" };
		if (lastID !== "") {
			headers["last-event-id"] = lastID;
		}

		let opened = false;
		let failure: OrreryError;
		try {
			const response = await transport.stream({ ...request, headers });
			opened = true;
			everOpened = true;
			transport.leaveIfSilent(response);

			try {
				for await (const event of parseEvents(response, (id) => (lastID = id))) {
					backoff = new Backoff();
					if (event.name === "error") {
						throw new OrreryError(parseResponse(event.data) as Problem);
					}
					yield event;
					if (event.name === "end") {
						return;
					}
				}
			} finally {
				response.destroy();
			}
			failure = new OrreryError({ code: "no_response", detail: "the node ended the stream" });
		} catch (error) {
			const cause = streamError(error, request);
			const canResume = everOpened && cause instanceof OrreryError && cause.transient;
			if (!canResume) {
				throw cause;
			}
			failure = cause;
		}

		if (opened && performance.now() - startedAt >= 1000) {
			// The stream was open for at least a second, so this is a routine disconnect, such as by a proxy.
			backoff = new Backoff();
		}
		if (!(await backoff.retry(failure, request.signal))) {
			throw failure;
		}
	}
}

/**
 * Parses server-sent events (HTML standard, section 9.2.6) and passes each event ID to `onID`.
 *
 * When a filter excludes events, a node may send an ID with no data. No event is yielded for that
 * ID, but it lets a reconnecting client resume after the excluded events.
 */
async function* parseEvents(response: IncomingMessage, onID: (id: string) => void): AsyncGenerator<ServerEvent> {
	let name = "";
	let id: string | undefined;
	let data: string[] = [];
	for await (const line of readLines(response)) {
		if (line === "") {
			if (id !== undefined) {
				onID(id);
			}
			if (data.length > 0) {
				yield { name: name || "message", data: data.join("\n") };
			}
			name = "";
			data = [];
			continue;
		}

		const [field, value] = splitField(line);
		if (field === "event") {
			name = value;
		} else if (field === "data") {
			data.push(value);
		} else if (field === "id") {
			id = value;
		}
	}
}

/** Splits a line at its first colon. One space after the colon is not part of the value. */
function splitField(line: string): [field: string, value: string] {
	const colon = line.indexOf(":");
	if (colon < 0) {
		return [line, ""];
	}
	const valueStart = line[colon + 1] === " " ? colon + 2 : colon + 1;
	return [line.slice(0, colon), line.slice(valueStart)];
}
