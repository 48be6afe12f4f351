// The entry file of the core thread.

import { workerData } from "node:worker_threads";

import type { CoreConfig } from "../messages.js";
import { Core } from "./core.js";

const config = workerData as CoreConfig;
const core = new Core(config);
config.controlPort.on("message", (batch: string) => core.application.receive(batch));
