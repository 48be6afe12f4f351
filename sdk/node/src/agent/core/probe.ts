import type https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";

import { problemOf } from "../../proxy.js";
import type { NodeList } from "./node-list.js";
import { request } from "./request.js";

/** The timeout of a readiness probe, in milliseconds. */
const probeTimeout = 1000;
/** How long the configured addresses have to pass a probe before the advertised ones are probed too, in milliseconds. */
const headStart = 250;

/**
 * Waits until the cluster appears to have a leader, or until `unresponsive` returns false.
 *
 * The agent calls this function before it closes a connection on which heartbeats are not being
 * acknowledged. Switching nodes is pointless without a leader, because no other node could accept
 * the agent. Meanwhile, the current node can still deliver calls.
 */
export async function waitWhileLeaderless(
	nodes: NodeList,
	tls: https.RequestOptions,
	unresponsive: () => boolean,
	maxDelay: () => number,
): Promise<void> {
	let delay = 200;
	while (unresponsive() && (await isLeaderless(nodes, tls))) {
		const jittered = delay * (0.5 + Math.random() / 2);
		await sleep(jittered, undefined, { ref: false });
		delay = Math.min(2 * delay, maxDelay());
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
		let found = false;
		const probes = nodes.all.map(async (addr) => {
			if (!nodes.configured.includes(addr)) {
				await sleep(headStart);
			}

			const code = found ? undefined : await probeReadiness(addr, tls);
			if (code === "ready" && !found) {
				found = true;
				nodes.tryNext(addr);
				resolve(false);
			}
			return code;
		});
		void Promise.all(probes).then((codes) => resolve(codes.includes("no_leader")));
	});
}

/** Returns "ready", an error code, or undefined if there is no response. */
export async function probeReadiness(addr: string, tls: https.RequestOptions): Promise<string | undefined> {
	try {
		const { response, text } = await request(addr, "/readyz", tls, AbortSignal.timeout(probeTimeout));
		return response.statusCode === 200 ? "ready" : problemOf(addr, response, text).code;
	} catch {
		return undefined;
	}
}
