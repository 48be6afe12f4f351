// An agent for scripts/integration/outage/outage.sh.
import sdk from "../../../sdk/node/dist/index.js";

import handler from "./handler.mjs";

await new sdk.Agent({ slots: 4 }).handle("node.function", handler).handle("node.module", new URL("handler.mjs", import.meta.url)).run();
