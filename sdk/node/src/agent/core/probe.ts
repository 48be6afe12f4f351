import http from "node:http";
import https from "node:https";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import type { NodeList } from "./node-list.js";

/** The timeout of a readiness probe, in milliseconds. */
const probeTimeout = 1000;

/**
 * Waits until the cluster appears to have a leader, or until `unresponsive` returns false.
 *
 * The agent calls this function before it closes a connection on which heartbeats are not being
 * acknowledged. Switching nodes is pointless without a leader, because no other node could accept
 * the agent. Meanwhile, the current node can still deliver calls.
 */
export async function waitWhileLeaderless(nodes: NodeList, tls: https.RequestOptions, unresponsive: () => boolean, maxDelay: () => number): Promise<void> {
	for (let delay = 200; unresponsive() && (await isLeaderless(nodes, tls)); delay = Math.min(2 * delay, maxDelay())) {
		await sleep(delay * (0.5 + Math.random() / 2), undefined, { ref: false });
	}
}

/**
 * Reports whether the cluster appears to have no leader. That is the case if no node is ready and
 * at least one node responds with the error code no_leader.
 *
 * A ready node becomes the next one to try. The rest of the lease is too short for a connection
 * that times out, and the list may contain the failed node under a second address.
 */
function isLeaderless(nodes: NodeList, tls: https.RequestOptions): Promise<boolean> {
	return new Promise((resolve) => {
		const probes = nodes.all.map(async (addr) => {
			const code = await probeReadiness(addr, tls).catch(() => undefined);
			if (code === "ready") {
				nodes.tryNext(addr);
				resolve(false);
			}
			return code;
		});
		void Promise.all(probes).then((codes) => resolve(codes.includes("no_leader")));
	});
}

/** Returns "ready" or the node's error code. */
async function probeReadiness(addr: string, tls: https.RequestOptions): Promise<string | undefined> {
	const options = { ...tls, agent: false, signal: AbortSignal.timeout(probeTimeout) };
	const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
		(addr.startsWith("https:") ? https : http).get(`${addr}/readyz`, options, resolve).on("error", reject);
	});
	const { code } = (await json(response)) as { code?: string };
	return response.statusCode === 200 ? "ready" : code;
}
