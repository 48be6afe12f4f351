import { once } from "node:events";
import { request } from "node:http";
import { createServer } from "node:http2";
import { json } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";

import { addr, entryPoint, isWorker, orderingKeyOf, produceRuns, runChild, runOrdered, runSteps, shape, verify } from "./workload.mjs";

const [ingressPort, adminPort, servicePort] = addr.split(",").map(Number);

// node:http reuses connections, and needs less CPU time than fetch.
async function post(port, path, body) {
	const options = { host: "127.0.0.1", port, path, method: "POST", headers: { "content-type": "application/json" } };
	const [response] = await once(request(options).end(JSON.stringify(body)), "response");
	const result = await json(response);
	if (response.statusCode >= 300) throw new Error(`${path}: ${JSON.stringify(result)}`);
	return result;
}

// The driver ends the trial if the server never becomes ready.
async function postWhenReady(...args) {
	while (!(await post(...args).catch((error) => console.error(error.message)))) await setTimeout(50);
}

if (isWorker) {
	process.env.RESTATE_LOGGING = "WARN"; // by default, the SDK logs every invocation
	const restate = await import("@restatedev/restate-sdk");
	const handlers = {
		ready: async () => true,
		steps: (ctx, payload) => runSteps(payload, (name, fn) => ctx.run(name, fn)),
		child: (_, payload) => runChild(payload),
		async parent(ctx, payloads) {
			const bench = ctx.serviceClient({ name: "bench" });
			return verify(payloads[0], await restate.RestatePromise.all(payloads.map((payload) => bench.child(payload))));
		},
	};
	const ordered = restate.object({ name: "ordered", handlers: { run: (_, payload) => runOrdered(payload) } });
	createServer(restate.createEndpointHandler({ services: [restate.service({ name: "bench", handlers }), ordered] })).listen(servicePort, "127.0.0.1");
} else {
	await postWhenReady(adminPort, "/deployments", { uri: `http://127.0.0.1:${servicePort}` });
	await Promise.all(Array.from({ length: 64 }, () => postWhenReady(ingressPort, "/bench/ready", {})));
	const pathOf = (payload) => (shape.OrderingKeys ? `/ordered/${orderingKeyOf(payload)}/run` : `/bench/${entryPoint}`);
	await produceRuns((payload) => post(ingressPort, pathOf(payload), payload));
}
