import { createAgent } from "./agent.js";

await createAgent({ addrs: process.env.ORRERY_ADDR, exitOnStuckHandler: true }).run();
