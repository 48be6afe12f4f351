import { Agent } from "./node/dist/index.mjs";

const agent = new Agent({});
agent.handle("node", () => "done");
await agent.run();
