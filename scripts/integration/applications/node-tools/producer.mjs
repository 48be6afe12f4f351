import assert from "node:assert/strict";

import { instrument } from "@orrery-io/sdk/opentelemetry";
import { Client, defineTask } from "@orrery-io/sdk";

assert(!("require" in globalThis));
instrument();
new Client().enqueue(defineTask("bundled"), "payload").then((job) => console.log(job.id));
