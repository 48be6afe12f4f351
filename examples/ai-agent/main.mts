// Runs the agent and the page's backend in one process.

import { createAgent } from "./assistant.mts";
import { standInModel } from "./model.mts";
import { createWebServer } from "./web.mts";

const addrs = (process.env.ORRERY_ADDR ?? "http://127.0.0.1:7700").split(",");
const port = Number(process.env.PORT ?? 7780);

const server = createWebServer(addrs).listen(port, "127.0.0.1", () => console.log(`Open http://127.0.0.1:${port}`));
await createAgent(standInModel, addrs).run();
server.close();
