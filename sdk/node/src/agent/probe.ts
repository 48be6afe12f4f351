import http from "node:http";
import https from "node:https";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import type { NodeList } from "./node-list.js";

/** Bounds the question whether nodes are ready, in milliseconds. */
const probeTimeout = 1000;

/**
 * Waits while heartbeats are not answered because the cluster has no leader: no other node could welcome the agent,
 * and its own still brings it calls.
 */
export async function waitWhileLeaderless(nodes: NodeList, tls: https.RequestOptions, silent: () => boolean): Promise<void> {
	for (let pause = 200; silent() && (await isLeaderless(nodes.all, tls)); pause = Math.min(2 * pause, 10_000)) {
		await sleep(pause * (0.5 + Math.random() / 2), undefined, { ref: false });
	}
}

/** Whether a node says that there is no leader, and none that it is ready. */
function isLeaderless(addrs: readonly string[], tls: https.RequestOptions): Promise<boolean> {
	return new Promise((resolve) => {
		const answers = addrs.map(async (addr) => {
			const code = await probeReadiness(addr, tls).catch(() => undefined);
			if (code === "ready") {
				resolve(false);
			}
			return code;
		});
		void Promise.all(answers).then((codes) => resolve(codes.includes("no_leader")));
	});
}

/** Returns "ready", or the code of the node's problem. */
async function probeReadiness(addr: string, tls: https.RequestOptions): Promise<string | undefined> {
	const options = { ...tls, agent: false, signal: AbortSignal.timeout(probeTimeout) };
	const answer = await new Promise<http.IncomingMessage>((resolve, reject) => {
		(addr.startsWith("https:") ? https : http).get(`${addr}/readyz`, options, resolve).on("error", reject);
	});
	const { code } = (await json(answer)) as { code?: string };
	return answer.statusCode === 200 ? "ready" : code;
}
