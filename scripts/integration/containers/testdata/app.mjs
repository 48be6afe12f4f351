// The Node.js version of app.go.
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout } from "node:timers/promises";
import { Agent, Client } from "./node/dist/index.mjs";

async function work({ payload, signal }) {
	const ledger = connect(8443, "ledger");
	try {
		await once(ledger, "connect");
		ledger.write(`${payload.key}\n`);
		await setTimeout(payload.seconds * 1000, null, { signal });
		ledger.write("done\n");
	} finally {
		ledger.end();
	}
}

async function enqueueForever(addr) {
	const client = new Client({ addrs: addr });
	for (let n = 0; ; n++) {
		const record = { key: `node-${new URL(addr).hostname}-${n}`, start: Date.now() / 1000 };
		try {
			const job = await client.submit({ type: "work", queue: "node", payload: { key: record.key, seconds: n % 15 === 0 ? 20 : 0.2 } });
			record.job = String(job.id);
		} catch (error) {
			record.code = error.code || "other";
			record.message = error.message;
		}
		console.log(JSON.stringify({ ...record, end: Date.now() / 1000 }));
		await setTimeout(500 + Math.random() * 1000);
	}
}

if (process.argv[2] === "web") {
	await Promise.all(process.env.ROUTES.split(" ").map(enqueueForever));
} else {
	const agent = new Agent({ queues: ["node"], slots: 32 });
	agent.handle("work", work);
	await agent.run();
}
