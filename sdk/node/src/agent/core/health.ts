import { once } from "node:events";
import { createServer } from "node:http";
import type { ListenOptions } from "node:net";

/** Serves `GET /readyz`, and returns a function that stops the server. */
export async function serveHealth(address: ListenOptions, isReady: () => boolean): Promise<() => void> {
	const server = createServer((req, res) => {
		if (req.url?.split("?")[0] !== "/readyz") {
			res.writeHead(404).end();
			return;
		}
		const ready = isReady();
		res.writeHead(ready ? 200 : 503, { "content-type": "text/plain" }).end(ready ? "ready\n" : "not ready\n");
	});

	try {
		await once(server.listen(address), "listening");
	} catch (cause) {
		throw new Error(
			`cannot serve the agent's readiness check: ${(cause as Error).message}; change healthAddr or ORRERY_AGENT_HEALTH_ADDR`,
			{ cause },
		);
	}

	server.on("error", () => {}); // failing to accept a connection must not stop the agent
	return () => server.close().closeAllConnections();
}
