// The Node.js agent of the chaos suite.
import { Agent } from "@orrery-io/sdk";

import handler from "./handler.mjs";
import saga from "./saga.mjs";

const [runtime, addrs, token, id, queue, keyFile] = process.argv.slice(2);
const agent = new Agent({ addrs: addrs.split(","), token: token || undefined, id, keyFile, queues: [queue], slots: 3, drainTimeout: 1000, exitOnStuckHandler: true });
agent.handle("misbehave", runtime === "node-module" ? new URL("handler.mjs", import.meta.url) : handler);
for (const type of ["order", "undo"]) agent.handle(type, runtime === "node-module" ? new URL("saga.mjs", import.meta.url) : saga);
await agent.run();
