// The backend of the page. It stores nothing, because a conversation is a job and its output.

import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { json } from "node:stream/consumers";

import { Client } from "@orrery-io/sdk";

import { chat } from "./assistant.mts";

const files = new Map([
	["/", { type: "text/html", url: new URL("index.html", import.meta.url) }],
	["/orrery.js", { type: "text/javascript", url: new URL(import.meta.resolve("@orrery-io/sdk/browser")) }],
]);

export function createWebServer(addrs: string[]): Server {
	const client = new Client({ addrs });

	/** Returns the content type and body of the response, or undefined for an unknown route. */
	async function route(request: IncomingMessage): Promise<[string, string] | undefined> {
		const path = request.url?.split("?")[0] ?? "";
		if (request.method === "GET") {
			const file = files.get(path);
			return file && [file.type, await readFile(file.url, "utf8")];
		}

		// Another site cannot send this content type without the server's consent.
		const result = request.headers["content-type"] === "application/json" && (await post(path, await json(request)));
		return result ? ["application/json", JSON.stringify(result)] : undefined;
	}

	async function post(path: string, body: unknown): Promise<object | undefined> {
		if (path === "/chats") {
			return { id: (await client.enqueue(chat, String(body))).id };
		}

		// In your application, also check that the job belongs to the signed-in user.
		const [, id, action] = /^\/chats\/(\d+)\/(token|approval-\d+)$/.exec(path) ?? [];
		if (!id || !action || (await client.get(id)).type !== chat.type) {
			return undefined;
		}
		if (action === "token") {
			return { token: (await client.createWatchToken({ job: id, output: true })).token, addrs };
		}
		await client.signal(id, action, body === true);
		return {};
	}

	return createServer((request, response) => {
		route(request).then(
			(found) => (found ? response.setHeader("Content-Type", found[0]).end(found[1]) : response.writeHead(404).end()),
			(error: unknown) => {
				console.error(error);
				response.writeHead(500).end();
			},
		);
	});
}
