import type { MessagePort } from "node:worker_threads";

import type { FromHost, ToHost } from "../messages.js";
import { batched, Peer } from "../peer.js";
import { routeReports, type Invocation, type Runner } from "./invocation.js";

/** Returns the runner for function handlers, which run on the application's thread. */
export function applicationRunner(port: MessagePort, unread: Int32Array): Runner {
	const invocations = new Map<number, Invocation>();
	const host = new Peer<FromHost, ToHost>(
		{
			...routeReports((key) => invocations.get(key)),
			finished(key, { outcome }) {
				invocations.get(key)!.finish(outcome);
				invocations.delete(key);
			},
		},
		batched((batch) => port.postMessage(batch)),
	);

	port.on("message", (batch: string) => {
		Atomics.sub(unread, 0, batch.length);
		Atomics.notify(unread, 0);
		host.receive(batch);
	});

	return {
		canKill: false,
		start(invocation) {
			invocations.set(invocation.key, invocation);
			host.notify("run", invocation.key, invocation.assignment!);
		},
		renew: ({ key }, lease) => host.notify("renew", key, lease),
		stop: ({ key }, reason, detail) => host.notify("stop", key, reason, detail),
		stepAck: ({ key }, ack) => host.notify("stepAck", key, ack),
	};
}
